//! Picks a schedule in which hosts are away for minutes to days, while their cluster changes.
//!
//! Such a run is long, so its cluster is small, and most absences last only a few minutes.

use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use super::schedule::{
    Action, Arrival, Cluster, Comeback, Direction, Ending, Hosts, Schedule, Step, Work, duration,
};
use crate::network::{Effect, Protocols};
use crate::rng::SimRng;

/// Size limit of the cluster at its start, unless the search has only larger ones.
pub(super) const SMALL: u32 = 8;
/// Size limit of a cluster whose absence lasts for days.
const TINY: u32 = 4;
const HOUR: f64 = 3_600.0;
/// Keeps the random numbers apart from those of the seed's other schedule.
const SALT: u64 = 0xab5e_4ce5;

/// Returns the absence of a seed. The hosts that start late add to the `sizes`.
pub(super) fn schedule(seed: u64, sizes: &RangeInclusive<u32>, has_work: bool) -> Schedule {
    let mut rng = SimRng::new(SimRng::new(seed ^ SALT).fork());
    let members = (3 + rng.below(u64::from(SMALL) - 2) as u32).clamp(*sizes.start(), *sizes.end());
    let mut cluster = Cluster::new(seed, members);
    cluster.tolerate_pause = Duration::from_secs(rng.pick(&[2, 5, 5, 5, 5, 10, 20, 30]));
    cluster.is_encrypted = rng.chance(0.15);
    cluster.skew = Duration::from_millis(rng.pick(&[0, 0, 0, 300, 5_000, 3_600_000]));
    let count = if rng.chance(0.75) { 1 } else { 1 + rng.below((members / 2).into()) as usize };
    let mut away: Vec<_> =
        rng.choose(members as usize, members as usize).into_iter().map(MemberIdx).collect();
    let present = away.split_off(count);

    let schedule = Schedule { cluster, steps: Vec::new() };
    let mut plan = Plan { rng, schedule, away, present, time: 0.0..0.0 };
    plan.pick_time();
    if has_work && plan.rng.chance(0.5) {
        let at = plan.between(2.0, plan.time.start);
        plan.add(at, None, Action::Work(Work::Keys, 20), &plan.present.clone(), &[]);
    }
    match plan.rng.below(10) {
        0..6 => plan.add_departures(),
        6..9 => plan.add_full_cluster(),
        _ => plan.add_namesake(),
    }
    plan.schedule.steps.sort_by_key(|step| step.at);
    plan.schedule
}

struct Plan {
    rng: SimRng,
    schedule: Schedule,
    /// The hosts that are absent. They run in the end.
    away: Vec<MemberIdx>,
    /// The other hosts that run after the steps so far, in a random order.
    present: Vec<MemberIdx>,
    /// The absence, in seconds.
    time: Range<f64>,
}

impl Plan {
    fn between(&mut self, least: f64, most: f64) -> f64 {
        least + (most - least) * self.rng.unit()
    }

    fn pause(&self) -> f64 {
        self.schedule.cluster.tolerate_pause.as_secs_f64()
    }

    fn ending(&mut self) -> Ending {
        self.rng.pick(&[Ending::Leave, Ending::Leave, Ending::Crash, Ending::PowerOff])
    }

    fn add(
        &mut self,
        at: f64,
        lasts: Option<f64>,
        action: Action,
        hosts: &[MemberIdx],
        others: &[MemberIdx],
    ) {
        let [hosts, others] = [hosts, others].map(|it| it.iter().copied().collect::<Hosts>());
        let (at, lasts) = (Time::ZERO + duration(at), lasts.map(duration));
        self.schedule.steps.push(Step { at, lasts, action, hosts, others });
    }

    /// Adds a host that starts late.
    fn start(&mut self, at: f64, arrival: Arrival, others: &[MemberIdx]) -> MemberIdx {
        let host = MemberIdx(self.schedule.cluster.members);
        self.schedule.cluster.members += 1;
        self.add(at, None, Action::Start(arrival), &[host], others);
        host
    }

    fn stop_for_good(&mut self, at: f64, host: MemberIdx, ending: Ending) {
        self.add(at, None, Action::Stop(ending, Comeback::Stored), &[host], &[]);
        self.present.retain(|it| *it != host);
    }

    /// Tombstones are reaped after five minutes, and failed members expire after a day.
    fn pick_time(&mut self) {
        let start = self.between(12.0, 25.0);
        let lasts = match self.rng.below(200) {
            0..2 if self.schedule.members() <= TINY => self.between(23.0, 50.0) * HOUR,
            0..4 => self.between(0.3, 2.0) * HOUR,
            4..90 => self.between(310.0, 700.0),
            90..130 => self.between(100.0, 310.0),
            _ => self.between(30.0, 100.0),
        };
        self.time = start..start + 2.0 * self.pause() + lasts;
    }

    /// Cuts the absent hosts off, or lets them sleep.
    fn add_absence(&mut self) {
        let cut = |direction| Action::Network(Effect::Drop(Protocols::Both), direction);
        let actions = match self.rng.below(12) {
            0..4 => vec![cut(Direction::Across)],
            4 => vec![cut(self.rng.pick(&[Direction::Each, Direction::In, Direction::Out]))],
            5..7 => vec![Action::Pause],
            // A frozen virtual machine: no packet waits for it.
            7..9 => vec![Action::Pause, cut(Direction::Each)],
            _ => vec![Action::Suspend],
        };
        let (Range { start, end }, away) = (self.time.clone(), self.away.clone());
        for action in actions {
            self.add(start, Some(end - start), action, &away, &[]);
        }
    }

