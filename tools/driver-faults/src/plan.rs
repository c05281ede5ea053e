//! Draws a cluster, its work and its faults from a seed.

use std::ops::{Range, RangeInclusive};

use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_cluster::Request;
use swim_cluster::kv::MAX_VALUE;

use crate::payload::MIN_LEN;

/// Milliseconds of virtual time.
pub(crate) type Millis = u64;
/// The number of a member. Its name is `n0`, `n1` and so on.
pub(crate) type Member = usize;

pub(crate) const SECOND: Millis = 1_000;
/// The time of work and faults. The cluster forms before it, and recovers after it.
pub(crate) const ACTIVE: Range<Millis> = 5 * SECOND..85 * SECOND;
pub(crate) const END: Millis = ACTIVE.end + 45 * SECOND;
/// Number of keys that a member writes. With the largest values, they exceed its limit.
const KEYS: u8 = 20;
/// Number of the largest values that fit into the keys of a member.
const LARGEST_KEYS: u8 = 15;
const MAX_SERVICES: usize = 4_096;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    Slow {
        bits_per_second: u64,
    },
    Delay(Millis),
    /// This share of the member's datagrams is lost, and as many of the rest are sent twice.
    Loss(f64),
    BlockedUdp,
    Freeze,
    Cut {
        peer: Member,
        is_one_way: bool,
    },
    Isolation,
    /// The member starts again when the fault ends. So does one that has left.
    Crash,
    Leave,
}

impl Kind {
    pub(crate) fn is_stop(self) -> bool {
        matches!(self, Self::Crash | Self::Leave)
    }

    /// Returns true if all that is sent still arrives.
    pub(crate) fn is_lossless(self) -> bool {
        matches!(self, Self::Slow { .. } | Self::Delay(_))
    }

