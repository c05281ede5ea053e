//! The selected row of a table, and the rows around it that are on the screen.

use std::ops::Range;

#[derive(Default)]
pub(crate) struct Cursor {
    /// The selected row.
    pub(crate) row: usize,
    /// Whether the user has chosen a row, which the selection then follows. Until then it stays in
    /// the first row, so that failures appear on the screen and not above it.
    pub(crate) is_chosen: bool,
    /// The first visible row.
    offset: usize,
}

impl Cursor {
    /// Follows a chosen row to its new place, if it has one, in a table of `len` rows.
    pub(crate) fn follow(&mut self, place: Option<usize>, len: usize) {
        if self.is_chosen {
            self.row = place.unwrap_or(self.row).min(len.saturating_sub(1));
        }
    }

    /// Returns the rows that fit, and the index of the selected row among them.
    pub(crate) fn window(&mut self, len: usize, height: usize) -> (Range<usize>, Option<usize>) {
        // With a lower offset, the selected row would be below the screen.
        let min_offset = (self.row + 1).saturating_sub(height);
        self.offset = self.offset.min(len.saturating_sub(height)).clamp(min_offset, self.row);
        let selected = (len > 0).then(|| self.row - self.offset);
        (self.offset..len.min(self.offset + height), selected)
    }
}
