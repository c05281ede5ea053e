//! Picks the schedules of a seed.
//!
//! Independent random faults would rarely meet. So a fault often starts near the start or the end
//! of an earlier one, hits the same hosts or the next ones, and lasts about as long as a timeout.
//! Each schedule also has only some kinds of faults, so that these occur often.

use std::ops::RangeInclusive;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use super::absence;
use super::schedule::{
    Action, Cluster, Comeback, Direction, Ending, Hosts, Proxy, Schedule, Step, Work, duration,
};
use crate::network::{Effect, Protocols};
use crate::rng::SimRng;

/// Earliest start of a step, in seconds. Large clusters are still joining then.
const FIRST_STEP: f64 = 2.0;
/// Seconds after which tombstones are reaped.
const REAPING: f64 = 300.0;
/// Timeouts of the product besides the tolerated pause, in seconds.
const TIMEOUTS: [f64; 6] = [1.0, 2.5, 5.0, 10.0, 20.0, 30.0];
/// One in this many seeds has a second schedule, with a long absence.
const ABSENCE_EVERY: u64 = 8;

/// The schedules that a search picks from.
#[derive(Debug, Clone)]
pub(super) struct Space {
    /// Sizes of clusters. Small ones are more frequent, because the cost grows with the square.
    pub(super) members: RangeInclusive<u32>,
    /// Whether half of the schedules have metadata, keys, events and requests.
    pub(super) has_work: bool,
    /// Whether each seed has a long absence, and no other schedule.
    pub(super) has_only_absences: bool,
}

#[derive(Debug, Clone, Copy)]
enum Family {
    Cut,
    Firewall,
    BadPath,
    Proxy,
    ClosedPort,
    Pause,
    Slow,
    Failure,
    Restart,
}

/// The families of faults, each with the chance that a schedule has it.
const FAMILIES: [(Family, f64); 9] = [
    (Family::Cut, 0.6),
    (Family::Firewall, 0.25),
    (Family::BadPath, 0.25),
    (Family::Proxy, 0.1),
    (Family::ClosedPort, 0.1),
    (Family::Pause, 0.5),
    (Family::Slow, 0.1),
    (Family::Failure, 0.4),
    (Family::Restart, 0.4),
];

impl Space {
    /// Returns the schedules of a seed.
    pub(super) fn schedules(&self, seed: u64) -> Vec<Schedule> {
        let absence = || absence::schedule(seed, &self.members, self.has_work);
        if self.has_only_absences {
            vec![absence()]
        } else if seed.is_multiple_of(ABSENCE_EVERY) && *self.members.start() <= absence::SMALL {
            vec![self.mixed_faults(seed), absence()]
        } else {
            vec![self.mixed_faults(seed)]
        }
    }

    fn mixed_faults(&self, seed: u64) -> Schedule {
        let mut rng = SimRng::new(seed);
        let members = self.size(&mut rng);
        let order = rng.choose(members as usize, members as usize);
        let rack_size = 2 + rng.below(u64::from(members / 4).max(1)) as usize;
        let racks = order.chunks(rack_size).map(hosts_of).collect();
        let schedule = Schedule { cluster: Cluster::new(seed, members), steps: Vec::new() };
        let mut generator = Generator { rng, racks, schedule };
        generator.pick_settings();
        match generator.rng.below(100) {
            0..15 => generator.add_single_fault(),
            15..20 => generator.add_loss_of_leader(),
            _ => generator.add_faults(),
        }
        if self.has_work && generator.rng.chance(0.5) {
            (0..=generator.rng.below(8)).for_each(|_| generator.add_work());
            let millis = generator.rng.pick(&[0, 0, 300, 4_000, 40_000]);
            generator.schedule.cluster.handler_time = Duration::from_millis(millis);
        }
        if generator.rng.chance(0.1) {
            generator.add_late_failure();
        }
        generator.add_bursts();
        if (8..100).contains(&members) && generator.rng.chance(0.3) {
            // The cluster then acts like one above the limit, at the limit, or at half of it.
            let limits = [members / 2, members * 3 / 4, members, members * 2];
            generator.schedule.cluster.monitors = Some(generator.rng.pick(&limits));
        }
        generator.schedule.steps.sort_by_key(|step| step.at);
        generator.schedule
    }

