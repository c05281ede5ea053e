//! The violations that do not fail a search: the manual's exceptions, and faults that are not
//! repaired yet.
//!
//! An entry hides every fault that looks the same, so keep its condition narrow. Its example must
//! still show the violation, and `swim-sim search --known` fails as soon as the entry can go.

use swim_core::{MemberIdx, MemberState, Reason};

use super::history::{History, Listing};
use super::judge::paths::{GAP, Paths};
use super::judge::violation::{Kind, Violation};
use super::schedule::{Action, Ending, Step};
use crate::nodes::identity::member_named;

/// Size up to which all members are monitors, unless the schedule lowers it.
const ALL_MONITORS: u32 = 200;

/// A class of violations.
pub(super) struct Known {
    pub(super) name: &'static str,
    pub(super) example: &'static str,
    kind: Kind,
    applies: fn(&Case<'_>) -> bool,
}

pub(super) const KNOWN: &[Known] = &[
    Known {
        name: "coincidence: a proxy closes the watch",
        example: "members=3; 15s+2s proxy-restart 1",
        kind: Kind::ProxyLikeCrash,
        applies: |_| true,
    },
    Known {
        name: "coincidence: a firewall rejects during a crash",
        example: "members=5; 30s crash 1; 30s+4s reject=all 2",
        kind: Kind::FirewallLikeCrash,
        applies: |_| true,
    },
    Known {
        name: "coincidence: its verdict arrives late",
        example: "seed=1029504 members=5 tolerate=60s; 9.27s+29.04s proxy-restart 0-1; \
                  15.89s+57.4s reject=all 4 in",
        kind: Kind::FalseDeath,
        applies: |case| case.repeats_crash(),
    },
    Known {
        name: "coincidence: the observer's own proxy refuses all",
        example: "seed=3000376 members=19; 4.93s+2.59s proxy-restart 3-4",
        kind: Kind::FalseDeath,
        applies: |case| {
            let Violation { at, observer, .. } = case.violation;
            let mut proxies = case.steps().filter(|it| it.action == Action::ProxyRestart);
            case.reason() == Some(Reason::Crashed)
                && proxies.any(|it| it.is_active(*at) && it.hosts.contains(observer))
        },
    },
    Known {
        name: "in a large cluster, the monitors have worse paths",
        example: "seed=3000304 members=29 monitors=27; 17.72s+8.93s drop=all 27 each except=28",
        kind: Kind::FalseDeath,
        applies: |case| case.is_verdict_of_monitors(),
    },
    Known {
        name: "a further fault fills the queue of a slow member",
        example: "seed=1013767 members=3; 21.69s+26.31s slow=0.1s 2; 23.33s+9.14s pause 0-1",
        kind: Kind::FalseDeath,
        applies: |case| {
            let Violation { observer, subject, .. } = *case.violation;
            case.steps().count() > 1 && (case.is_slow(subject) || case.is_slow(observer))
        },
    },
    Known {
        name: "a slow member cannot keep up with a further fault",
        example: "seed=17496 members=5; 350.86s+8.12s power-off 0-3 successor; \
                  352.19s+361.96s slow=0.03s 0",
        kind: Kind::LateReport,
        applies: |case| case.is_slow(case.violation.observer),
    },
    Known {
        name: "with clocks apart, gossip misses a member",
        example: "seed=171 members=50 skew=3600s; 10s crash 2",
        kind: Kind::LateReport,
        applies: |case| !case.paths.schedule.cluster.skew.is_zero() && case.is_straggler(),
    },
    Known {
        name: "a member that has missed a leave brings the former one back",
        example: "seed=2600 members=3; 34.72s+338.02s pause 0; 71.52s leave 2",
        kind: Kind::DeadAfterLeave,
        applies: |case| case.is_revived_after_leave(),
    },
];

/// A violation with its circumstances.
pub(super) struct Case<'a> {
    pub(super) violation: &'a Violation,
    pub(super) paths: &'a Paths<'a>,
    pub(super) history: &'a History,
}

