//! The table of members. A narrow screen gets fewer columns.

use std::time::Duration;

use ratatui::Frame;
use ratatui::layout::{Constraint, Rect};
use ratatui::style::{Modifier, Style};
use ratatui::text::Span;
use ratatui::widgets::{Row, Table, TableState};
use swim_admin::routes::history::PathBody;
use swim_admin::routes::members::MemberBody;

use crate::output::{self, printable};
use crate::top::draw::theme::{Theme, bold};
use crate::top::state::TopState;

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

pub(super) fn ago(millis: Option<u64>) -> String {
    match millis {
        Some(millis) => output::age(Duration::from_millis(millis)),
        None => "-".to_owned(),
    }
}

pub(super) fn round_trip(member: &MemberBody) -> String {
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

pub(super) fn draw_table(frame: &mut Frame<'_>, area: Rect, state: &mut TopState, theme: &Theme) {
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
