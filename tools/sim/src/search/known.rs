//! The violations that do not fail a search: the manual's exceptions, and faults that are not
//! repaired yet.
//!
//! An entry hides every fault that looks the same, so keep its condition narrow. Its example must
//! still show the violation, and `swim-sim search --known` fails as soon as the entry can go.

use std::ops::Range;
use std::time::Duration;

use swim_core::{MemberState, Reason, Time};

use super::history::{History, Listing};
use super::judge::accuracy::closes_before;
use super::judge::paths::Paths;
use super::judge::violation::{Kind, Violation};
use super::schedule::{Action, Step};
use crate::network::Effect;
use crate::nodes::identity::member_named;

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
        name: "pings fill the queue of a slow member",
        example: "seed=3376 members=5; 14.46s+26.8s slow=0.1s 4",
        kind: Kind::FalseDeath,
        applies: |case| {
            let Violation { at, observer, subject, .. } = *case.violation;
            let is_slow =
                |it: &&Step| matches!(it.action, Action::Slow(time) if time.as_millis() >= 30);
            let mut slow = case.steps().filter(is_slow);
            let is_recent =
                |it: &Step| it.at < at && it.end().is_none_or(|end| at < end + AFTERMATH);
            slow.any(|it| is_recent(it) && !it.hosts.is_disjoint(&[observer, subject].into()))
        },
    },
    Known {
        name: "another member's verdict ends the tolerated pause",
        example: "seed=883 members=6; 9.8s+4.5s drop=all 0 in except=1; 11.96s+6.6s drop=all 0",
        kind: Kind::FalseDeath,
        applies: |case| case.is_accepted_verdict() && case.present_outage().is_some(),
    },
    Known {
        name: "another member's verdict kills a member in reach",
        example: "members=30; 10s+15s drop=all 5,9,17,27 out",
        kind: Kind::FalseDeath,
        applies: |case| case.is_accepted_verdict(),
    },
    Known {
        name: "a suspicion outlasts the gap between two outages",
        example: "seed=2018 members=3; 15.16s+2.38s drop=all 2 out; 19.57s+27.3s drop=all 2 out",
        kind: Kind::FalseDeath,
        applies: |case| {
            case.reason() == Some(Reason::SuspicionExpired) && case.had_earlier_outage()
        },
    },
    Known {
        name: "a firewall looks like a crash seconds after a real one",
        example: "seed=1469 members=4; 9.53s+2.03s crash 0; 15.21s+3.04s reject=all 3",
        kind: Kind::FalseDeath,
        applies: |case| case.reason() == Some(Reason::Crashed) && case.refusals_follow_crash(),
    },
    Known {
        name: "the end of another fault starts the pause again",
        example: "members=6 tolerate=60s; 10s power-off 4; 55s+4s drop=all 0-1",
        kind: Kind::LateReport,
        applies: |case| {
            let pause = case.paths.schedule.cluster.tolerate_pause;
            let mut ends =
                case.steps().filter_map(Step::end).filter(|end| *end < case.violation.at);
            // A short pause can start again within the time for a report.
            pause > AFTERMATH
                && ends.any(|end| case.violation.at.since(end).abs_diff(pause) < AFTERMATH)
        },
    },
    Known {
        name: "with clocks apart, gossip misses a member",
        example: "seed=51 members=50 skew=3600s; 10s crash 2",
        kind: Kind::LateReport,
        applies: |case| !case.paths.schedule.cluster.skew.is_zero() && case.is_straggler(),
    },
    Known {
        name: "a restart stores a member that left as dead",
        example: "members=3; 5s leave 2; 310s+1s leave 1; 340s+1s leave 1",
        kind: Kind::DeadAfterLeave,
        applies: |case| case.reason().is_none(),
    },
    Known {
        name: "keys do not pass a sidecar by stream",
        example: "members=2; 2s sidecar 0-1; 5s keys=3000 0",
        kind: Kind::KeysDiffer,
        applies: |case| {
            let Violation { at, observer, subject, .. } = case.violation;
            let mut sidecars =
                case.steps().filter(|it| it.action == Action::Sidecar && it.is_active(*at));
            sidecars.any(|it| it.hosts.contains(observer) || it.hosts.contains(subject))
        },
    },
    Known {
        name: "a request without links does not name its receiver",
        example: "members=2 no-links=0-1; 7.14s+3.74s power-off 1 successor; 8.06s request=20 0 to=1",
        kind: Kind::WrongReceiver,
        applies: |case| {
            let without_links = &case.paths.schedule.cluster.without_links;
            [case.violation.observer, case.violation.subject]
                .iter()
                .any(|it| without_links.contains(it))
        },
    },
];

/// Time for which a fault can have effects after its end.
const AFTERMATH: Duration = Duration::from_secs(10);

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

    /// Returns true if the death comes from another member. A refusal makes it a crash on the way.
    fn is_accepted_verdict(&self) -> bool {
        let at = self.violation.at;
        let mut listings = self.history.processes().flat_map(|process| &process.listings);
        match self.reason() {
            Some(Reason::Crashed) => {
                listings.any(|it| it.at < at && at < it.at + AFTERMATH && self.is_death(it))
            }
            reason => matches!(reason, Some(Reason::Rumor | Reason::AntiEntropy)),
        }
    }

    fn last_outage(&self, until: Time) -> Option<Range<Time>> {
        self.paths.last_outage(self.violation.observer, self.violation.subject, until)
    }

    fn present_outage(&self) -> Option<Range<Time>> {
        self.last_outage(self.violation.at).filter(|outage| outage.end == self.violation.at)
    }

    fn had_earlier_outage(&self) -> bool {
        let Some(Range { start, .. }) = self.last_outage(self.violation.at) else { return false };
        let earlier = self.last_outage(Time(start.0.saturating_sub(1)));
        earlier.is_some_and(|outage| start.since(outage.end) < AFTERMATH)
    }

    fn refusals_follow_crash(&self) -> bool {
        let Violation { at, subject, .. } = *self.violation;
        let refuses = |it: &&Step| {
            matches!(it.action, Action::Network(Effect::Reject(_), _) | Action::ProxyRestart)
        };
        closes_before(self.paths, self.history, subject).any(|close| {
            let aftermath = close..at.min(close + AFTERMATH);
            at < close + 2 * AFTERMATH
                && self.steps().filter(refuses).any(|it| aftermath.contains(&it.at))
        })
    }

    /// Returns true if nine in ten members had dropped the subject a second before the observer.
    fn is_straggler(&self) -> bool {
        let Violation { at, subject, .. } = *self.violation;
        let running = || self.history.processes().filter(|process| process.is_running(at));
        let sooner = running().filter(|process| {
            let is_earlier =
                |it: &&Listing| at.since(it.at).as_secs() >= 1 && member_named(&it.name) == subject;
            let entry = process.listings.iter().rfind(is_earlier);
            entry.is_some_and(|it| !it.state.is_some_and(MemberState::is_live))
        });
        10 * sooner.count() >= 9 * running().count()
    }
}
