//! Draws `swim top` on a screen of any size.

use std::time::{Duration, Instant};

use anstream::adapter::strip_str;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Paragraph, Row, Table, TableState, Wrap};

use crate::admin::types::{IncidentBody, InfoBody, MemberBody, PathBody};
use crate::commands::history;
use crate::output::{self, printable};
use crate::top::keys;
use crate::top::state::{Pane, TopState};

/// The colours of the screen.
pub(crate) struct Theme {
    color: bool,
}

/// Number of lines for events below the table, if the screen is high enough.
const EVENTS_HEIGHT: u16 = 6;
/// Minimum height of a screen with events below the table.
const MIN_HEIGHT_FOR_EVENTS: u16 = 20;

impl Theme {
    /// Uses colours, unless `NO_COLOR` is set.
    pub(crate) fn from_environment() -> Self {
        let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Self { color: !no_color }
    }

    /// Returns the style of a state or of a kind of event.
    fn style(&self, state_or_kind: &str) -> Style {
        match output::style(state_or_kind).get_fg_color() {
            Some(anstyle::Color::Ansi(color)) if self.color => Style::new().fg(convert(color)),
            _ => Style::new(),
        }
    }

    fn error_style(&self) -> Style {
        self.style("dead").add_modifier(Modifier::BOLD)
    }
}

/// Converts the colours of states and events.
fn convert(color: anstyle::AnsiColor) -> Color {
    match color {
        anstyle::AnsiColor::Green => Color::Green,
        anstyle::AnsiColor::Yellow => Color::Yellow,
        anstyle::AnsiColor::Red => Color::Red,
        anstyle::AnsiColor::BrightBlack => Color::DarkGray,
        _ => Color::Cyan,
    }
}

/// Draws the screen.
pub(crate) fn draw_screen(
    frame: &mut Frame<'_>,
    state: &mut TopState,
    theme: &Theme,
    now: Instant,
) {
    let header = header_lines(state, theme, now);
    let events_height = match state.pane {
        Pane::Members if frame.area().height >= MIN_HEIGHT_FOR_EVENTS => EVENTS_HEIGHT,
        _ => 0,
    };
    let [header_area, pane_area, events_area, footer_area] = Layout::vertical([
        Constraint::Length(header.len() as u16),
        Constraint::Fill(1),
        Constraint::Length(events_height),
        Constraint::Length(1),
    ])
    .areas(frame.area());
    frame.render_widget(Paragraph::new(header), header_area);
    match state.pane.clone() {
        Pane::Members => draw_table(frame, pane_area, state, theme),
        Pane::Details(name) => {
            draw_lines(frame, pane_area, state, details_pane(state, theme, &name));
        }
        Pane::Events => draw_lines(frame, pane_area, state, events_pane(state, theme, usize::MAX)),
        Pane::Help => draw_lines(frame, pane_area, state, help_pane()),
    }
    if events_height > 0 {
        let lines = events_pane(state, theme, usize::from(events_height) - 1);
        frame.render_widget(Paragraph::new(lines), events_area);
    }
    frame.render_widget(Paragraph::new(footer_line(state)), footer_area);
}

fn bold() -> Style {
    Style::new().add_modifier(Modifier::BOLD)
}

fn header_lines(state: &TopState, theme: &Theme, now: Instant) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    if let Some(info) = state.info() {
        lines.push(Line::from(vec![
            Span::styled(output::shortened(&info.name), bold()),
            Span::raw(format!(
                "  cluster {}  up {}",
                output::shortened(&info.cluster),
                output::age(Duration::from_millis(info.uptime_ms))
            )),
        ]));
        lines.push(counts_line(info, theme));
        #[cfg(feature = "catalog")]
        if let Some(summary) = info.services.filter(|summary| summary.services > 0) {
            let style = if summary.failing > 0 { theme.error_style() } else { Style::new() };
            let text = crate::commands::info::services(summary);
            lines.push(Line::styled(format!("services {text}"), style));
        }
        lines.push(rates_line(state, info));
    }
    if let Some((since, why)) = &state.outage {
        let duration = output::age(now.saturating_duration_since(*since));
        let address = printable(&state.address);
        let why = printable(why);
        let text = format!("no answer from {address} for {duration}, trying again: {why}");
        lines.push(Line::styled(text, theme.error_style()));
    }
    lines
}