    /// Draws a size whose probability falls with the cube, from about a dozen members on.
    fn size(&self, rng: &mut SimRng) -> u32 {
        const KNEE: f64 = 12.0;
        let (least, most) = (*self.members.start(), *self.members.end());
        let [from, to] = [least, most + 1].map(|size| (f64::from(size) + KNEE).powi(2).recip());
        let size = (from + (to - from) * rng.unit()).sqrt().recip() - KNEE;
        (size as u32).clamp(least, most)
    }
}

fn hosts_of(numbers: &[u32]) -> Hosts {
    numbers.iter().copied().map(MemberIdx).collect()
}

struct Generator {
    rng: SimRng,
    racks: Vec<Hosts>,
    schedule: Schedule,
}

impl Generator {
    fn between(&mut self, least: f64, most: f64) -> f64 {
        least + (most - least) * self.rng.unit()
    }

    fn pause(&self) -> f64 {
        self.schedule.cluster.tolerate_pause.as_secs_f64()
    }

    fn pick_settings(&mut self) {
        let without_links = if self.rng.chance(0.2) { self.group() } else { Hosts::new() };
        let Self { rng, schedule: Schedule { cluster, .. }, .. } = self;
        let pauses = [2, 3, 5, 5, 5, 5, 5, 5, 5, 5, 10, 10, 20, 20, 30, 60, 120];
        cluster.tolerate_pause = Duration::from_secs(rng.pick(&pauses));
        cluster.zones = rng.pick(&[0, 0, 0, 0, 2, 3]);
        cluster.is_encrypted = rng.chance(0.15);
        cluster.without_links = without_links;
        cluster.skew = Duration::from_millis(rng.pick(&[0, 0, 0, 0, 0, 300, 5_000, 3_600_000]));
    }

    fn add_faults(&mut self) {
        let mut families = Vec::new();
        while families.is_empty() {
            let chosen = FAMILIES.iter().filter(|(_, chance)| self.rng.chance(*chance));
            families.extend(chosen.map(|(family, _)| *family));
        }
        let is_long = self.rng.chance(0.08);
        for _ in 0..=self.rng.below(7) {
            let family = self.rng.pick(&families);
            let mut step = self.fault(family);
            if is_long && self.rng.chance(0.3) {
                let reaping = duration(REAPING + self.between(-10.0, 40.0));
                match &mut step.lasts {
                    Some(lasts) if self.rng.chance(0.3) => *lasts += reaping,
                    _ => step.at += reaping,
                }
            }
            self.add_with_repetitions(step);
        }
    }

    /// Adds one fault to a calm cluster, for which the manual promises more.
    fn add_single_fault(&mut self) {
        let family = self.rng.pick(&[
            Family::Cut,
            Family::Pause,
            Family::BadPath,
            Family::Proxy,
            Family::ClosedPort,
        ]);
        let at = Time::ZERO + duration(self.between(12.0, 14.0));
        let mut step = Step { at, hosts: self.some_hosts(1), ..self.fault(family) };
        let pause = self.pause();
        match family {
            Family::ClosedPort => {
                step.hosts = self.victims(0.4);
                step.lasts = Some(duration(pause + self.between(30.0, 70.0)));
            }
            // The member sends to all just after the fault has begun.
            Family::BadPath | Family::Proxy => self.schedule.steps.push(Step {
                at: at + duration(0.1),
                lasts: None,
                action: Action::Work(Work::Request, 0),
                hosts: step.hosts.clone(),
                others: self.schedule.cluster.hosts().collect(),
            }),
            // The leader returns about when the others decide on its death.
            _ => {
                step.hosts.insert(MemberIdx(0));
                step.lasts = Some(duration(pause + self.between(0.5, 2.5)));
            }
        }
        step.others = &step.others - &step.hosts;
        self.schedule.steps.push(step);
    }