    /// Lets the others leave, fail, restart or be replaced during the absence.
    fn add_departures(&mut self) {
        self.add_absence();
        let mut at = self.time.start + self.between(-2.0, 10.0);
        for _ in 0..=self.rng.below(3) {
            at = match self.rng.below(10) {
                0..5 if self.present.len() > 1 => self.add_departure(at),
                0..7 => {
                    let comeback = self.rng.pick(&[Comeback::Stored, Comeback::Fresh]);
                    self.add_restarts(at, comeback)
                }
                7..9 => self.add_restarts(at, Comeback::Successor),
                _ => self.add_new_hosts(at),
            };
            let rest = (self.time.end - at).max(0.0);
            let longest = self.rng.pick(&[5.0, 5.0, rest]);
            at += self.between(0.0, longest);
        }
        if self.rng.chance(0.4) {
            let spread = self.rng.pick(&[0.01, 0.3, 3.0]);
            let at = self.time.end + self.between(-spread, spread);
            self.start(at, Arrival::Newcomer, &[self.away[0]]);
        }
    }

    /// Ends one member for good. Returns the time of the last step, as the next two methods do.
    fn add_departure(&mut self, mut at: f64) -> f64 {
        let (host, ending) = (self.present[0], self.ending());
        self.stop_for_good(at, host, ending);
        if ending != Ending::Leave && self.rng.chance(0.5) {
            at += self.between(0.5, self.pause() + 15.0);
            let action = Action::ForceLeave { prunes: self.rng.chance(0.3) };
            self.add(at, None, action, &[self.present[0]], &[host]);
        }
        at
    }

    /// Restarts some or all members, together or one by one.
    fn add_restarts(&mut self, mut at: f64, comeback: Comeback) -> f64 {
        let (ending, gap) = (self.ending(), self.rng.pick(&[0.0, 3.0, 3.0, 8.0]));
        let all = self.present.len();
        let count =
            if self.rng.chance(0.7) { all } else { 1 + self.rng.below(all as u64) as usize };
        for host in self.present.clone().into_iter().take(count) {
            let lasts = self.between(1.0, 2.5);
            self.add(at, Some(lasts), Action::Stop(ending, comeback), &[host], &[]);
            at += gap;
        }
        at + 3.0
    }

    /// Replaces all members by new hosts, whose addresses the absent ones do not know.
    fn add_new_hosts(&mut self, mut at: f64) -> f64 {
        for old in self.present.clone() {
            let mut seeds = self.present.clone();
            seeds.extend(self.away.first());
            let new = self.start(at, Arrival::Newcomer, &seeds);
            self.present.push(new);
            at += self.between(2.0, 5.0);
            self.stop_for_good(at, old, Ending::Leave);
        }
        at
    }

    /// Gives the places of the absent members to newcomers.
    fn add_full_cluster(&mut self) {
        self.schedule.cluster.max_members = Some(self.schedule.members());
        if self.rng.chance(0.35) {
            let comeback = self.rng.pick(&[Comeback::Stored, Comeback::Stored, Comeback::Fresh]);
            let (action, lasts) =
                (Action::Stop(self.ending(), comeback), self.time.end - self.time.start);
            self.add(self.time.start, Some(lasts), action, &self.away.clone(), &[]);
        } else {
            self.add_absence();
        }
        for _ in 0..self.away.len() {
            let at = self.time_of_takeover();
            let newcomer = self.start(at, Arrival::Newcomer, &self.present.clone());
            self.present.push(newcomer);
        }
        let holder = self.rng.pick(&self.present);
        self.add_rejection(holder);
    }

    /// Gives the name of an absent member to another host.
    fn add_namesake(&mut self) {
        self.add_absence();
        let at = self.time_of_takeover();
        let holder = self.start(at, Arrival::Namesake, &[self.away[0]]);
        self.add_rejection(holder);
        if self.away.len() > 1 && self.rng.chance(0.5) {
            self.start(at, Arrival::Namesake, &[self.away[1]]);
        }
        // A host that starts late would otherwise always have the higher address.
        if self.rng.chance(0.5) {
            self.swap_hosts(holder, self.away[0]);
        }
    }

    fn swap_hosts(&mut self, one: MemberIdx, other: MemberIdx) {
        for step in &mut self.schedule.steps {
            for hosts in [&mut step.hosts, &mut step.others] {
                if hosts.contains(&one) != hosts.contains(&other) {
                    *hosts = &*hosts ^ &Hosts::from([one, other]);
                }
            }
        }
    }

    /// Returns a time in the absence. Mostly the others have reported the absent members by then.
    fn time_of_takeover(&mut self) -> f64 {
        let reported = self.time.start + self.pause() + 5.0;
        match self.rng.below(10) {
            0 => self.between(self.time.start, reported),
            1..4 => self.between(reported, self.time.end),
            _ => self.between(reported, reported + 10.0),
        }
    }

    /// Adds the time after the return, in which `holder` has the place or the name.
    fn add_rejection(&mut self, holder: MemberIdx) {
        let victim = self.present[0];
        if self.rng.chance(0.5) {
            let at = self.time.end + self.between(0.1, 40.0);
            // A running member would refute its removal before any other one has seen it.
            self.add(at - 0.05, Some(0.7 * self.pause()), Action::Pause, &[victim], &[]);
            let action = Action::ForceLeave { prunes: false };
            self.add(at, None, action, &[self.away[0]], &[victim]);
        }
        let longest = self.rng.pick(&[30.0, 30.0, 400.0]);
        let at = self.time.end + 65.0 + self.between(0.0, longest);
        if self.rng.chance(0.6) {
            let ending = self.ending();
            self.stop_for_good(at, holder, ending);
        } else {
            // The run goes on until its last step.
            self.add(at, None, Action::Work(Work::Metadata, 10), &[victim], &[]);
        }
    }
}