/// Formats the number of members in each state, and the health of the agent.
fn counts_line(info: &InfoBody, theme: &Theme) -> Line<'static> {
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
    let warning = theme.style("suspect");
    spans.push(match info.local_health {
        0 => Span::raw("healthy"),
        worse => Span::styled(format!("local health {worse} of 8"), warning),
    });
    if let Some(isolated) = &info.isolated {
        let age = output::age(Duration::from_millis(isolated.age_ms));
        spans.push(Span::styled(format!("  isolated for {age}"), theme.error_style()));
    }
    if let Some(why) = &info.unready {
        // Complete, unlike the reason in `/readyz`.
        let why = info.unreached.as_ref().unwrap_or(why);
        spans.push(Span::styled(format!("  not ready: {}", printable(why)), warning));
    } else if let Some(why) = &info.unreached {
        spans.push(Span::styled(format!("  {}", printable(why)), warning));
    }
    Line::from(spans)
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

/// A column of the table: title, width, minimum width of the screen, content.
type Column = (&'static str, Constraint, u16, fn(&MemberBody) -> String);

const COLUMNS: [Column; 8] = [
    ("NAME", Constraint::Fill(2), 0, |member| output::shortened(&member.name)),
    ("STATE", Constraint::Length(7), 0, |member| printable(&member.state).into_owned()),
    ("SEEN", Constraint::Length(8), 30, |member| ago(member.contact.last_seen_ms)),
    ("RTT", Constraint::Length(9), 50, |member| round_trip(member)),
    ("ADDRESS", Constraint::Length(21), 70, |member| printable(&member.address).into_owned()),
    ("CHANGED", Constraint::Length(8), 80, |member| ago(Some(member.age_ms))),
    ("STREAM", Constraint::Length(7), 90, |member| {
        path_state(member.contact.paths.stream.as_ref()).to_owned()
    }),
    ("METADATA", Constraint::Fill(3), 100, |member| output::pairs(&member.metadata)),
];

fn ago(millis: Option<u64>) -> String {
    match millis {
        Some(millis) => output::age(Duration::from_millis(millis)),
        None => "-".to_owned(),
    }
}

fn round_trip(member: &MemberBody) -> String {
    match member.contact.round_trip_ms {
        Some(millis) => format!("{millis:.1} ms"),
        None => "-".to_owned(),
    }
}

fn path_state(path: Option<&PathBody>) -> &'static str {
    match path {
        None => "-",
        Some(path) if path.state == "ok" => "ok",
        Some(_) => "failing",
    }
}

fn draw_table(frame: &mut Frame<'_>, area: Rect, state: &mut TopState, theme: &Theme) {
    let mut titles = Vec::new();
    let mut widths = Vec::new();
    let mut texts = Vec::new();
    for (title, width, min_screen_width, text) in COLUMNS {
        if area.width >= min_screen_width {
            titles.push(title);
            widths.push(width);
            texts.push(text);
        }
    }
    let row_style = match state.outage {
        // The data may be outdated.
        Some(_) => Style::new().add_modifier(Modifier::DIM),
        None => Style::new(),
    };
    let (members, selected) = state.visible_rows(usize::from(area.height.saturating_sub(1)));
    let mut rows = Vec::new();
    for member in members {
        let mut cells = Vec::new();
        for (title, text) in titles.iter().zip(&texts) {
            let style = if *title == "STATE" { theme.style(&member.state) } else { Style::new() };
            cells.push(Span::styled(text(member), style));
        }
        rows.push(Row::new(cells).style(row_style));
    }
    let table = Table::new(rows, widths)
        .header(Row::new(titles).style(bold()))
        .column_spacing(2)
        .row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
    frame.render_stateful_widget(table, area, &mut TableState::new().with_selected(selected));
}

/// Draws a pane of lines from its scroll position. Long lines are wrapped.
fn draw_lines(frame: &mut Frame<'_>, area: Rect, state: &mut TopState, lines: Vec<Line<'static>>) {
    // If lines are wrapped, the number that fits is unknown. The last line can then be scrolled to
    // the top.
    let is_wrapped = lines.iter().any(|line| line.width() > usize::from(area.width));
    let height = if is_wrapped { 1 } else { usize::from(area.height) };
    let first = state.limit_scroll(lines.len(), height);
    let visible: Vec<_> = lines.into_iter().skip(first).take(area.height.into()).collect();
    frame.render_widget(Paragraph::new(visible).wrap(Wrap { trim: false }), area);
}

fn help_pane() -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled("Keys", bold())];
    for (key, description) in keys::HELP {
        lines.push(Line::raw(format!("{key:<20}{description}")));
    }
    lines
}

/// Lists the latest events below a title, at most `max_events`.
fn events_pane(state: &TopState, theme: &Theme, max_events: usize) -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled("Events, the latest first", bold())];
    for event in state.events.iter().take(max_events) {
        lines.push(event_line(event, theme));
    }
    if state.events.is_empty() {
        lines.push(Line::raw("none so far"));
    }
    lines
}