    /// Returns true if not even streams get through.
    pub(crate) fn is_outage(self) -> bool {
        self.is_stop() || matches!(self, Self::Freeze | Self::Cut { .. } | Self::Isolation)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Fault {
    pub(crate) kind: Kind,
    pub(crate) member: Member,
    pub(crate) time: Range<Millis>,
}

impl Fault {
    pub(crate) fn touches(&self, member: Member) -> bool {
        self.member == member || matches!(self.kind, Kind::Cut { peer, .. } if peer == member)
    }

    /// Returns true if it leaves no direct path between these members.
    pub(crate) fn separates(&self, pair: [Member; 2]) -> bool {
        match self.kind {
            Kind::Cut { .. } => pair.iter().all(|member| self.touches(*member)),
            kind => kind.is_outage() && pair.contains(&self.member),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) to: Member,
    pub(crate) len: usize,
    pub(crate) answer_len: usize,
    /// The time that the handler takes.
    pub(crate) work: Millis,
}

#[derive(Debug, Clone)]
pub(crate) enum Action {
    /// Sets keys to values of these lengths, or removes them.
    Write(Vec<(u8, Option<usize>)>),
    Request(Call),
    /// Reports to the check of the member's instance of `web`.
    Report {
        is_healthy: bool,
    },
}

#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) members: usize,
    pub(crate) tolerate_pause: Millis,
    /// The delay of every link without a fault.
    pub(crate) delay: Millis,
    /// Number of services that `n0` has beside `web`.
    pub(crate) more_services: usize,
    pub(crate) faults: Vec<Fault>,
    /// Sorted by time. A member that is frozen or stopped skips its actions.
    pub(crate) actions: Vec<(Millis, Member, Action)>,
}

/// Draws a number so that each order of magnitude is as likely.
fn magnitude(rng: &mut Pcg64, range: RangeInclusive<usize>) -> usize {
    let high = (range.start() << rng.random_range(0..=(range.end() / range.start()).ilog2())) * 2;
    rng.random_range(high / 2..high).min(*range.end())
}

fn pick<T: Copy>(rng: &mut Pcg64, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

impl Plan {
    pub(crate) fn new(seed: u64) -> Self {
        let rng = &mut Pcg64::seed_from_u64(seed);
        let mut plan = Self {
            seed,
            members: pick(rng, &[2, 3, 3, 4, 5, 6, 8, 10]),
            tolerate_pause: pick(rng, &[5, 5, 10, 20]) * SECOND,
            delay: pick(rng, &[0, 1, 10]),
            more_services: if rng.random_bool(0.1) {
                magnitude(rng, 1..=MAX_SERVICES - 1)
            } else {
                0
            },
            faults: Vec::new(),
            actions: Vec::new(),
        };
        plan.draw_faults(rng);
        plan.draw_writes(rng);
        plan.draw_requests(rng);
        for _ in 0..plan.members {
            let report = Action::Report { is_healthy: rng.random_bool(0.5) };
            plan.actions.push((
                rng.random_range(ACTIVE),
                rng.random_range(0..plan.members),
                report,
            ));
        }
        plan.draw_work_under_faults(rng);
        plan.actions.sort_by_key(|(at, ..)| *at);
        plan
    }

    fn other(&self, rng: &mut Pcg64, member: Member) -> Member {
        (member + rng.random_range(1..self.members)) % self.members
    }

    /// Draws a time and a member for some work. Half of it falls into the first half of a fault.
    fn occasion(&self, rng: &mut Pcg64) -> (Millis, Member) {
        let (fault, anybody) = (
            &self.faults[rng.random_range(0..self.faults.len())],
            rng.random_range(0..self.members),
        );
        if rng.random_bool(0.5) {
            return (rng.random_range(ACTIVE), anybody);
        }
        let middle = fault.time.start.midpoint(fault.time.end.min(ACTIVE.end));
        let member = if fault.kind.is_outage() { anybody } else { fault.member };
        (rng.random_range(fault.time.start..=middle), member)
    }

    /// Faults hit only some members, so that others remain of which everything is expected.
    fn draw_faults(&mut self, rng: &mut Pcg64) {
        let first = rng.random_range(0..self.members);
        let victims = rng.random_range(1..=(self.members - 2).max(2));
        // An outage excuses what a milder fault breaks. So every fourth seed has only one kind.
        let only = (self.seed % 4 == 3).then_some((self.seed / 4 % 9) as u32);
        for _ in 0..rng.random_range(2..=7) {
            // Trouble often follows trouble, such as right after a restart.
            let former = self.faults.last().filter(|_| rng.random_bool(0.25));
            let offset = match former {
                Some(fault) => (fault.member + self.members - first) % self.members,
                None => rng.random_range(0..victims),
            };
            let kind = match only.unwrap_or(rng.random_range(0..9)) {
                0 => Kind::Slow { bits_per_second: magnitude(rng, 250_000..=4_000_000) as u64 },
                1 => Kind::Delay(rng.random_range(20..=100)),
                2 => Kind::Loss(pick(rng, &[0.05, 0.2, 0.5])),
                3 => Kind::BlockedUdp,
                4 => Kind::Freeze,
                5 => {
                    let peer = self.other(rng, (first + offset) % self.members);
                    Kind::Cut { peer, is_one_way: rng.random_bool(0.5) }
                }
                6 => Kind::Isolation,
                7 => Kind::Crash,
                _ => Kind::Leave,
            };
            let shortest = if kind.is_outage() { 1_000 } else { 30_000 };
            let length = magnitude(rng, shortest..=60_000) as Millis;
            let start = match former.filter(|fault| fault.time.end + length < ACTIVE.end) {
                Some(fault) => fault.time.end + magnitude(rng, 1..=200) as Millis,
                None => rng.random_range(ACTIVE.start..ACTIVE.end - length),
            };
            let is_for_good = kind.is_stop() && rng.random_bool(0.4);
            let time = start..if is_for_good { END + 1 } else { start + length };
            // One cause often hits several members.
            let count = if rng.random_bool(0.4) { victims } else { 1 };
            for index in 0..count {
                let member = (first + (offset + index) % victims) % self.members;
                self.faults.push(Fault { kind, member, time: time.clone() });
            }
        }
    }

    /// Members write at random times, and when they start or are about to leave.
    fn draw_writes(&mut self, rng: &mut Pcg64) {
        let longest = pick(rng, &[100, 4_000, MAX_VALUE, MAX_VALUE]);
        let mut bursts: Vec<_> = (0..self.members).map(|member| (SECOND, member)).collect();
        for fault in self.faults.iter().filter(|fault| fault.kind.is_stop()) {
            bursts.push((fault.time.end + 100, fault.member));
            bursts
                .extend((fault.kind == Kind::Leave).then(|| (fault.time.start - 1, fault.member)));
        }
        for _ in 0..rng.random_range(5..20) {
            bursts.push(self.occasion(rng));
        }
        for (at, member) in bursts {
            for earlier in 0..rng.random_range(1..=2) {
                let (is_bulk, first) = (rng.random_bool(0.2), rng.random_range(0..KEYS));
                let count = rng.random_range(1..=if is_bulk { KEYS } else { 3 });
                let changes = (first..first + count).map(|key| {
                    let len = if is_bulk { longest } else { magnitude(rng, MIN_LEN..=longest) };
                    (key % KEYS, rng.random_bool(0.8).then_some(len))
                });
                self.actions.push((at - 10 * earlier, member, Action::Write(changes.collect())));
            }
        }
    }

    /// Work at random times rarely meets a short fault, and rarely has its largest sizes then. So
    /// each fault gets a large write, and a client that asks all members while it lasts.
    fn draw_work_under_faults(&mut self, rng: &mut Pcg64) {
        for together in self.faults.chunk_by(|one, other| one.time == other.time) {
            let Fault { kind, member, ref time } = together[0];
            let is_spared = |member: &Member| !together.iter().any(|it| it.touches(*member));
            let spared: Vec<_> = (0..self.members).filter(is_spared).collect();
            let client = if spared.is_empty() { member } else { pick(rng, &spared) };

            let len = pick(rng, &[4_000, MAX_VALUE]);
            let changes = (0..rng.random_range(1..=LARGEST_KEYS)).map(|key| (key, Some(len)));
            let writer = if kind.is_outage() { client } else { member };
            self.actions.push((time.start, writer, Action::Write(changes.collect())));

            let end = time.end.min(time.start + 5 * SECOND).min(ACTIVE.end);
            for at in (time.start..end).step_by(500) {
                let [len, answer_len] = [(); 2].map(|()| magnitude(rng, 125..=8_000));
                for to in (0..self.members).filter(|to| *to != client) {
                    let request = Action::Request(Call { to, len, answer_len, work: 0 });
                    self.actions.push((at, client, request));
                }
            }
        }
    }

    /// A client asks one member or all others, several times in a row.
    fn draw_requests(&mut self, rng: &mut Pcg64) {
        let longest = pick(rng, &[1_000, 16_000, Request::MAX_PAYLOAD]);
        for _ in 0..rng.random_range(4..10) {
            let (start, from) = self.occasion(rng);
            let [len, answer_len] = [(); 2].map(|()| magnitude(rng, longest / 128..=longest));
            let targets: Vec<_> = match rng.random_bool(0.5) {
                true => (0..self.members).filter(|to| *to != from).collect(),
                false => vec![self.other(rng, from)],
            };
            let (pause, work) = (pick(rng, &[10, 100, 500]), pick(rng, &[0, 0, 50, 2_000]));
            let calls = (2 * Request::MAX_PAYLOAD / (len + answer_len)).min(60);
            let most = (calls / targets.len()).clamp(1, (10 * SECOND / pause) as usize);
            for round in 0..rng.random_range(1..=most) as Millis {
                for &to in &targets {
                    let request = Action::Request(Call { to, len, answer_len, work });
                    self.actions.push((start + round * pause, from, request));
                }
            }
        }
    }
}
