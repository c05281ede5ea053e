//! The table of members. A narrow screen gets fewer columns.

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Modifier, Style};
use ratatui::text::Span;
use ratatui::widgets::{Row, Table, TableState};

use crate::output::{member, printable};
use crate::top::draw::names;
use crate::top::draw::theme::{Theme, bold};
use crate::top::state::TopState;

/// The width of each column of [`member::HEADER`], and the narrowest screen that shows it.
const COLUMNS: [(Constraint, u16); 8] = [
    (Constraint::Fill(2), 0),
    (Constraint::Length(21), 70),
    (Constraint::Length(7), 0),
    (Constraint::Length(8), 80),
    (Constraint::Length(8), 30),
    (Constraint::Length(9), 50),
    (Constraint::Length(7), 90),
    (Constraint::Fill(3), 100),
];

/// Keeps the cells of the columns that fit on a screen.
fn fitting<T>(cells: impl IntoIterator<Item = T>, screen: Rect) -> impl Iterator<Item = T> {
    let columns = cells.into_iter().zip(COLUMNS);
    columns.filter(move |(_, (_, narrowest))| screen.width >= *narrowest).map(|(cell, _)| cell)
}

/// Returns the style of the rows of both tables.
pub(super) fn row_style(state: &TopState) -> Style {
    match state.outage {
        // The data may be outdated.
        Some(_) => Style::new().add_modifier(Modifier::DIM),
        None => Style::new(),
    }
}

pub(super) fn draw_table(frame: &mut Frame<'_>, area: Rect, state: &mut TopState, theme: &Theme) {
    let row_style = row_style(state);
    let (members, selected) = state.visible_rows(usize::from(area.height.saturating_sub(1)));
    let mut rows = Vec::new();
    let widths: Vec<_> = fitting(COLUMNS.map(|(width, _)| width), area).collect();
    let name_width = Layout::horizontal(&widths).spacing(2).split(area)[0].width;
    let names: Vec<_> = members.iter().map(|it| printable(&it.name).into_owned()).collect();
    for (member, name) in members.into_iter().zip(names::fit(&names, name_width.into())) {
        let mut texts = member::row(member);
        texts[0] = name;
        let cells = member::HEADER.into_iter().zip(texts).map(|(title, text)| {
            let style = if title == "STATE" { theme.style(&member.state) } else { Style::new() };
            Span::styled(text, style)
        });
        rows.push(Row::new(fitting(cells, area)).style(row_style));
    }
    let table = Table::new(rows, widths)
        .header(Row::new(fitting(member::HEADER, area)).style(bold()))
        .column_spacing(2)
        .row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
    frame.render_stateful_widget(table, area, &mut TableState::new().with_selected(selected));
}