    /// Takes the leader from a calm cluster, often for longer than the others may need to replace it.
    fn add_loss_of_leader(&mut self) {
        let family = self.rng.pick(&[Family::Cut, Family::Pause, Family::Restart, Family::Restart]);
        let at = Time::ZERO + duration(self.between(20.0, 22.0));
        let mut step = Step { at, others: Hosts::new(), ..self.fault(family) };
        if self.rng.chance(0.6) {
            step.hosts.clear();
        }
        step.hosts.insert(MemberIdx(0));
        if self.rng.chance(0.6) {
            step.lasts = Some(duration(self.pause() + self.between(15.0, 50.0)));
        } else if matches!(family, Family::Restart) && self.rng.chance(0.5) {
            // The next process starts while the others check the crash.
            step.lasts = Some(duration(self.between(0.0, 0.5)));
        }
        self.schedule.steps.push(step);
    }

    /// Adds a failure long after all other steps. The cluster must detect it as a new one would.
    fn add_late_failure(&mut self) {
        let ends = self.schedule.steps.iter().map(|step| step.end().unwrap_or(step.at));
        let at = ends.max().unwrap_or_default() + duration(self.pause() + self.between(60.0, 70.0));
        let step = Step { at, hosts: self.victims(0.0), ..self.fault(Family::Failure) };
        self.add_with_repetitions(step);
    }

    fn add_with_repetitions(&mut self, mut step: Step) {
        self.schedule.steps.push(step.clone());
        if self.schedule.join_hosts().is_empty() {
            self.schedule.steps.pop();
        }
        while let Some(end) = step.end()
            && self.rng.chance(0.2)
        {
            let longest_gap = self.rng.pick(&[1.0, 5.0, 5.0, 40.0]);
            step.at = end + duration(self.between(0.0, longest_gap));
            self.schedule.steps.push(step.clone());
        }
    }

    fn fault(&mut self, family: Family) -> Step {
        use Direction::{Across, Each, In, Out};
        let rng = &mut self.rng;
        let direction = rng.pick(&[Across, Across, Across, Out, In, Each]);
        let ending = rng.pick(&[Ending::Crash, Ending::PowerOff, Ending::Leave]);
        let action = match family {
            Family::Cut => Action::Network(Effect::Drop(Protocols::Both), direction),
            Family::Firewall => {
                let one = rng.pick(&[Protocols::Udp, Protocols::Tcp]);
                let all = Effect::Reject(Protocols::Both);
                Action::Network(rng.pick(&[Effect::Drop(one), Effect::Reject(one), all]), direction)
            }
            Family::BadPath => {
                let loss = Effect::Loss(rng.pick(&[2, 5, 10, 20, 20, 50, 90]));
                let delay = Effect::Delay(Duration::from_millis(rng.pick(&[10, 40, 150, 800])));
                let rate = Effect::Rate(rng.pick(&[64, 512, 4_000]));
                Action::Network(rng.pick(&[loss, loss, delay, rate]), direction)
            }
            Family::Proxy => {
                let restart = rng.pick(&[Proxy::Mesh, Proxy::Port, Proxy::Transparent]);
                if rng.chance(0.3) { Action::Sidecar } else { Action::ProxyRestart(restart) }
            }
            Family::ClosedPort => {
                let effects = [Effect::Drop(Protocols::Port), Effect::Reject(Protocols::Port)];
                Action::Network(rng.pick(&effects), In)
            }
            Family::Pause => Action::Pause,
            Family::Slow => Action::Slow(Duration::from_millis(rng.pick(&[1, 5, 30, 100]))),
            Family::Failure => Action::Stop(ending, Comeback::Stored),
            Family::Restart => {
                use Comeback::{Fresh, Stored, Successor};
                Action::Stop(ending, rng.pick(&[Stored, Stored, Fresh, Successor]))
            }
        };
        // A cluster must work with these for good.
        let is_bearable =
            matches!(action, Action::Sidecar | Action::Network(Effect::Drop(Protocols::Udp), _));
        let is_final = matches!(family, Family::Failure) || is_bearable && rng.chance(0.5);
        let is_network = matches!(action, Action::Network(..));
        let hosts = self.victims(if is_network { 0.7 } else { 0.2 });
        let mut others = Hosts::new();
        if is_network && self.rng.chance(0.2) {
            let bridges = self.rng.pick(&[1, 1, 2, 6]);
            others = &self.some_hosts(bridges) - &hosts;
        }
        let lasts = if is_final { None } else { Some(self.length()) };
        Step { at: self.start(), lasts, action, hosts, others }
    }

