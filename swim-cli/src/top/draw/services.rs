//! The table of instances. A narrow screen gets fewer columns, and keeps room for the reason.

use ratatui::Frame;
use ratatui::layout::{Constraint, Rect};
use ratatui::style::{Modifier, Style};
use ratatui::text::Span;
use ratatui::widgets::{Row, Table, TableState};

use crate::output;
use crate::top::draw::theme::{Theme, bold};
use crate::top::services::InstanceRow;

/// The title of each column, the narrowest screen that shows it, and its maximum width in percent
/// of the screen. The last one takes the rest.
const COLUMNS: [(&str, u16, usize); 7] = [
    ("SERVICE", 0, 30),
    ("HEALTHY", 100, 10),
    ("MEMBER", 0, 25),
    ("STATUS", 0, 30),
    ("ADDRESS", 120, 20),
    ("TAGS", 70, 15),
    ("REASON", 50, 0),
];

fn cells(
    InstanceRow { instance, healthy, total }: &InstanceRow,
    theme: &Theme,
) -> [Span<'static>; 7] {
    [
        Span::raw(instance.name()),
        Span::raw(format!("{healthy}/{total}")),
        Span::raw(output::shortened(&instance.member)),
        Span::styled(instance.status.clone(), theme.style(&instance.status)),
        Span::raw(instance.address.clone()),
        Span::raw(instance.tags.clone()),
        Span::raw(instance.reason.clone()),
    ]
}

/// Draws rows below their titles. `style` is that of all rows.
pub(super) fn draw_services(
    frame: &mut Frame<'_>,
    area: Rect,
    (rows, selected): (Vec<&InstanceRow>, Option<usize>),
    style: Style,
    theme: &Theme,
) {
    let rows: Vec<_> = rows.into_iter().map(|row| cells(row, theme)).collect();
    let shown: Vec<_> = (0..COLUMNS.len()).filter(|&at| area.width >= COLUMNS[at].1).collect();
    let width = |&at: &usize| match COLUMNS[at] {
        (_, _, 0) => Constraint::Fill(1),
        (title, _, percent) => {
            let needed = rows.iter().map(|row| row[at].width()).fold(title.len(), usize::max);
            Constraint::Length(needed.min(usize::from(area.width) * percent / 100) as u16)
        }
    };
    let row = |cells: &[Span<'static>; 7]| Row::new(shown.iter().map(|&at| cells[at].clone()));
    let table = Table::new(rows.iter().map(|it| row(it).style(style)), shown.iter().map(width))
        .header(Row::new(shown.iter().map(|&at| COLUMNS[at].0)).style(bold()))
        .column_spacing(2)
        .row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
    frame.render_stateful_widget(table, area, &mut TableState::new().with_selected(selected));
}
