//! The table of instances. A narrow screen gets fewer columns, and keeps room for the reason.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::Span;

use crate::commands::top::draw::columns::Room::{UpTo, Whole};
use crate::commands::top::draw::columns::{Columns, Page, page_height};
use crate::commands::top::draw::theme::Theme;
use crate::commands::top::services::InstanceRow;
use crate::commands::top::state::{Pane, TopState};
use crate::output;

const COLUMNS: Columns<'_, 8> = Columns {
    titles: ["SERVICE", "HEALTHY", "MEMBER", "STATUS", "ROLE", "ADDRESS", "TAGS", "REASON"],
    names: &["SERVICE", "MEMBER"],
    claims: &[
        ("SERVICE", UpTo(30)),
        ("MEMBER", UpTo(25)),
        ("STATUS", UpTo(100)),
        ("ROLE", Whole),
        ("REASON", UpTo(30)),
        ("SERVICE", UpTo(100)),
        ("MEMBER", UpTo(100)),
        ("TAGS", UpTo(15)),
        ("REASON", UpTo(50)),
        ("HEALTHY", Whole),
        ("ADDRESS", Whole),
        ("REASON", UpTo(100)),
        ("TAGS", UpTo(100)),
    ],
};

fn cells(
    InstanceRow { instance, healthy, total }: &InstanceRow,
    theme: &Theme,
) -> [Span<'static>; 8] {
    [
        Span::raw(instance.name()),
        Span::raw(format!("{healthy}/{total}")),
        Span::raw(output::printable(&instance.member).into_owned()),
        Span::styled(instance.status.clone(), theme.style(&instance.status)),
        Span::raw(instance.role.clone()),
        Span::raw(instance.address.clone()),
        Span::raw(instance.tags.clone()),
        Span::raw(instance.reason.clone()),
    ]
}

/// Draws the instances from the scroll position, or the worst ones below the members.
pub(super) fn draw_services(
    frame: &mut Frame<'_>,
    area: Rect,
    state: &mut TopState,
    theme: &Theme,
) {
    let (_, total) = state.services.counts();
    let height = page_height(area, total);
    let (instances, selected) = match state.pane {
        Pane::Services => state.visible_instances(height),
        _ => (state.services.worst(height), None),
    };
    let rows = instances.into_iter().map(|row| cells(row, theme)).collect();
    let claims =
        COLUMNS.claims.iter().filter(|(title, _)| *title != "ROLE" || state.services.has_roles);
    let claims = Vec::from_iter(claims.copied());
    Columns { claims: &claims, ..COLUMNS }.draw(frame, area, Page { rows, selected, total }, state);
}
