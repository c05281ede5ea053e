//! Remembers the members that left in the last hour. Their hosts may only be rebooting.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use swim_core::{EventKind, MemberEvent as ProtocolEvent, MemberState};

/// Time for which a member is remembered.
const RETENTION: Duration = Duration::from_secs(3_600);
/// Maximum number of members. A longer list drops those that left first.
const MAX_LEFT: usize = 1_024;

/// Names with the times of their leaves, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct LeftMembers(VecDeque<(String, SystemTime)>);

impl LeftMembers {
    pub(crate) fn add(&mut self, name: &str, time: SystemTime) {
        self.remove(name);
        if self.0.len() == MAX_LEFT {
            self.0.pop_front();
        }
        self.0.push_back((name.to_owned(), time));
    }

    fn remove(&mut self, name: &str) {
        self.0.retain(|(left, _)| left != name);
    }

    /// Adds a member that has left. Removes one that is back, or that an operator has removed.
    pub(super) fn handle_event(&mut self, event: &ProtocolEvent, time: SystemTime) {
        let name = event.member.as_str();
        if event.kind == EventKind::Joined || event.reason.is_removal() {
            self.remove(name);
        } else if event.state == Some(MemberState::Left) {
            self.add(name, time);
        }
    }

    pub(crate) fn names(&self, now: SystemTime) -> impl Iterator<Item = &str> {
        let is_recent = move |time| now.duration_since(time).unwrap_or_default() < RETENTION;
        self.0.iter().filter(move |(_, time)| is_recent(*time)).map(|(name, _)| name.as_str())
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("left members", self.0.len(), MAX_LEFT);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_is_remembered_for_an_hour() {
        let (mut left, start) = (LeftMembers::default(), SystemTime::UNIX_EPOCH);
        left.add("a", start);
        left.add("b", start);
        left.add("a", start + RETENTION / 2);
        let names = |time| left.names(time).collect::<Vec<_>>();
        assert_eq!(names(start + RETENTION / 2), ["b", "a"]);
        assert_eq!(names(start + RETENTION), ["a"]);
    }
}
