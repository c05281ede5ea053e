//! The choice of relays, by recent contacts: which members reach this node, and which relays reach
//! members that it does not. Random relays are right for a single failure. They fail when most
//! members are gone, or when only a few members bridge two groups.

use std::time::Duration;

use crate::config::MAX_RELAYS;
use crate::engine::context::Context;
use crate::engine::detection::Prober;
use crate::engine::message::MemberIdx;
use crate::engine::output::{Output, Profile};
use crate::engine::table::sample::Sample;
use crate::member::MemberState;
use crate::time::Time;

/// Number of members that are remembered as senders. An idle node receives two messages a period.
const SENDERS: usize = 16;
/// Number of relays that are asked again after they have reached a member.
const USEFUL_RELAYS: usize = 2;
/// Number of probe intervals for which a relay stays useful.
const RELAY_INTERVALS: u32 = 60;
/// Number of periods after a relay's ack in which this node depends on that relay.
const NEED_PERIODS: u32 = 2;
/// Number of acks that a bridge passes on within a probe interval. Packet loss causes far fewer.
const BRIDGE_ACKS: usize = 4;
/// Number of probe intervals after a silent relay in which many members may be gone.
const MASS_FAILURE_INTERVALS: u32 = 5;
/// Number of silent relays in that time after which a probe asks more relays.
const MANY_SILENT: usize = 4;

/// The latest evidence of working paths. Its size does not depend on the cluster.
#[derive(Debug, Default, Clone)]
pub(crate) struct Contacts {
    /// Senders of pings, acks and nacks, each once and the latest first.
    senders: [Option<MemberIdx>; SENDERS],
    /// Relays that passed on an ack to this node, the latest first.
    useful_relays: [Option<(MemberIdx, Time)>; USEFUL_RELAYS],
    /// When this node passed on acks as a relay, the latest first.
    relayed_at: [Option<Time>; BRIDGE_ACKS],
    /// When the latest relays were silent in failed probes, the latest first.
    silent_relays: [Option<Time>; MANY_SILENT],
}

fn is_within(at: Option<Time>, now: Time, limit: Duration) -> bool {
    at.is_some_and(|at| now.since(at) < limit)
}

impl Contacts {
    /// Records a message that a member has sent itself.
    #[inline]
    pub(crate) fn record_sender(&mut self, member: MemberIdx) {
        // The member moves to the front. A new one displaces the last.
        let replaced = self.senders.iter().position(|it| *it == Some(member));
        self.senders.copy_within(..replaced.unwrap_or(SENDERS - 1), 1);
        self.senders[0] = Some(member);
    }

    /// Records that a relay has reached a member that this node did not.
    pub(crate) fn record_useful_relay(&mut self, now: Time, relay: MemberIdx) {
        let is_same = |known: &Option<(MemberIdx, Time)>| known.is_some_and(|(it, _)| it == relay);
        let replaced = self.useful_relays.iter().position(is_same).unwrap_or(USEFUL_RELAYS - 1);
        self.useful_relays[..=replaced].rotate_right(1);
        self.useful_relays[0] = Some((relay, now));
    }

    /// Returns the relays that have recently reached a member that this node did not.
    pub(crate) fn useful_relays(
        &self,
        now: Time,
        interval: Duration,
    ) -> impl Iterator<Item = MemberIdx> {
        let relays = self.useful_relays.into_iter().flatten();
        let is_recent = move |&(_, at): &_| now.since(at) < interval * RELAY_INTERVALS;
        relays.filter(is_recent).map(|(relay, _)| relay)
    }

    /// Returns true if a relay has just reached a member that this node did not.
    pub(crate) fn needs_relay(&self, now: Time, period: Duration) -> bool {
        let mut relays = self.useful_relays.iter().flatten();
        relays.any(|&(_, at)| now.since(at) < period * NEED_PERIODS)
    }

    /// Returns the members that are better relays than random ones, the best first. While many
    /// members may have failed, these include the latest senders, which are known to run.
    pub(crate) fn preferred_relays(
        &self,
        now: Time,
        interval: Duration,
    ) -> impl Iterator<Item = MemberIdx> {
        let senders = if self.suggests_mass_failure(now, interval) { SENDERS } else { 0 };
        let senders = self.senders[..senders].iter().flatten();
        self.useful_relays(now, interval).chain(senders.copied())
    }

    /// Records that a relay sent neither ack nor nack. It is no longer preferred.
    pub(crate) fn record_silent_relay(&mut self, now: Time, relay: MemberIdx) {
        self.silent_relays.rotate_right(1);
        self.silent_relays[0] = Some(now);
        for sender in &mut self.senders {
            sender.take_if(|member| *member == relay);
        }
        for known in &mut self.useful_relays {
            known.take_if(|(member, _)| *member == relay);
        }
    }

    /// Returns true if a relay was recently silent in a failed probe: two members failed at once.
    pub(crate) fn suggests_mass_failure(&self, now: Time, interval: Duration) -> bool {
        is_within(self.silent_relays[0], now, interval * MASS_FAILURE_INTERVALS)
    }

