//! The latest pings of this node to members that seem silent, its own and those for others.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::message::MemberIdx;
use crate::time::Time;

#[derive(Debug, Clone, Copy)]
struct Pings {
    last: Time,
    /// The first ping since the member's last answer.
    first_unanswered: Option<Time>,
}

/// Empty in a healthy cluster.
#[derive(Debug, Clone)]
pub(crate) struct RecentPings {
    members: BTreeMap<MemberIdx, Pings>,
    /// The time for which a ping counts.
    lifetime: Duration,
}

impl RecentPings {
    /// A ping counts for two probe intervals. A member that monitors a suspect pings it once in
    /// each interval, but may skip the ping before its last probe.
    pub(in crate::engine::detection) fn new(probe_interval: Duration) -> Self {
        Self { members: BTreeMap::new(), lifetime: 2 * probe_interval }
    }

    fn get(&self, now: Time, member: MemberIdx) -> Option<&Pings> {
        self.members.get(&member).filter(|pings| now.since(pings.last) < self.lifetime)
    }

    /// Records pings from the time `first` until now. An earlier unanswered ping stays the first.
    pub(in crate::engine::detection) fn record_ping(
        &mut self,
        now: Time,
        member: MemberIdx,
        first: Time,
    ) {
        let earlier = self.get(now, member).and_then(|pings| pings.first_unanswered);
        self.members.insert(member, Pings { last: now, first_unanswered: earlier.or(Some(first)) });
    }

    #[inline]
    pub(crate) fn record_answer(&mut self, member: MemberIdx) {
        if let Some(pings) = self.members.get_mut(&member) {
            pings.first_unanswered = None;
        }
    }

    pub(super) fn has_ping(&self, now: Time, member: MemberIdx) -> bool {
        self.get(now, member).is_some()
    }

    /// The time for which a member has left all pings unanswered; zero without a recent one.
    pub(crate) fn unanswered_for(&self, now: Time, member: MemberIdx) -> Duration {
        let first_unanswered = self.get(now, member).and_then(|pings| pings.first_unanswered);
        first_unanswered.map_or(Duration::ZERO, |first| now.since(first))
    }

    #[inline]
    pub(crate) fn remove_old(&mut self, now: Time) {
        if !self.members.is_empty() {
            self.members.retain(|_, pings| now.since(pings.last) < self.lifetime);
        }
    }

    /// The state as a model checker compares it, with ages in place of times.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> impl std::hash::Hash + use<> {
        let ages = |(&member, it): (_, &Pings)| {
            (member, now.since(it.last), it.first_unanswered.map(|at| now.since(at)))
        };
        Vec::from_iter(self.members.iter().map(ages))
    }
}
