//! The situations and the times of the table of answers, which is in
//! `swim-cluster/src/driver/knowledge/table.rs`.

use super::agent::Agent;
use crate::life::plan::Plan;
use crate::plan::{Millis, SECOND};

/// A restarted agent that finds nobody gives its own instances after this time.
pub(super) const JOIN_TIME: Millis = 10 * SECOND;
/// Time for the keys of a lost member that has returned.
pub(super) const RETURN_TIME: Millis = 3 * SECOND;
/// Allowance for a timer, which may wait for the next protocol period.
pub(super) const SLACK: Millis = 3 * SECOND;
/// Allowance for an exchange with a random peer. Idle members compare their keys every 12 s.
pub(super) const EXCHANGE_TIME: Millis = 15 * SECOND;
/// Allowance for probes and suspicion, in addition to the tolerated pause.
pub(super) const DETECTION_TIME: Millis = 30 * SECOND;
/// Allowance for finding the one peer that knows of a leave. An agent asks a peer every 10 s.
pub(super) const QUESTION_TIME: Millis = 120 * SECOND;
/// Time in which an agent notices that two members reject it.
pub(super) const NOTICE_TIME: Millis = 30 * SECOND;
/// An agent looks up its seeds about once a minute.
pub(super) const SEED_TIME: Millis = 90 * SECOND;
/// Allowance for the end of a rejection. A lone agent asks its former members once a minute, and
/// then waits for 10 s more.
const REJOIN_TIME: Millis = 90 * SECOND;

impl Plan {
    /// The wait of an agent that is in touch with a member.
    pub(super) fn wait_in_touch(&self) -> Millis {
        self.tolerate_pause.max(JOIN_TIME)
    }

    /// The wait of an agent that reaches nobody.
    pub(super) fn wait_alone(&self) -> Millis {
        self.tolerate_pause.max(300 * SECOND)
    }

    /// The time without lists of a seed that finds none of its live members.
    pub(super) fn lone_time(&self) -> Millis {
        self.tolerate_pause.max(120 * SECOND)
    }

    /// The time after which an isolated agent prefers its own instances.
    pub(super) fn isolation_time(&self) -> Millis {
        self.tolerate_pause.max(60 * SECOND)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Situation {
    /// It has found nobody, and is no seed or is rejected.
    NotJoined,
    /// It is a seed, and has found nobody.
    LoneSeed,
    /// One of those two: a seed with another key was in reach only at times, a former member
    /// runs with another key, or a member has no room for it.
    MaybeRejected,
    /// It has listed another member since its start.
    Joined,
}

impl Agent<'_> {
    pub(super) fn situation(self) -> Situation {
        if self.first_contact().is_some() {
            return Situation::Joined;
        }
        let (own, start) = (self.life, self.life.time.start);
        let with_other_key = || {
            let seeds =
                self.others().map(|it| it.life).filter(|it| own.seeds.contains(&it.address));
            seeds.filter(|it| it.time.end > start && (it.has_wrong_key || own.has_wrong_key))
        };
        let rejects = |seed| self.plan.linked_since(own, seed, self.now) == Some(start);
        if !own.is_seed() || with_other_key().any(rejects) {
            Situation::NotJoined
        } else if with_other_key().next().is_some()
            || self.has_former_member_with_other_key()
            || self.was_ever_rejected()
        {
            Situation::MaybeRejected
        } else {
            Situation::LoneSeed
        }
    }

    fn has_former_member_with_other_key(self) -> bool {
        // An agent that has slept has not asked meanwhile.
        let has_asked = self.time_awake() > REJOIN_TIME;
        let since = if has_asked { self.now - REJOIN_TIME } else { self.life.time.start };
        self.others().map(|it| it.life).any(|other| {
            (other.has_wrong_key || self.life.has_wrong_key)
                && other.time.end > since
                && self.lineage().any(|it| it.has_met(other.member))
        })
    }

    /// Returns true if row 2 applies. A peer does not know the cluster while it lists a member that
    /// this agent awaits as live.
    pub(super) fn is_informed_by(self, peer: Self) -> bool {
        let mut awaited = self.live_at_stop();
        awaited.retain(|member| !self.has_met(*member) && peer.has_met(*member));
        let since_verdicts = peer.time_with(|list| list.live.is_disjoint(&awaited));
        peer.time_knowing() > EXCHANGE_TIME && since_verdicts > Some(SLACK)
    }

    /// Returns for how long it has surely known the cluster.
    pub(super) fn time_knowing(self) -> Millis {
        let joined_for = self
            .time_while(|it, sample| it.first_contact().is_some() || sample.services().is_some());
        let old_for = joined_for.saturating_sub(self.plan.wait_in_touch());
        old_for.min(self.time_while(|_, it| it.awaited.is_empty() && it.is_current()))
    }
}
