//! Shrinks a schedule to the fewest steps and members that still show its violation.
//!
//! Any change gives the members other random numbers, and a violation may depend on these. So a
//! smaller schedule gets further seeds once no change succeeds with the present one.

use std::ops::Range;
use std::time::Duration;

use swim_core::Time;
use swim_core::engine::MemberIdx;

use super::judge::violation::Kind;
use super::outcome::Outcome;
use super::schedule::{Cluster, Hosts, Schedule, duration};

/// Seeds that each smaller schedule gets, in the rounds of the search.
const ATTEMPTS: [usize; 3] = [1, 4, 16];
/// Simulated packets after which the search ends: a minute or two.
const BUDGET: u64 = 5_000_000;
/// Time without a step from which the search tries a shorter one.
const LONG_GAP: Duration = Duration::from_secs(120);

/// Returns the smallest outcome that was found with a violation of this kind.
pub(super) fn shrink(mut best: Outcome, kind: Kind) -> Outcome {
    let mut packets = 0;
    for attempts in ATTEMPTS {
        let mut candidates = smaller(&best.schedule);
        let (mut next, mut failures) = (0, 0);
        while failures < candidates.len() && packets < BUDGET {
            let candidate = &candidates[next % candidates.len()];
            let outcomes = candidate.with_next_seeds().take(attempts).map(Outcome::of);
            let mut outcomes = outcomes.inspect(|outcome| packets += outcome.record.packets);
            if let Some(outcome) = outcomes.find(|it| it.violations.contains_key(&kind)) {
                best = outcome;
                next %= candidates.len();
                candidates = smaller(&best.schedule);
                failures = 0;
            } else {
                next += 1;
                failures += 1;
            }
        }
    }
    best
}

/// Returns the schedules that are simpler in one respect.
fn smaller(schedule: &Schedule) -> Vec<Schedule> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Schedule)| {
        let mut changed = schedule.clone();
        change(&mut changed);
        changed.steps.retain(|step| !step.hosts.is_empty() && step.missing_option().is_none());
        if changed != *schedule && can_form(&changed) {
            all.push(changed);
        }
    };
    // These come first, because a run of days uses up the budget.
    for gap in long_gaps(schedule) {
        for share in [0.01, 0.5] {
            add(&|it| shorten(it, &gap, share));
        }
    }
    for step in (0..schedule.steps.len()).rev() {
        add(&|it| drop(it.steps.remove(step)));
    }
    let plain = Cluster::new(0, 0);
    add(&|it| it.cluster.is_encrypted = plain.is_encrypted);
    add(&|it| it.cluster.max_members = plain.max_members);
    add(&|it| it.cluster.zones = plain.zones);
    add(&|it| it.cluster.handler_time = plain.handler_time);
    add(&|it| it.cluster.monitors = plain.monitors);
    add(&|it| it.cluster.skew = plain.skew);
    add(&|it| it.cluster.tolerate_pause = plain.tolerate_pause);
    add(&|it| it.cluster.without_links.clear());
    for hosts in parts(schedule.members()) {
        add(&|it| remove_hosts(it, &hosts));
    }
    for (number, step) in schedule.steps.iter().enumerate() {
        add(&|it| it.steps[number].others.clear());
        for part in parts(step.hosts.len() as u32) {
            let kept = (0..).zip(&step.hosts).filter(|(place, _)| !part.contains(place));
            add(&|it| it.steps[number].hosts = kept.clone().map(|(_, host)| *host).collect());
        }
    }
    all
}

/// Returns true if the hosts that start together fit into one cluster. A race for the last place
/// would be another cause than the one that was found.
fn can_form(schedule: &Schedule) -> bool {
    let founders = schedule.cluster.hosts().filter(|&it| schedule.late_start(it).is_none()).count();
    let max = schedule.cluster.max_members.unwrap_or(u32::MAX);
    (2..=max).contains(&(founders as u32)) && !schedule.join_hosts().is_empty()
}

/// Returns the long times in which no step starts or ends.
fn long_gaps(schedule: &Schedule) -> Vec<Range<Time>> {
    let times = schedule.steps.iter().flat_map(|step| [Some(step.at), step.end()]).flatten();
    let mut times: Vec<_> = times.chain([Time::ZERO]).collect();
    times.sort_unstable();
    let gaps = times.windows(2).map(|pair| pair[0]..pair[1]);
    gaps.filter(|gap| gap.end - gap.start >= LONG_GAP).collect()
}

/// Keeps a share of a gap, and moves all later times.
fn shorten(schedule: &mut Schedule, gap: &Range<Time>, share: f64) {
    let removed = duration((gap.end - gap.start).as_secs_f64() * (1.0 - share));
    let moved =
        |at: Time| if at < gap.end { at } else { Time::ZERO + (at - (Time::ZERO + removed)) };
    for step in &mut schedule.steps {
        step.lasts = step.end().map(|end| moved(end) - moved(step.at));
        step.at = moved(step.at);
    }
}

/// Returns the halves of `0..len`, then the quarters, and so on down to single numbers.
fn parts(len: u32) -> impl Iterator<Item = Range<u32>> {
    let sizes = (1..).map(move |halvings| len >> halvings).take_while(|size| *size > 0);
    sizes.flat_map(move |size| (0..len / size).map(move |part| part * size..(part + 1) * size))
}

/// Removes hosts, and closes the gap in the numbers.
fn remove_hosts(schedule: &mut Schedule, removed: &Range<u32>) {
    let count = removed.end - removed.start;
    let renumber = |hosts: &mut Hosts| {
        let kept = hosts.iter().filter(|host| !removed.contains(&host.0));
        *hosts = kept
            .map(|it| if it.0 < removed.start { *it } else { MemberIdx(it.0 - count) })
            .collect();
    };
    // A full cluster stays full.
    let founders = removed.clone().filter(|&it| schedule.late_start(MemberIdx(it)).is_none());
    let places = founders.count() as u32;
    schedule.cluster.max_members =
        schedule.cluster.max_members.map(|max| max.saturating_sub(places).max(2));
    schedule.cluster.members -= count;
    renumber(&mut schedule.cluster.without_links);
    for step in &mut schedule.steps {
        renumber(&mut step.hosts);
        renumber(&mut step.others);
    }
}
