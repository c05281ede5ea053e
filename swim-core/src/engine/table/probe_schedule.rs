//! The probe schedule that members share, so that each one is probed once in every probe interval.
//!
//! With independent orders, a member can go unprobed for many periods. So all members sort
//! themselves into one ring by the hashes of their names, and number the *rounds* by the system
//! time. In a round, each member probes the one that is the same number of places ahead of it. That
//! shift grows by one with each round.
//!
//! The schedule only proposes targets, and nothing checks that others follow it. Where clocks or
//! views differ, the targets are as independent as random ones. Members of different releases
//! profit from each other only if they compute the same ring, shifts and phases.

use std::time::Duration;

use crate::engine::message::MemberIdx;
use crate::hash::mix;
use crate::time::{Time, micros};

/// The ring is split by the upper bits of the hashes, so that a change moves few entries.
const PARTS: usize = 32;
/// Minimum number of phases that a round is divided into. From one round to the next, the target
/// moves by one or two places. So a period is at most a sixteenth longer than the probe interval.
const MIN_PHASES: usize = 32;
/// The last `1 / MARGIN` of a round has no phase, so that a late timer fires in its own round.
const MARGIN: u64 = 16;

/// A member of the ring, with the upper half of the hash of its name.
type Entry = (u32, MemberIdx);

fn entry(member: MemberIdx, identity: u64) -> Entry {
    ((mix(identity) >> 32) as u32, member)
}

fn part_of((hash, _): Entry) -> usize {
    (hash >> (u32::BITS - PARTS.ilog2())) as usize
}

/// The ring of this node and the other live members, and the clock of the rounds.
#[derive(Debug, Clone)]
pub(crate) struct ProbeSchedule {
    /// Each part is sorted.
    parts: [Vec<Entry>; PARTS],
    len: usize,
    own: Entry,
    /// The place of this node in the ring.
    own_place: usize,
    /// The Unix time at [`Time::ZERO`], in microseconds.
    origin: u64,
    /// The length of a round in microseconds.
    interval: u64,
}

impl ProbeSchedule {
    /// `origin` is the Unix time at [`Time::ZERO`].
    pub(crate) fn new(me: MemberIdx, identity: u64, origin: Duration, interval: Duration) -> Self {
        let (own, interval) = (entry(me, identity), micros(interval).max(1));
        let parts = Default::default();
        let mut schedule =
            Self { parts, len: 0, own, own_place: 0, origin: micros(origin), interval };
        schedule.insert(me, identity);
        schedule
    }

    pub(crate) fn insert(&mut self, member: MemberIdx, identity: u64) {
        let entry = entry(member, identity);
        let part = &mut self.parts[part_of(entry)];
        let Err(at) = part.binary_search(&entry) else { return };
        part.insert(at, entry);
        self.len += 1;
        self.own_place += usize::from(entry < self.own);
    }

    pub(crate) fn remove(&mut self, member: MemberIdx, identity: u64) {
        let entry = entry(member, identity);
        let part = &mut self.parts[part_of(entry)];
        let Ok(at) = part.binary_search(&entry) else { return };
        part.remove(at);
        self.len -= 1;
        self.own_place -= usize::from(entry < self.own);
    }

    /// The member that this node is to probe in the present round.
    pub(crate) fn target(&self, now: Time) -> Option<MemberIdx> {
        self.member_at(self.place_of_target(self.unix_micros(now) / self.interval)?)
    }

    /// The other members, from the one after this node around to the one before it.
    pub(crate) fn successors(&self) -> impl Iterator<Item = MemberIdx> {
        (1..self.len).filter_map(|shift| self.member_at((self.own_place + shift) % self.len))
    }

    fn member_at(&self, mut place: usize) -> Option<MemberIdx> {
        for part in &self.parts {
            match part.get(place) {
                Some(&(_, member)) => return Some(member),
                None => place -= part.len(),
            }
        }
        None
    }