    /// Returns true if a probe should ask more relays than usual: many were silent lately, and none
    /// is known to reach members that this node does not.
    pub(crate) fn lacks_relays(&self, now: Time, interval: Duration) -> bool {
        let oldest = self.silent_relays[MANY_SILENT - 1];
        let many_were_silent = is_within(oldest, now, interval * MASS_FAILURE_INTERVALS);
        many_were_silent && self.useful_relays(now, interval).next().is_none()
    }

    /// Records that this node has reached a member for another one.
    pub(crate) fn record_relayed_ack(&mut self, now: Time) {
        self.relayed_at.rotate_right(1);
        self.relayed_at[0] = Some(now);
    }

    /// Returns true if this node often reaches members that others do not: even the oldest of its
    /// last [`BRIDGE_ACKS`] relayed acks is within the `interval`.
    pub(crate) fn is_bridge(&self, now: Time, interval: Duration) -> bool {
        is_within(self.relayed_at[BRIDGE_ACKS - 1], now, interval)
    }

    /// The state as a model checker compares it, with ages in place of times.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> impl std::hash::Hash + use<> {
        let with_age = |(member, at)| (member, now.since(at));
        let relays = self.useful_relays.map(|relay| relay.map(with_age));
        let age = |at: Option<Time>| at.map(|at| now.since(at));
        (self.senders, relays, self.silent_relays.map(age))
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("recent senders", self.senders.iter().flatten().count(), SENDERS);
        visit("useful relays", self.useful_relays.iter().flatten().count(), USEFUL_RELAYS);
        visit("silent relays", self.silent_relays.iter().flatten().count(), MANY_SILENT);
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Returns true if a member that has not answered directly must be pinged through relays.
    pub(super) fn needs_relays(&self, now: Time, member: MemberIdx) -> bool {
        let is_confirmed_crash = self.detection.suspicions.has_confirmed_report(member);
        if !is_confirmed_crash {
            return true;
        }
        // Another member has reported the crash, and the host has refused this node too. The
        // reporter has asked relays already. They are asked again only if some of them have
        // recently reached members that this node did not.
        let interval = self.cx.config.probe_interval;
        self.detection.contacts.useful_relays(now, interval).next().is_some()
    }

    /// Picks Alive members as relays. Up to half of them, rounded up, are members whose paths have
    /// lately worked, and the others are random. Degraded ones are the last random choice.
    pub(super) fn pick_relays(&mut self, now: Time, target: MemberIdx, is_crash: bool) -> Sample {
        let verifies = self.cx.verifies_beyond_paper();
        let Context { table, rng, config, .. } = self.cx;
        let wanted = config.indirect_probes;
        let live = table.ring.members();
        let is_alive = |relay| {
            // A new process at a crashed target's address would connect to itself, to no avail.
            let is_successor = || is_crash && table.address(relay) == table.address(target);
            relay != target && table.state(relay) == Some(MemberState::Alive) && !is_successor()
        };
        let mut relays = Sample::new();
        for relay in self.detection.contacts.preferred_relays(now, config.probe_interval) {
            if !verifies || relays.len() == wanted.div_ceil(2) {
                break;
            }
            if relay != table.me && is_alive(relay) && !relays.contains(&relay) {
                relays.push(relay);
            }
        }
        // More relays are asked while many are silent. The same holds if the target seems to have
        // crashed, because no later probe corrects that verdict.
        let lacks_relays =
            verifies && self.detection.contacts.lacks_relays(now, config.probe_interval);
        let needs_more = wanted > 0 && (is_crash || lacks_relays);
        let wanted = if needs_more { MAX_RELAYS } else { wanted };
        // Relays are usually neighbours. If more are needed, the neighbours may have failed too.
        let candidates = if needs_more { live } else { table.nearest() };
        relays.fill(wanted, candidates, rng, |relay| is_alive(relay) && !table.is_degraded(relay));
        if relays.len() < wanted {
            relays.fill(wanted, live, rng, is_alive);
        }
        relays
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(1);

    fn preferred(contacts: &Contacts, second: u64) -> Vec<u32> {
        contacts.preferred_relays(Time(second * 1_000_000), INTERVAL).map(|it| it.0).collect()
    }

    #[test]
    fn latest_useful_relays_are_preferred_for_a_while() {
        let mut contacts = Contacts::default();
        for relay in [1, 2, 3, 3, 2] {
            contacts.record_useful_relay(Time::ZERO, MemberIdx(relay));
        }
        assert_eq!([59, 60].map(|second| preferred(&contacts, second)), [vec![2, 3], vec![]]);
    }

    #[test]
    fn senders_are_preferred_after_a_silent_relay() {
        let mut contacts = Contacts::default();
        (0..20).for_each(|sender| contacts.record_sender(MemberIdx(sender)));
        assert_eq!(preferred(&contacts, 0), []);
        contacts.record_silent_relay(Time::ZERO, MemberIdx(18));
        assert_eq!(preferred(&contacts, 4)[..3], [19, 17, 16]);
        assert_eq!(preferred(&contacts, 5), []);
    }
}