impl Case<'_> {
    /// Returns the name of the first entry that applies.
    pub(super) fn known_as(&self) -> Option<&'static str> {
        let fits = |it: &&Known| it.kind == self.violation.kind && (it.applies)(self);
        KNOWN.iter().find(fits).map(|known| known.name)
    }

    fn steps(&self) -> impl Iterator<Item = &Step> {
        self.paths.schedule.steps.iter()
    }

    /// Returns true if another member has reported the same crash before. That is judged itself.
    fn repeats_crash(&self) -> bool {
        let Violation { at, subject, .. } = *self.violation;
        let Some(running) = self.history.running(subject, at) else { return false };
        let listings = self.history.processes().flat_map(|process| &process.listings);
        let mut crashes =
            listings.filter(|it| it.reason == Some(Reason::Crashed) && self.is_death(it));
        self.reason() == Some(Reason::Crashed)
            && crashes.any(|it| it.at < at && running.incarnations.contains(&it.incarnation))
    }

    /// Returns true if not all members are monitors, and at least two are apart from the subject.
    /// The observer must have suspected it for its own whole pause.
    fn is_verdict_of_monitors(&self) -> bool {
        let (Violation { at, observer, subject, .. }, schedule) =
            (self.violation, self.paths.schedule);
        let is_apart = |host: &MemberIdx| {
            self.paths.last_outage(*host, *subject, *at).is_some_and(|it| at.since(it.end) < GAP)
        };
        let listings = self.history.hosts[observer.0 as usize].iter().flat_map(|it| &it.listings);
        let mut own = listings.filter(|it| member_named(&it.name) == *subject);
        let has_waited = own.rfind(|it| it.at < *at).is_some_and(|it| {
            it.state == Some(MemberState::Suspect)
                && at.since(it.at) >= schedule.cluster.tolerate_pause
        });
        schedule.members() > schedule.cluster.monitors.unwrap_or(ALL_MONITORS)
            && has_waited
            && schedule.cluster.hosts().filter(is_apart).count() >= 2
    }

    /// Returns true if a host needs 30 ms or more for a packet, or did so when the pause began.
    fn is_slow(&self, host: MemberIdx) -> bool {
        let (at, pause) = (self.violation.at, self.paths.schedule.cluster.tolerate_pause);
        self.steps().any(|step| {
            let is_recent = step.at < at
                && step.end().is_none_or(|end| at.since(end).as_secs() < pause.as_secs() + 5);
            matches!(step.action, Action::Slow(time) if time.as_millis() >= 30)
                && is_recent
                && step.hosts.contains(&host)
        })
    }

    fn is_death(&self, listing: &Listing) -> bool {
        listing.state == Some(MemberState::Dead)
            && member_named(&listing.name) == self.violation.subject
    }

    /// Returns the reason of the reported death. A death from the data directory has none.
    fn reason(&self) -> Option<Reason> {
        let processes = &self.history.hosts[self.violation.observer.0 as usize];
        let mut listings = processes.iter().flat_map(|process| &process.listings);
        listings.find(|it| it.at == self.violation.at && self.is_death(it))?.reason
    }

    /// Returns true if the observer has listed the subject as alive after its leave.
    fn is_revived_after_leave(&self) -> bool {
        let Violation { at, observer, subject, .. } = *self.violation;
        let ends = self.history.hosts[subject.0 as usize].iter().filter_map(|it| it.ended);
        let Some((_, Ending::Leave)) = ends.rev().find(|(end, _)| *end <= at) else { return false };
        let listings = self.history.hosts[observer.0 as usize].iter().flat_map(|it| &it.listings);
        let own = listings.filter(|it| it.at <= at && member_named(&it.name) == subject);
        let mut since_leave = own.rev().take_while(|it| it.state != Some(MemberState::Left));
        since_leave.any(|it| it.state == Some(MemberState::Alive))
    }

    /// Returns true if nine in ten other members had dropped the subject a second before the observer.
    fn is_straggler(&self) -> bool {
        let Violation { at, subject, .. } = *self.violation;
        let running = || self.history.processes().filter(|process| process.is_running(at));
        let sooner = running().filter(|process| {
            let is_earlier =
                |it: &&Listing| at.since(it.at).as_secs() >= 1 && member_named(&it.name) == subject;
            let entry = process.listings.iter().rfind(is_earlier);
            entry.is_some_and(|it| !it.state.is_some_and(MemberState::is_live))
        });
        10 * sooner.count() >= 9 * running().count().saturating_sub(1).max(1)
    }
}
