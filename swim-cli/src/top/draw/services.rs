//! The table of instances. A narrow screen gets fewer columns, and keeps room for the reason.

use ratatui::Frame;
use ratatui::layout::{Constraint, Rect};
use ratatui::style::{Modifier, Style};
use ratatui::text::Span;
use ratatui::widgets::{Row, Table, TableState};

use crate::output;
use crate::top::draw::names;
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
/// The columns with the names of services and of members.
const NAME_COLUMNS: [usize; 2] = [0, 2];

fn cells(
    InstanceRow { instance, healthy, total }: &InstanceRow,
    theme: &Theme,
) -> [Span<'static>; 7] {
    [
        Span::raw(instance.name()),
        Span::raw(format!("{healthy}/{total}")),
        Span::raw(output::printable(&instance.member).into_owned()),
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
    rows: Vec<&InstanceRow>,
    selected: Option<usize>,
    style: Style,
    theme: &Theme,
) {
    let mut rows: Vec<_> = rows.into_iter().map(|row| cells(row, theme)).collect();
    let max_width = |at: usize| usize::from(area.width) * COLUMNS[at].2 / 100;
    for at in NAME_COLUMNS {
        let names: Vec<_> = rows.iter().map(|row| row[at].to_string()).collect();
        for (row, name) in rows.iter_mut().zip(names::fit(&names, max_width(at))) {
            row[at] = Span::raw(name);
        }
    }
    let shown: Vec<_> = (0..COLUMNS.len()).filter(|&at| area.width >= COLUMNS[at].1).collect();
    let width = |&at: &usize| match COLUMNS[at] {
        (_, _, 0) => Constraint::Fill(1),
        (title, ..) => {
            let needed = rows.iter().map(|row| row[at].width()).fold(title.len(), usize::max);
            Constraint::Length(needed.min(max_width(at)) as u16)
        }
    };
    let row = |cells: &[Span<'static>; 7]| Row::new(shown.iter().map(|&at| cells[at].clone()));
    let table = Table::new(rows.iter().map(|it| row(it).style(style)), shown.iter().map(width))
        .header(Row::new(shown.iter().map(|&at| COLUMNS[at].0)).style(bold()))
        .column_spacing(2)
        .row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
    frame.render_stateful_widget(table, area, &mut TableState::new().with_selected(selected));
}
