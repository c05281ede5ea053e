//! Arranges the parts of `swim top` on a screen of any size.

mod columns;
mod ellipsis;
mod header;
mod names;
mod panes;
mod services;
mod table;
#[cfg(test)]
mod tests;
mod theme;

use std::time::Instant;

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::text::Line;
use ratatui::widgets::{Paragraph, Wrap};

use crate::commands::top::state::{Pane, TopState};
use crate::output::printable;
use ellipsis::cut_line;
use header::header_lines;
use panes::{details_pane, events_pane, help_pane};
use services::draw_services;
use table::draw_table;
pub(crate) use theme::Theme;

/// Minimum number of lines for events below the table, if the screen is high enough.
const EVENTS_HEIGHT: u16 = 6;
/// Minimum height of a screen with events below the table.
const MIN_HEIGHT_FOR_EVENTS: u16 = 20;

/// Draws the screen.
pub(crate) fn draw_screen(
    frame: &mut Frame<'_>,
    state: &mut TopState,
    theme: &Theme,
    now: Instant,
) {
    let width = usize::from(frame.area().width);
    let header = header_lines(state, theme, width, now);
    let events_height = match state.pane {
        Pane::Members if frame.area().height >= MIN_HEIGHT_FOR_EVENTS => {
            // The events also get the lines that they need and the tables leave empty.
            let taken = header.len() + tables_height(state) + 1;
            let spare = usize::from(frame.area().height).saturating_sub(taken);
            EVENTS_HEIGHT.max(spare.min(events_pane(state, theme, spare, width).len()) as u16)
        }
        _ => 0,
    };
    let [header_area, pane_area, events_area, footer_area] = Layout::vertical([
        Constraint::Length(header.len() as u16),
        Constraint::Fill(1),
        Constraint::Length(events_height),
        Constraint::Length(1),
    ])
    .areas(frame.area());
    draw_cut(frame, header_area, header);
    match state.pane.clone() {
        Pane::Members => draw_overview(frame, pane_area, state, theme),
        Pane::Services if state.services.counts().0 == 0 => {
            frame.render_widget(Paragraph::new("No member has a service."), pane_area);
        }
        Pane::Services => draw_services(frame, pane_area, state, theme),
        Pane::Details(name) => {
            draw_lines(frame, pane_area, state, details_pane(state, theme, &name, width));
        }
        Pane::Events => {
            // This pane wraps its lines, so it shows whole names.
            draw_lines(frame, pane_area, state, events_pane(state, theme, usize::MAX, usize::MAX));
        }
        Pane::Help => draw_lines(frame, pane_area, state, help_pane()),
    }
    if events_height > 0 {
        let lines = events_pane(state, theme, usize::from(events_height) - 1, width);
        draw_cut(frame, events_area, lines);
    }
    draw_cut(frame, footer_area, vec![footer_line(state)]);
}

fn draw_cut(frame: &mut Frame<'_>, area: Rect, lines: Vec<Line<'static>>) {
    let lines = lines.into_iter().map(|line| cut_line(line, area.width.into()));
    frame.render_widget(Paragraph::new(Vec::from_iter(lines)), area);
}

/// Returns the lines for all members and instances. Each table has titles and an empty line.
fn tables_height(state: &TopState) -> usize {
    let counts = [state.member_counts(), state.services.counts()];
    counts.iter().map(|&(all, shown)| if all > 0 { shown + 2 } else { 0 }).sum()
}

/// Draws the members, and below them the worst instances. Each table can have half of the lines,
/// and those that the other does not need.
fn draw_overview(frame: &mut Frame<'_>, area: Rect, state: &mut TopState, theme: &Theme) {
    let ((_, members), (_, instances)) = (state.member_counts(), state.services.counts());
    let height = usize::from(area.height);
    // Each table has a line of titles, and an empty line is between them if all rows fit.
    let services_height = (instances + 1).min((height / 2).max(height.saturating_sub(members + 2)));
    if instances == 0 || services_height < 2 {
        return draw_table(frame, area, state, theme);
    }
    let heights = [(members + 2).min(height - services_height), services_height];
    let [members_area, services_area] =
        Layout::vertical(heights.map(|it| Constraint::Length(it as u16))).areas(area);
    draw_table(frame, members_area, state, theme);
    draw_services(frame, services_area, state, theme);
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

fn footer_line(state: &TopState) -> Line<'static> {
    if state.typing {
        return Line::raw(format!(
            "/{}_  Enter applies the filter, Esc clears it",
            printable(&state.filter)
        ));
    }
    let is_services = state.pane == Pane::Services;
    let filter = if state.filter.is_empty() {
        String::new()
    } else {
        let (all, shown) =
            if is_services { state.services.counts() } else { state.member_counts() };
        format!("{shown} of {all} with {}  ", printable(&state.filter))
    };
    if is_services {
        return Line::raw(format!("{filter}? help  q quit  / filter  Enter member  v back"));
    }
    let services = if state.services.counts().0 > 0 { "  v services" } else { "" };
    let column = state.sort.as_str();
    let reversed = if state.reversed { ", reversed" } else { "" };
    Line::raw(format!(
        "{filter}by {column}{reversed}  ? help  q quit  / filter  s sort  e events{services}"
    ))
}