/// Formats an event without the date, and colours its kind.
fn event_line(event: &str, theme: &Theme) -> Line<'static> {
    let text = match event.split_once('T') {
        Some((date, time_and_rest)) if date.len() == 10 => time_and_rest,
        _ => event,
    };
    match text.split_once("  ") {
        Some((_time, rest)) => {
            let kind = rest.split(' ').next().unwrap_or_default();
            colored_line(text, kind, theme)
        }
        None => Line::raw(text.to_owned()),
    }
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
fn details_pane(state: &TopState, theme: &Theme, name: &str) -> Vec<Line<'static>> {
    let mut lines = vec![Line::styled(printable(name).into_owned(), bold())];
    match state.member(name) {
        Some(member) => lines.extend(member_lines(member, theme)),
        None => lines.push(field_line("state", "forgotten".to_owned(), theme.style("forgotten"))),
    }
    lines.push(Line::styled("History, the latest first", bold()));
    match state.details(name) {
        None => lines.push(Line::raw("  loading")),
        Some(Err(why)) => {
            lines.push(Line::styled(format!("  {}", printable(why)), theme.error_style()));
        }
        Some(Ok(details)) => {
            if details.history.is_empty() {
                lines.push(Line::raw("  no events"));
            }
            for incident in &details.history {
                lines.extend(incident_lines(incident, &details.agent, theme));
            }
        }
    }
    lines
}

/// Formats an incident that `agent` recorded, as `swim info NAME` does.
fn incident_lines(incident: &IncidentBody, agent: &str, theme: &Theme) -> Vec<Line<'static>> {
    let text = strip_str(&history::lines(incident, agent)).to_string();
    let kind = printable(&incident.kind);
    text.lines().map(|line| colored_line(line, &kind, theme)).collect()
}

fn field_line(title: &str, value: String, style: Style) -> Line<'static> {
    Line::from(vec![Span::raw(format!("{title:<14}")), Span::styled(value, style)])
}

fn member_lines(member: &MemberBody, theme: &Theme) -> Vec<Line<'static>> {
    let contact = &member.contact;
    let path = |path: &Option<PathBody>| match path {
        None => "-".to_owned(),
        Some(PathBody { state, age_ms, why }) => {
            let why = why.as_deref().map_or(String::new(), |why| format!(": {why}"));
            printable(&format!("{state}, {} ago{why}", ago(Some(*age_ms)))).into_owned()
        }
    };
    let plain = Style::new();
    let state = printable(&member.state).into_owned();
    let mut lines = vec![
        field_line("state", state, theme.style(&member.state)),
        field_line("changed", format!("{} ago", ago(Some(member.age_ms))), plain),
        field_line("address", printable(&member.address).into_owned(), plain),
        field_line("incarnation", printable(&member.incarnation).into_owned(), plain),
        field_line("last seen", ago(contact.last_seen_ms), plain),
        field_line("round trip", round_trip(member), plain),
        field_line("datagrams", path(&contact.paths.datagram), plain),
        field_line("streams", path(&contact.paths.stream), plain),
    ];
    for (key, value) in &member.metadata {
        let pair = format!("{}={}", printable(key), printable(value));
        lines.push(field_line("metadata", pair, plain));
    }
    lines
}

