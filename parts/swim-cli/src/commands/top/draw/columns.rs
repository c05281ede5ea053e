//! Fits a table into the screen. The important columns get their room first, and each cut shows.

use ratatui::Frame;
use ratatui::layout::{Constraint, Rect};
use ratatui::style::{Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Row, Table, TableState};

use crate::commands::top::draw::ellipsis::cut;
use crate::commands::top::draw::names;
use crate::commands::top::draw::theme::bold;
use crate::commands::top::state::TopState;

const SPACING: usize = 2;

/// The room that a column asks for.
#[derive(Clone, Copy)]
pub(super) enum Room {
    /// The column is whole, or is left out.
    Whole,
    /// It takes up to this percentage of the screen, and longer cells are shortened.
    UpTo(usize),
}

/// The columns of a table.
pub(super) struct Columns<'a, const N: usize> {
    pub(super) titles: [&'static str; N],
    /// The titles of the columns with names, which keep the parts in which they differ.
    pub(super) names: &'static [&'static str],
    /// The order in which the columns get room. A column can ask again for more.
    pub(super) claims: &'a [(&'static str, Room)],
}

/// The rows on the screen.
pub(super) struct Page<const N: usize> {
    pub(super) rows: Vec<[Span<'static>; N]>,
    pub(super) selected: Option<usize>,
    /// The number of all rows, including those that do not fit.
    pub(super) total: usize,
}

/// Returns how many of `total` rows fit. The titles take a line, and so does the number of the rest.
pub(super) fn page_height(area: Rect, total: usize) -> usize {
    let lines = usize::from(area.height.saturating_sub(1));
    if total > lines && lines > 1 { lines - 1 } else { lines }
}

impl<const N: usize> Columns<'_, N> {
    pub(super) fn draw(&self, frame: &mut Frame<'_>, area: Rect, page: Page<N>, state: &TopState) {
        let Page { mut rows, selected, total } = page;
        let widths = self.widths(&rows, area.width.into());
        let shown = Vec::from_iter((0..N).filter(|&at| widths[at] > 0));
        for &at in &shown {
            let cells = Vec::from_iter(rows.iter().map(|row| row[at].to_string()));
            let texts = if self.names.contains(&self.titles[at]) {
                names::fit(&cells, widths[at])
            } else {
                cells.iter().map(|text| cut(text, widths[at])).collect()
            };
            rows.iter_mut().zip(texts).for_each(|(row, text)| row[at].content = text.into());
        }
        // During an outage, the data may be outdated.
        let modifier = if state.outage.is_some() { Modifier::DIM } else { Modifier::empty() };
        let row = |cells: &[Span<'static>; N]| {
            Row::new(shown.iter().map(|&at| cells[at].clone())).style(modifier)
        };
        let constraints = shown.iter().map(|&at| Constraint::Length(widths[at] as u16));
        let table = Table::new(rows.iter().map(row), constraints)
            .header(Row::new(shown.iter().map(|&at| self.titles[at])).style(bold()))
            .column_spacing(SPACING as u16)
            .row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
        frame.render_stateful_widget(table, area, &mut TableState::new().with_selected(selected));
        if total > rows.len() {
            let count = Line::raw(format!(" ({} of {total} rows)", rows.len()));
            // A table with a single row has no line for that, and gives up the end of its titles.
            let line = area.rows().nth(1 + rows.len()).unwrap_or(area);
            frame.render_widget(count.right_aligned(), line);
        }
    }

    /// Returns the width of each column, which is 0 if the screen has no room for it.
    fn widths(&self, rows: &[[Span<'static>; N]], screen: usize) -> [usize; N] {
        let mut widths = [0; N];
        for &(title, room) in self.claims {
            let Some(at) = self.titles.iter().position(|it| *it == title) else { continue };
            let needed = rows.iter().map(|row| row[at].width()).fold(title.len(), usize::max);
            let others = (0..N).filter(|&other| other != at && widths[other] > 0);
            let free = screen.saturating_sub(others.map(|other| widths[other] + SPACING).sum());
            let width = match room {
                Room::Whole => needed,
                Room::UpTo(percent) => needed.min(free).min(screen * percent / 100),
            };
            if (title.len()..=free).contains(&width) {
                widths[at] = width;
            }
        }
        widths
    }
}
