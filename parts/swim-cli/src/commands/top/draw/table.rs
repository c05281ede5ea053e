//! The table of members. A narrow screen gets fewer columns.

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::text::Span;
use swim_admin::routes::members::MemberBody;

use crate::commands::top::draw::columns::Room::{UpTo, Whole};
use crate::commands::top::draw::columns::{Columns, Page, page_height};
use crate::commands::top::draw::theme::Theme;
use crate::commands::top::state::TopState;
use crate::output::length::Length;
use crate::output::member;

const COLUMNS: Columns<'_, 8> = Columns {
    titles: member::HEADER,
    names: &["NAME"],
    claims: &[
        ("NAME", UpTo(50)),
        ("STATE", Whole),
        ("SEEN", Whole),
        ("NAME", UpTo(100)),
        ("RTT", Whole),
        ("ADDRESS", Whole),
        ("AGE", Whole),
        ("STREAM", Whole),
        ("METADATA", UpTo(100)),
    ],
};

fn cells(member: &MemberBody, theme: &Theme) -> [Span<'static>; 8] {
    let [name, address, state, age, seen, round_trip, stream, metadata] =
        member::row(member, Length::Whole).map(Span::raw);
    let state = state.style(theme.style(&member.state));
    [name, address, state, age, seen, round_trip, stream, metadata]
}

pub(super) fn draw_table(frame: &mut Frame<'_>, area: Rect, state: &mut TopState, theme: &Theme) {
    let (_, total) = state.member_counts();
    let (members, selected) = state.visible_rows(page_height(area, total));
    let rows = members.into_iter().map(|member| cells(member, theme)).collect();
    COLUMNS.draw(frame, area, Page { rows, selected, total }, state);
}