    fn add_work(&mut self) {
        // A query is an event too.
        let event =
            if self.schedule.steps.len().is_multiple_of(2) { Work::Event } else { Work::Query };
        let work = self.rng.pick(&[Work::Metadata, Work::Keys, Work::Keys, event, Work::Request]);
        let bytes = match work {
            Work::Metadata => self.rng.pick(&[0, 10, 400]),
            _ => {
                let about_a_datagram = 1_000 + self.rng.below(300) as u32;
                self.rng.pick(&[0, 20, 20, about_a_datagram, 3_000, 40_000])
            }
        };
        // More would only take time, because all members receive the work of each host.
        let few = |hosts: Hosts| hosts.into_iter().take(8).collect();
        let hosts = few(self.victims(0.2));
        let others = if work == Work::Request { few(self.victims(0.3)) } else { Hosts::new() };
        let action = Action::Work(work, bytes);
        let step = Step { at: self.start(), lasts: None, action, hosts, others };
        self.schedule.steps.push(step);
    }

    /// Repeats each small event in a quick row, so that batches of the tree wait for each other.
    fn add_bursts(&mut self) {
        let is_small = |step: &&Step| matches!(step.action, Action::Work(Work::Event, ..=20));
        let events = Vec::from_iter(self.schedule.steps.iter().filter(is_small).cloned());
        for event in events {
            let repeat =
                |millis| Step { at: event.at + Duration::from_millis(millis), ..event.clone() };
            self.schedule.steps.extend([10, 20, 100, 500].map(repeat));
        }
    }

    fn earlier_step(&mut self, chance: f64) -> Option<Step> {
        let steps = &self.schedule.steps;
        (!steps.is_empty() && self.rng.chance(chance)).then(|| self.rng.pick(steps))
    }

    fn start(&mut self) -> Time {
        let pause = self.pause();
        let seconds = match self.earlier_step(0.75) {
            Some(step) => {
                let lasts = step.lasts.map_or(pause, |it| it.as_secs_f64());
                let within = self.between(0.0, lasts);
                let spread = self.rng.pick(&[0.05, 1.0, 3.0]);
                let offset = self.rng.pick(&[0.0, within, lasts, lasts, pause]);
                step.at.since(Time::ZERO).as_secs_f64() + offset + self.between(-spread, spread)
            }
            None => self.between(FIRST_STEP, 20.0 + pause),
        };
        Time::ZERO + duration(seconds.max(FIRST_STEP))
    }

    fn length(&mut self) -> Duration {
        let pause = self.pause();
        duration(match self.rng.below(10) {
            0..4 => pause * self.between(0.7, 0.99),
            4..6 => self.rng.pick(&TIMEOUTS) * self.between(0.85, 1.02),
            6..8 => self.between(0.0, 4.0),
            8 => pause + self.between(0.0, 3.0),
            _ => pause + self.between(3.0, 25.0),
        })
    }

    fn victims(&mut self, chance_of_group: f64) -> Hosts {
        let earlier = self.earlier_step(0.4).map(|step| step.hosts);
        match (earlier, self.rng.chance(chance_of_group)) {
            (Some(hosts), true) => hosts,
            (Some(hosts), false) => {
                let members = self.schedule.members();
                let host = self.rng.pick(&Vec::from_iter(hosts)).0;
                Hosts::from([MemberIdx((host + self.rng.pick(&[0, 0, 1, members - 1])) % members)])
            }
            (None, true) => self.group(),
            (None, false) => self.some_hosts(1),
        }
    }

    /// Returns a rack, a zone, hosts with adjacent names, or any share of the cluster.
    fn group(&mut self) -> Hosts {
        let Cluster { members, zones, .. } = self.schedule.cluster;
        let any = self.rng.below(members.into()) as u32;
        match self.rng.below(6) {
            0 if zones > 0 => {
                (any % zones..members).step_by(zones as usize).map(MemberIdx).collect()
            }
            1 => (any..members).take(self.racks[0].len()).map(MemberIdx).collect(),
            2 => self.some_hosts(1 + any),
            _ => self.rng.pick(&self.racks),
        }
    }

    fn some_hosts(&mut self, count: u32) -> Hosts {
        hosts_of(&self.rng.choose(count as usize, self.schedule.cluster.members as usize))
    }
}
