//! The lines at the top of the screen: first the state of the cluster, then that of the agent.

use std::time::Instant;

use ratatui::style::{Modifier, Style};
use ratatui::text::{Line, Span};
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::info::problems::{self, Severity};

use crate::commands::info::hidden;
use crate::commands::top::draw::theme::{Theme, bold};
use crate::commands::top::state::TopState;
use crate::output::{self, printable};

/// A narrower screen needs its lines for the members.
const MIN_WIDTH_FOR_DETAILS: usize = 60;

pub(super) fn header_lines(
    state: &TopState,
    theme: &Theme,
    width: usize,
    now: Instant,
) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    if let Some((since, why)) = &state.outage {
        // This replaces the headline: without an answer, the state of the cluster is unknown.
        let duration = output::age(now.saturating_duration_since(*since));
        let address = printable(&state.address);
        let why = printable(why);
        let text = format!("no answer from {address} for {duration}, trying again: {why}");
        lines.extend(wrapped(&text, theme.error_style(), width));
    }
    let Some(info) = state.info() else { return lines };
    if state.outage.is_none() {
        lines.extend(headlines(info, theme, width));
    }
    // `unreached` is more complete than the reason in `unready`.
    if let Some(why) = info.unreached.as_ref().or(info.unready.as_ref()) {
        lines.extend(wrapped(&printable(why), theme.style("suspect"), width));
    }
    lines.push(counts_line(state, info, theme));
    lines.extend(agent_lines(info, theme, width));
    lines.push(rates_line(state, info));
    if info.restricted {
        lines.extend(wrapped(hidden(info), Style::new(), width));
    }
    lines
}

/// Breaks a reason into lines, because its end often says what to do.
fn wrapped(text: &str, style: Style, width: usize) -> Vec<Line<'static>> {
    let mut lines: Vec<Line<'_>> = Vec::new();
    for word in text.split(' ') {
        let continued = Span::raw(format!(" {word}"));
        match lines.last_mut() {
            Some(line) if line.width() + continued.width() <= width => line.push_span(continued),
            _ => lines.push(Line::styled(word.to_owned(), style)),
        }
    }
    lines
}

/// Formats the problems of the cluster, or that it has none. A problem that does not fit starts a
/// new line.
fn headlines(info: &InfoBody, theme: &Theme, width: usize) -> Vec<Line<'static>> {
    let problems = problems::find(info);
    if problems.is_empty() {
        let text = match info.members.alive {
            1 => "OK: this agent is the only live member".to_owned(),
            alive => format!("OK: all {alive} members alive"),
        };
        return vec![Line::styled(text, theme.style("alive").add_modifier(Modifier::BOLD))];
    }
    let mut lines: Vec<Line<'_>> = Vec::new();
    for problem in problems {
        let style = match problem.severity {
            Severity::Failure => theme.error_style(),
            Severity::Warning => theme.style("suspect").add_modifier(Modifier::BOLD),
        };
        let span = |separator| Span::styled(format!("{separator}{}", problem.text), style);
        match lines.last_mut() {
            Some(line) if line.width() + span(", ").width() <= width => line.push_span(span(", ")),
            Some(_) => lines.push(span("         ").into()),
            None => lines.push(span("TROUBLE: ").into()),
        }
    }
    lines
}

/// Formats the number of members in each state, and the number of services.
#[cfg_attr(not(feature = "catalog"), expect(unused_variables, reason = "it has no services"))]
fn counts_line(state: &TopState, info: &InfoBody, theme: &Theme) -> Line<'static> {
    let members = &info.members;
    let mut spans = Vec::new();
    for (count, state) in [
        (members.alive, "alive"),
        (members.suspect, "suspect"),
        (members.dead, "dead"),
        (members.left, "left"),
    ] {
        let style = if count > 0 { theme.style(state) } else { Style::new() };
        spans.push(Span::styled(format!("{count} {state}"), style));
        spans.push(Span::raw("  "));
    }
    #[cfg(feature = "catalog")]
    if let Some(mut summary) = info.services.filter(|it| it.services + it.lost > 0) {
        // The agent's counts lack the instances on dead members, which the table has.
        if let (all @ 1.., _) = state.services.counts() {
            (summary.failing, summary.instances) = (state.services.failing(), all);
        }
        let style =
            if summary.failing + summary.lost > 0 { theme.style("dead") } else { Style::new() };
        let text = crate::commands::info::services(summary);
        spans.push(Span::styled(format!("services {text}"), style));
    }
    Line::from(spans)
}

/// Formats the name of the agent and its local health score, which describes only the agent.
fn agent_lines(info: &InfoBody, theme: &Theme, width: usize) -> Vec<Line<'static>> {
    let cluster = printable(&info.cluster);
    let uptime = output::age_of_ms(info.uptime_ms);
    let local_health = match info.local_health {
        0 => Span::raw("local health normal"),
        score => {
            Span::styled(format!("local health degraded ({score} of 8)"), theme.style("suspect"))
        }
    };
    let name = Span::styled(printable(&info.name).into_owned(), bold());
    let mut line = Line::from(vec![Span::raw("agent "), name]);
    let details =
        Line::from(vec![format!("cluster {cluster}  up {uptime}  ").into(), local_health]);
    // After a long name, the details get a line of their own.
    if line.width() + 2 + details.width() > width && width >= MIN_WIDTH_FOR_DETAILS {
        return vec![line, details];
    }
    line.push_span("  ");
    line.extend(details);
    vec![line]
}

/// Formats the growth of the agent's counters.
fn rates_line(state: &TopState, info: &InfoBody) -> Line<'static> {
    let rate = |counter| match state.rate(counter) {
        Some(rate) => format!("{rate:.1}"),
        None => "-".to_owned(),
    };
    let bytes = |counter| match state.rate(counter) {
        Some(rate @ 0.0..10_000.0) => format!("{rate:.0} B"),
        Some(rate @ 10_000.0..10_000_000.0) => format!("{:.0} kB", rate / 1e3),
        Some(rate) => format!("{:.0} MB", rate / 1e6),
        None => "-".to_owned(),
    };
    Line::raw(format!(
        "per s: out {} ({})  in {} ({})  probes {} failed {}  waiting {}",
        rate("datagrams_sent"),
        bytes("datagram_bytes_sent"),
        rate("datagrams_received"),
        bytes("datagram_bytes_received"),
        rate("probes"),
        rate("probes_failed"),
        info.updates_waiting,
    ))
}
