//! The text of the panes that replace the table: help, events and the details of a member.

use anstream::adapter::strip_str;
use ratatui::style::Style;
use ratatui::text::{Line, Span};
use swim_admin::routes::members::MemberBody;

use crate::commands::history;
use crate::output::cause::Reader;
use crate::output::instance::InstanceText;
use crate::output::length::Length;
use crate::output::{member, printable};
use crate::top::draw::theme::{Theme, bold};
use crate::top::keys;
use crate::top::state::TopState;

pub(super) fn help_pane() -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled("Keys", bold())];
    for (key, description) in keys::HELP {
        lines.push(Line::raw(format!("{key:<20}{description}")));
    }
    lines
}

/// Lists the latest events below a title, at most `max_events`. A line that is wider than `width`
/// gets shortened names, which leaves room for its cause.
pub(super) fn events_pane(
    state: &TopState,
    theme: &Theme,
    max_events: usize,
    width: usize,
) -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled("Events, the latest first", bold())];
    for event in state.events.iter().take(max_events) {
        let line = |length| {
            let [time, kind, details] = event.columns(false, length);
            let kind = Span::styled(kind, theme.style(&event.color));
            Line::from(vec![time.into(), kind, details.into()])
        };
        let whole = line(Length::Whole);
        lines.push(if whole.width() <= width { whole } else { line(Length::Shortened) });
    }
    if state.events.is_empty() {
        lines.push(Line::raw("none so far"));
    }
    lines
}

/// Colours the first occurrence of a state or a kind of event in a line.
fn colored_line(line: &str, state_or_kind: &str, theme: &Theme) -> Line<'static> {
    match line.split_once(state_or_kind) {
        Some((before, after)) => Line::from(vec![
            Span::raw(before.to_owned()),
            Span::styled(state_or_kind.to_owned(), theme.style(state_or_kind)),
            Span::raw(after.to_owned()),
        ]),
        None => Line::raw(line.to_owned()),
    }
}

/// Lists the details of a member and its history.
pub(super) fn details_pane(state: &TopState, theme: &Theme, name: &str) -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled(printable(name).into_owned(), bold())];
    match state.member(name) {
        Some(member) => lines.extend(member_lines(member, theme)),
        None => lines.push(field_line("state", "forgotten".to_owned(), theme.style("forgotten"))),
    }
    if let Some(Ok(details)) = state.details(name) {
        let instances = InstanceText::of_member(details);
        if !instances.is_empty() {
            lines.push(Line::styled("Services", bold()));
        }
        for instance in instances {
            lines.push(colored_line(&format!("  {}", instance.line()), &instance.status, theme));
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
                let (word, text) = (printable(word), strip_str(&text).to_string());
                lines.extend(text.lines().map(|line| colored_line(line, &word, theme)));
            }
        }
    }
    lines
}

fn field_line(title: &str, value: String, style: Style) -> Line<'static> {
    Line::from(vec![Span::raw(format!("{title:<14}")), Span::styled(value, style)])
}

fn member_lines(member: &MemberBody, theme: &Theme) -> Vec<Line<'static>> {
    let plain = Style::new();
    let mut lines = Vec::new();
    for (label, value) in member::details(member) {
        let style = if label == "state" { theme.style(&member.state) } else { plain };
        lines.push(field_line(label, value, style));
    }
    for (key, value) in &member.metadata {
        let pair = format!("{}={}", printable(key), printable(value));
        lines.push(field_line("metadata", pair, plain));
    }
    lines
}
