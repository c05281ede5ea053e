//! The text of the panes that replace the table: help, events and the details of a member.

use anstream::adapter::strip_str;
use ratatui::style::Style;
use ratatui::text::{Line, Span};
use swim_admin::archive::completeness::MomentBody;
use swim_admin::routes::members::MemberBody;

use crate::commands::top::draw::theme::{Theme, bold};
use crate::commands::top::keys;
use crate::commands::top::state::TopState;
use crate::commands::{completeness, history};
use crate::output::cause::Reader;
use crate::output::instance::InstanceText;
use crate::output::length::Length;
use crate::output::{member, printable, wrap};

/// The width of the labels in the details of a member.
const LABEL_WIDTH: usize = 14;

pub(super) fn help_pane() -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled("Keys", bold())];
    for (key, description) in keys::HELP {
        lines.push(Line::raw(format!("{key:<20}{description}")));
    }
    lines
}

/// Lists the latest events below a title, in at most `max_lines`. A member's event that is wider
/// than `width` gets shortened names, which leaves room for its cause. A service's event gets further
/// lines, because the output of a check can be long.
pub(super) fn events_pane(
    state: &TopState,
    theme: &Theme,
    max_lines: usize,
    width: usize,
) -> Vec<Line<'static>> {
    let mut title = Line::from(Span::styled("Events, the latest first", bold()));
    let mut below_title = Vec::new();
    if let Some(statement) = state.gaps.statement() {
        // Fractions of a second would push the gaps off a narrow screen.
        let time = |it: &MomentBody| match it.time.split_once('.') {
            Some((seconds, _)) => format!("{}Z", printable(seconds)),
            None => printable(&it.time).into_owned(),
        };
        let since = time(&statement.since);
        if max_lines == usize::MAX {
            below_title = completeness::lines(&statement, time);
        } else if statement.gaps.is_empty() {
            title.push_span(format!(", complete since {since}"));
        } else {
            title.push_span(format!(", with gaps (press e) since {since}"));
        }
    }
    let mut lines = vec![title];
    lines.extend(below_title.into_iter().map(Line::raw));
    for event in &state.events {
        let style = theme.style(&event.color);
        let text = |length| event.columns(false, length).concat();
        let mut shown = text(Length::Whole);
        if Span::raw(&shown).width() > width {
            shown = match event.kind.as_str() {
                "service" => wrap::line(&shown, width, wrap::ENTRY_INDENT),
                _ => text(Length::Shortened),
            };
        }
        let event_lines = colored_lines(&shown, &event.kind, style);
        let used = lines.len() - 1;
        if used > 0 && used + event_lines.len() > max_lines {
            break;
        }
        lines.extend(event_lines);
    }
    if state.events.is_empty() {
        lines.push(Line::raw("none so far"));
    }
    lines
}

/// Splits a text into lines, and colours the first occurrence of a word in the first line.
fn colored_lines(text: &str, word: &str, style: Style) -> Vec<Line<'static>> {
    let line = |(number, line): (usize, &str)| match line.split_once(word) {
        Some((before, after)) if number == 0 => Line::from(vec![
            Span::raw(before.to_owned()),
            Span::styled(word.to_owned(), style),
            Span::raw(after.to_owned()),
        ]),
        _ => Line::raw(line.to_owned()),
    };
    text.lines().enumerate().map(line).collect()
}

/// Lists the details of a member and its history.
pub(super) fn details_pane(
    state: &TopState,
    theme: &Theme,
    name: &str,
    width: usize,
) -> Vec<Line<'static>> {
    let entry = |text: &str, word: &str| {
        colored_lines(&wrap::fields(text, width, LABEL_WIDTH), word, theme.style(word))
    };
    let mut lines = vec![Line::styled(printable(name).into_owned(), bold())];
    match state.member(name) {
        Some(member) => {
            // The two answers are from different moments.
            let details = state.details(name).and_then(|it| it.as_deref().ok());
            let same =
                details.filter(|it| it.member.as_ref().is_some_and(|it| it.state == member.state));
            lines.extend(member_lines(member, same.and_then(|it| it.state_age_ms), theme, width));
        }
        None => lines.extend(field_lines("state", "no longer listed", theme.style("gone"), width)),
    }
    if let Some(Ok(details)) = state.details(name) {
        let instances = InstanceText::of_member(details);
        if !instances.is_empty() {
            lines.push(Line::styled("Services", bold()));
        }
        for instance in instances {
            lines.extend(entry(&format!("  {}", instance.line()), &instance.status));
        }
    }
    lines.push(Line::styled("History, the latest first", bold()));
    match state.details(name) {
        None => lines.push(Line::raw("  loading")),
        Some(Err(why)) => {
            lines.push(Line::styled(format!("  {}", printable(why)), theme.error_style()));
        }
        Some(Ok(details)) => {
            let history = history::of_member(details, Reader::Person);
            if history.is_empty() {
                lines.push(Line::raw("  no events"));
            }
            for (word, text) in history {
                lines.extend(entry(&strip_str(&text).to_string(), &printable(word)));
            }
            for line in details.history_complete.iter().flat_map(completeness::with_ages) {
                let text = wrap::line(&format!("  {line}"), width, wrap::ENTRY_INDENT);
                lines.extend(text.lines().map(|it| Line::raw(it.to_owned())));
            }
        }
    }
    lines
}

fn field_lines(label: &str, value: &str, style: Style, width: usize) -> Vec<Line<'static>> {
    let text = wrap::line(&format!("{label:<LABEL_WIDTH$}{value}"), width, LABEL_WIDTH);
    let line = |line: &str| {
        let (label, value) = line.split_at_checked(LABEL_WIDTH).unwrap_or((line, ""));
        Line::from(vec![Span::raw(label.to_owned()), Span::styled(value.to_owned(), style)])
    };
    text.lines().map(line).collect()
}

fn member_lines(
    member: &MemberBody,
    state_age_ms: Option<u64>,
    theme: &Theme,
    width: usize,
) -> Vec<Line<'static>> {
    let plain = Style::new();
    let mut lines = Vec::new();
    for (label, value) in member::details(member, state_age_ms) {
        let style = if label == "state" { theme.style(&member.state) } else { plain };
        lines.extend(field_lines(label, &value, style, width));
    }
    for (key, value) in &member.metadata {
        let pair = format!("{}={}", printable(key), printable(value));
        lines.extend(field_lines("metadata", &pair, plain, width));
    }
    lines
}