fn footer_line(state: &TopState) -> Line<'static> {
    if state.typing {
        return Line::raw(format!(
            "/{}_  Enter applies the filter, Esc clears it",
            printable(&state.filter)
        ));
    }
    let filter = if state.filter.is_empty() {
        String::new()
    } else {
        let (all, shown) = state.member_counts();
        format!("{shown} of {all} with {}  ", printable(&state.filter))
    };
    let column = state.sort.as_str();
    let reversed = if state.reversed { ", reversed" } else { "" };
    Line::raw(format!("{filter}by {column}{reversed}  ? help  q quit  / filter  s sort  e events"))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use ratatui::Terminal;
    use ratatui::backend::TestBackend;
    use ratatui::buffer::Buffer;
    use ratatui::style::{Color, Modifier};
    use serde_json::{Value, json};

    use super::{Theme, draw_screen};
    use crate::admin::types::MemberDetailBody;
    use crate::top::keys::{Action, Movement};
    use crate::top::state::TopState;
    use crate::top::state::tests::{four_members, info, members};

    const COLOR: Theme = Theme { color: true };

    /// Returns the details of a member that was suspected.
    fn details(name: &str) -> MemberDetailBody {
        let incident = |second: u8, kind: &str, by: Option<&str>, probe: Value| {
            json!({
                "time": format!("2026-11-24T12:00:0{second}.123Z"), "age_ms": (3 - u64::from(second)) * 1000,
                "type": kind, "name": name, "by": by, "reason": by.map(|_| "rumor"), "state": null,
                "incarnation": null, "address": null, "old_address": null, "probe": probe,
            })
        };
        let probe = json!({"pings_ms": [700, 400], "asked_ms": 300, "relays": [], "stream": null, "silence": false});
        let history = [
            incident(1, "suspected", Some("n3"), Value::Null),
            incident(0, "probe_failed", None, probe),
        ];
        let details = json!({"agent": "n1", "member": null, "history": history});
        serde_json::from_value(details).unwrap()
    }

    fn buffer(state: &mut TopState, (width, height): (u16, u16), theme: &Theme) -> Buffer {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        let now = Instant::now();
        terminal.draw(|frame| draw_screen(frame, state, theme, now)).unwrap();
        terminal.backend().buffer().clone()
    }

    /// Returns the screen as text, without spaces at the ends of lines.
    fn screen(state: &mut TopState, size: (u16, u16)) -> Vec<String> {
        let buffer = buffer(state, size, &COLOR);
        let row = |cells: &[ratatui::buffer::Cell]| {
            cells.iter().map(|cell| cell.symbol()).collect::<String>().trim_end().to_owned()
        };
        match size.0 {
            0 => Vec::new(),
            width => buffer.content().chunks(width.into()).map(row).collect(),
        }
    }

    #[test]
    fn wide_screen_shows_columns_and_events() {
        let mut state = four_members();
        state.on_answer(info(12_000, 50), members(&[("n1", "alive"), ("n2", "suspect")]));
        state.on_event("2026-11-24T12:00:00.123Z  joined     n1  127.0.0.1:1".to_owned());
        state.on_event("2026-11-24T12:00:01.123Z  suspected  n2  127.0.0.1:1".to_owned());
        let shown = screen(&mut state, (120, 20));
        let expected = [
            "n1  cluster swim  up 12s",
            "2 alive  1 suspect  1 dead  0 left  healthy",
            "per s: out 25.0 (2500 B)  in 0.0 (0 B)  probes 0.0 failed 0.0  waiting 0",
            "NAME                STATE    SEEN      RTT        ADDRESS                CHANGED   STREAM   METADATA",
            "n1                  alive    0s        0.0 ms     127.0.0.1:1            1m 1s     failing  role=db",
            "n2                  suspect  1s        0.2 ms     127.0.0.1:1            1m 1s     failing  role=db",
        ];
        assert_eq!(shown[..6], expected, "{shown:#?}");
        let expected = [
            "Events, the latest first",
            "12:00:01.123Z  suspected  n2  127.0.0.1:1",
            "12:00:00.123Z  joined     n1  127.0.0.1:1",
        ];
        assert_eq!(shown[13..16], expected, "{shown:#?}");
        assert_eq!(shown[19], "by name  ? help  q quit  / filter  s sort  e events");
    }

    #[test]
    fn small_screen_shows_names_and_states() {
        let mut state = four_members();
        let expected = [
            "n1  cluster swim  up 10s",
            "2 alive  1 suspect  1 dead  0 left  heal",
            "per s: out - (-)  in - (-)  probes - fai",
            "NAME                   STATE    SEEN",
            "n1                     alive    0s",
            "n2                     suspect  1s",
            "n3                     dead     2s",
            "web                    alive    3s",
            "",
            "by name  ? help  q quit  / filter  s sor",
        ];
        assert_eq!(screen(&mut state, (40, 10)), expected);
    }

    #[test]
    fn panes_fit_every_screen_size() {
        let mut state = four_members();
        state.on_event("2026-11-24T12:00:00.123Z  died  n1  127.0.0.1:1".to_owned());
        state.on_error("refused".to_owned(), Instant::now());
        for key in [Action::Filter, Action::Accept, Action::Open, Action::Events, Action::Help] {
            state.on_action(key);
            state.on_action(Action::Move(Movement::End));
            for size in [(0, 0), (1, 1), (1, 50), (50, 1), (7, 3), (40, 10), (500, 200)] {
                screen(&mut state, size);
            }
        }
    }

    #[test]
    fn ten_thousand_members_can_be_drawn() {
        let all: Vec<_> = (0..10_000).map(|n| format!("n{n:05}")).collect();
        let all: Vec<_> = all.iter().map(|name| (name.as_str(), "alive")).collect();
        let mut state = TopState::new(String::new());
        state.on_answer(info(1, 0), members(&all));
        state.on_action(Action::Move(Movement::End));
        let shown = screen(&mut state, (40, 10));
        assert_eq!(shown[8], "n09999                 alive    2h 46m");
    }

    #[test]
    fn states_are_readable_without_colours() {
        let mut state = four_members();
        let at = (23, 5);
        let colored = buffer(&mut state, (40, 10), &COLOR);
        assert_eq!((colored[at].symbol(), colored[at].fg), ("s", Color::Yellow));
        let plain = buffer(&mut state, (40, 10), &Theme { color: false });
        assert!(plain.content().iter().all(|cell| cell.fg == Color::Reset));
        // The selection is visible without colours.
        assert!(plain[(0, 4)].modifier.contains(Modifier::REVERSED));
        assert!(!plain[(0, 5)].modifier.contains(Modifier::REVERSED));
    }

    #[test]
    fn member_details_include_the_history() {
        let mut state = four_members();
        state.on_action(Action::Move(Movement::Down));
        state.on_action(Action::Open);
        assert_eq!(state.open_member(), Some("n2"));
        assert_eq!(screen(&mut state, (60, 20))[14], "  loading");
        state.on_details("n2".to_owned(), Err("no such path\x07".to_owned()));
        assert_eq!(screen(&mut state, (60, 20))[14], r"  no such path\u{7}");
        state.on_details("n2".to_owned(), Ok(Box::new(details("n2"))));
        // An answer about another member, or a later error, changes nothing.
        state.on_details("n2".to_owned(), Err("gone".to_owned()));
        assert!(state.details("n3").is_none());
        let shown = screen(&mut state, (80, 20));
        let expected = [
            "n2",
            "state         suspect",
            "changed       1m 1s ago",
            "address       127.0.0.1:1",
            "incarnation   7",
            "last seen     1s",
            "round trip    0.2 ms",
            "datagrams     -",
            "streams       failing, 0s ago: refused",
            "metadata      role=db",
            "History, the latest first",
            "  2026-11-24T12:00:01.123Z       2s ago  suspected     n2 by n3 (rumor)",
            "      the agent n3 has the details of the probe",
            "  2026-11-24T12:00:00.123Z       3s ago  probe_failed  n2",
            "      pinged 700, 400 ms before, no answer",
            "",
        ];
        assert_eq!(shown[3..19], expected, "{shown:#?}");
        // The agent has removed the member meanwhile.
        state.on_answer(info(11_000, 0), members(&[]));
        assert_eq!(screen(&mut state, (60, 20))[4], "state         forgotten");
    }

    #[test]
    fn control_characters_are_escaped_in_every_pane() {
        let mut state = TopState::new("unix:/a\x1b[2J".to_owned());
        let name = "\u{1b}[2J\u{202e}x\n";
        state.on_answer(info(1, 0), members(&[(name, "al\rive")]));
        state.on_error("\u{7}why".to_owned(), Instant::now());
        for (key, place) in [(Action::Accept, 5), (Action::Open, 4)] {
            state.on_action(key);
            let shown = screen(&mut state, (120, 20));
            assert!(shown.concat().chars().all(|char| !char.is_control() && char != '\u{202e}'));
            assert!(shown[place].starts_with(r"\u{1b}[2J\u{202e}x"), "{shown:#?}");
            assert!(shown[3].contains(r"unix:/a\u{1b}[2J") && shown[3].ends_with(r"\u{7}why"));
        }
    }

    #[test]
    fn outage_of_the_agent_is_shown() {
        let mut state = four_members();
        let start = Instant::now().checked_sub(Duration::from_secs(75)).unwrap();
        state.on_error("Connection refused".to_owned(), start);
        let expected = "no answer from 127.0.0.1:7373 for 1m 15s, trying again: Connection refused";
        assert_eq!(screen(&mut state, (100, 10))[3], expected);
        state.on_answer(info(11_000, 0), members(&[]));
        assert!(!screen(&mut state, (100, 10)).concat().contains("no answer"));
    }

    #[test]
    fn filter_is_shown_while_typing_and_after() {
        let mut state = four_members();
        state.on_action(Action::Filter);
        for char in "dead".chars() {
            state.on_action(Action::Type(char));
        }
        let typing = screen(&mut state, (60, 10));
        assert_eq!(typing[9], "/dead_  Enter applies the filter, Esc clears it");
        assert!(typing[4].starts_with("n3 ") && typing[5].is_empty(), "{typing:#?}");
        state.on_action(Action::Accept);
        let kept = screen(&mut state, (60, 10));
        assert!(kept[9].starts_with("1 of 4 with dead  by name  "), "{kept:#?}");
    }
}