    /// The time until this node's probe of the next round.
    ///
    /// The place of the target decides the phase within the round. So each member is probed at
    /// equal intervals, although by different members, and a large cluster does not send in bursts.
    pub(crate) fn until_next_probe(&self, now: Time) -> Option<Duration> {
        let time = self.unix_micros(now);
        let place = self.place_of_target((time / self.interval).wrapping_add(1))?;
        let usable = self.interval - self.interval / MARGIN;
        let phase = usable.saturating_mul(place as u64) / self.len.max(MIN_PHASES) as u64;
        let rest_of_round = self.interval - time % self.interval;
        Some(Duration::from_micros(rest_of_round.saturating_add(phase)))
    }

    fn unix_micros(&self, now: Time) -> u64 {
        self.origin.wrapping_add(now.0)
    }

    /// The place in the ring that this node probes in a round; `None` in a single-node cluster.
    fn place_of_target(&self, round: u64) -> Option<usize> {
        let shift = 1 + round.checked_rem(self.len as u64 - 1)? as usize;
        Some((self.own_place + shift) % self.len)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    const INTERVAL: Duration = Duration::from_secs(1);

    /// The schedule of `me` among `members`.
    fn schedule(me: u32, members: u32, origin: Duration) -> ProbeSchedule {
        let mut schedule = ProbeSchedule::new(MemberIdx(me), me.into(), origin, INTERVAL);
        (0..members).for_each(|member| schedule.insert(MemberIdx(member), member.into()));
        schedule
    }

    /// The Unix times and the targets of the probes of `me`. Members start at different times.
    fn probes(me: u32, members: u32, count: u32) -> Vec<(Time, MemberIdx)> {
        let origin = Duration::from_secs(1_790_000_000) + Duration::from_micros(me.into());
        let (schedule, mut now) = (schedule(me, members, origin), Time::ZERO);
        let next = |_| {
            now += schedule.until_next_probe(now).unwrap();
            (now + origin, schedule.target(now).unwrap())
        };
        (0..count).map(next).collect()
    }

    #[test]
    fn each_member_is_probed_at_equal_intervals() {
        for members in [2, 3, 4, 33, 100] {
            let mut probed = BTreeMap::<_, BTreeSet<_>>::new();
            for (at, target) in (0..members).flat_map(|me| probes(me, members, 120)) {
                probed.entry(target).or_default().insert(at);
            }
            assert_eq!(probed.len(), members as usize);
            for times in probed.into_values().map(Vec::from_iter) {
                assert_eq!(times.len(), 120);
                assert!(times.windows(2).all(|pair| pair[1] - pair[0] == INTERVAL), "{members}");
            }
        }
    }

    #[test]
    fn node_probes_all_others_in_turn() {
        let targets: BTreeSet<_> = probes(7, 100, 99).iter().map(|(_, target)| target.0).collect();
        assert_eq!(targets, (0..100).filter(|&member| member != 7).collect());
    }

    #[test]
    fn periods_are_hardly_longer_than_the_interval() {
        for (members, me) in [2, 3, 4, 40].into_iter().flat_map(|n| (0..n).map(move |me| (n, me))) {
            let probes = probes(me, members, 100);
            assert!(probes.windows(2).all(|pair| pair[1].0 - pair[0].0 <= INTERVAL * 17 / 16));
        }
    }

    #[test]
    fn schedule_ignores_the_history_of_the_view() {
        let (fresh, mut changed) = (schedule(3, 50, INTERVAL), schedule(3, 200, INTERVAL));
        (50..200).for_each(|member| changed.remove(MemberIdx(member), member.into()));
        for now in (0..60).map(|second| Time::ZERO + INTERVAL * second) {
            assert_eq!(changed.target(now), fresh.target(now));
        }
    }

    #[test]
    fn single_node_has_no_target() {
        let schedule = schedule(0, 1, Duration::MAX);
        assert_eq!((schedule.target(Time(1)), schedule.until_next_probe(Time(1))), (None, None));
    }
}
