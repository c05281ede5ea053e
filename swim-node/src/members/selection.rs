//! Makes the snapshot of a part of the members, which has its own ring, leader and quorum.

use std::sync::Arc;

use super::records::Records;
use super::{LOCAL, Members};
use crate::members::member_view::MemberView;

/// The part of a member in a selection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// It stays as it is.
    Work,
    /// It counts only for the quorum, as in standby.
    Quorum,
    /// It is left out.
    None,
}

impl Members {
    /// Returns the members with the parts that `part_of` gives them, in the order of their names.
    #[doc(hidden)]
    #[must_use]
    pub fn select(&self, mut part_of: impl FnMut(&MemberView) -> Part) -> Self {
        let parts = Vec::from_iter(self.records.sorted().map(|(at, it)| (at, it, part_of(it))));
        let left_out = parts.iter().filter(|(_, _, part)| *part == Part::None).count();
        // A few members of a large cluster are added sooner than the others are removed.
        let starts_empty = left_out > parts.len() / 2;
        let mut selection = self.clone();
        if starts_empty {
            (selection.records, selection.counts) = (Records::new(), Default::default());
        }
        for (at, member, part) in parts {
            match part {
                Part::None if at == LOCAL => {
                    selection.remove(at);
                    selection.filtered_local = Some(Arc::new(member.clone()));
                }
                Part::None => selection.remove(at),
                _ if starts_empty => selection.insert(at, member.clone()),
                _ => {}
            }
            if part == Part::Quorum && !member.is_standby() {
                selection.change(at, member.name(), MemberView::put_in_standby);
            }
        }
        selection
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::member_info::MemberInfo;

    #[test]
    fn few_and_many_members_are_selected_alike() {
        let names = ["c", "a", "b", "d", "e"];
        let all = Members::for_tests(names.map(MemberInfo::for_tests));
        for (last, expected) in [("b", "ab"), ("d", "abcd")] {
            let selection = all.select(|member| match member.name() {
                "a" => Part::Quorum,
                name if name <= last => Part::Work,
                _ => Part::None,
            });
            assert_eq!(String::from_iter(selection.views().live().map(MemberView::name)), expected);
            assert_eq!((selection.live_count(), &*selection.local().name), (expected.len(), "c"));
            assert_eq!(selection.ring().members().count(), expected.len() - 1);
        }
    }
}
