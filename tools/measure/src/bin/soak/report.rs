//! Prints the figures of a run by quarters, and decides whether it passes.

use swim_measure::format_figure;

use crate::arguments::Arguments;
use crate::fleet::CounterSums;
use crate::records::Tally;
use crate::sample::{Process, Sample};

/// State at the end of a run.
pub(crate) struct End {
    /// Resources before the first agent started, and after the last one stopped.
    pub(crate) before: Process,
    pub(crate) after: Process,
    /// Difference between views, if they did not become equal, and the seconds until they were.
    pub(crate) difference: Option<String>,
    pub(crate) equal_after: f64,
    pub(crate) lives: u32,
    pub(crate) tally: Tally,
    pub(crate) counted: CounterSums,
    pub(crate) panics: usize,
}

/// Maximum number of bytes that may remain of each life after the run, and in total: tables and
/// lists of this program and its runtime that never shrink.
const LEFT_OF_A_LIFE: f64 = 256.0;
const LEFT_OF_ALL: f64 = 512.0 * 1_024.0;

/// Maximum number of missing event deliveries, and of missing answers to queries, per thousand.
const MISSED: u64 = 1;
const UNANSWERED: u64 = 50;
/// Maximum rate of late wake-ups per agent and second. Above it the agents had too little processor
/// time, so their wrong reports and missed events do not count.
const TOO_LATE: f64 = 0.2;

/// Name, decimals and value of a figure.
///
/// Memory is that of the whole process. Most of it belongs to the agents that always run, so a
/// share for each running agent would rise and fall with the number of the others.
type Figure = (&'static str, usize, fn(&Sample) -> f64);

const FIGURES: [Figure; 14] = [
    ("heap but for replay, MiB", 2, |it| heap(it) - replay(it)),
    ("resident but for replay, MiB", 2, |it| resident(it) - replay(it)),
    ("tasks per agent", 2, |it| per_agent(it, it.process.tasks)),
    ("descriptors per agent", 2, |it| per_agent(it, it.process.files)),
    ("agents that run", 0, |it| it.agents as f64),
    ("heap, MiB", 2, heap),
    ("resident, MiB", 2, resident),
    ("replay protection, MiB", 2, replay),
    ("its sessions per agent", 0, |it| per_agent(it, it.sessions)),
    ("threads per agent", 2, |it| per_agent(it, it.process.threads)),
    ("live members per agent", 1, |it| per_agent(it, it.live_members)),
    ("dead and left members per agent", 1, |it| per_agent(it, it.dead_members)),
    ("queued messages per agent", 2, |it| per_agent(it, it.waiting)),
    ("disk per agent, KiB", 2, |it| per_agent(it, it.disk as usize) / 1_024.0),
];

const MIB: f64 = 1_024.0 * 1_024.0;

fn heap(sample: &Sample) -> f64 {
    sample.process.heap as f64 / MIB
}

fn resident(sample: &Sample) -> f64 {
    sample.process.resident as f64 / 1_024.0
}

fn replay(sample: &Sample) -> f64 {
    sample.replay as f64 / MIB
}

fn per_agent(sample: &Sample, total: usize) -> f64 {
    total as f64 / sample.agents.max(1) as f64
}

/// Number of figures at the start of the list that must not grow.
const BOUNDED: usize = 4;
/// Number of these that measure memory.
const OF_MEMORY: usize = 2;
/// Factor for the limit of the others. Most tasks and descriptors serve links for keys, whose number
/// varies by chance. One that remained of each life would add more than half in an hour.
const CHANCE: f64 = 2.5;

/// Prints the report and returns true if the run passes.
pub(crate) fn print(arguments: &Arguments, samples: &[Sample], end: &End) -> bool {
    let growths = quarters(arguments, samples);
    totals(samples, end);
    verdicts(arguments, &growths, end)
}

/// Prints the median of each figure in each quarter, which a leak moves and a burst of streams does
/// not. Returns the growth from the second to the last quarter in percent, for the figures that must
/// not grow.
fn quarters(arguments: &Arguments, samples: &[Sample]) -> Vec<(&'static str, f64)> {
    let quarter = |sample: &Sample| {
        ((sample.at.as_secs_f64() / arguments.seconds as f64 * 4.0) as usize).min(3)
    };
    println!("\n| median | 1st quarter | 2nd | 3rd | 4th | 4th to 2nd |");
    println!("|---|---|---|---|---|---|");
    let mut growths = Vec::new();
    for (name, decimals, figure) in FIGURES {
        let medians = [0, 1, 2, 3].map(|of| {
            let mut values: Vec<_> =
                samples.iter().filter(|it| quarter(it) == of).map(figure).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
        });
        let growth = (medians[3] / medians[1] - 1.0) * 100.0;
        let [one, two, three, four] = medians.map(|it| format_figure(Some(it), decimals));
        println!("| {name} | {one} | {two} | {three} | {four} | {growth:+.2} % |");
        growths.push((name, growth));
    }
    growths.truncate(BOUNDED);
    growths
}

fn totals(samples: &[Sample], end: &End) {
    let tally = &end.tally;
    println!("\n{} lives, {} measurements", end.lives, samples.len());
    let Tally { deaths, cut_deaths, false_deaths, suspicions, conflicts, .. } = tally;
    println!("deaths seen: {deaths}, of cut-off agents {cut_deaths}, false {false_deaths}");
    println!("suspicions of live agents: {suspicions}; conflicts: {conflicts}");
    let Tally { delivered, missed, twice, unread, asked, answered, .. } = tally;
    println!("events delivered: {delivered}, missed {missed}, twice {twice}, unread {unread}");
    println!("queries: {answered} of {asked} answered");
    let drops = |name: &str| {
        ["dropped", "withheld", "refused", "errors", "failed", "lost"]
            .iter()
            .any(|part| name.contains(part))
    };
    for (name, count) in end.counted.iter().filter(|(name, count)| drops(name) && **count > 0) {
        println!("{name}: {count}");
    }
    for name in ["datagrams_sent", "datagram_bytes_sent", "streams_opened", "late_wakeups"] {
        println!("{name}: {}", end.counted.get(name).copied().unwrap_or_default());
    }
    tally.errors.iter().for_each(|error| println!("- {error}"));
}

/// Checks that the run had enough lives, and that events and answers arrived in time.
fn delivery_checks(arguments: &Arguments, end: &End) -> Vec<(bool, String)> {
    let min = arguments.min_lives();
    let lives = (end.lives >= min, format!("{} lives, at least {min}", end.lives));
    let Tally { delivered, missed, asked, answered, false_deaths, .. } = end.tally;
    let (all, unanswered) = (delivered + missed, asked - answered);
    let in_time = [
        (false_deaths == 0, format!("{false_deaths} false deaths")),
        (
            delivered > 0 && missed * 1_000 <= MISSED * all,
            format!("{missed} of {all} deliveries of events missed, at most {MISSED} in 1,000"),
        ),
        (
            answered > 0 && unanswered * 1_000 <= UNANSWERED * asked,
            format!("{unanswered} of {asked} queries unanswered, at most {UNANSWERED} in 1,000"),
        ),
    ];
    let late = end.counted.get("late_wakeups").copied().unwrap_or_default();
    let rate = late as f64 / (arguments.agents as f64 * arguments.time().as_secs_f64());
    let unless_overloaded = |(holds, what): (bool, String)| match holds || rate <= TOO_LATE {
        true => (holds, what),
        false => (true, format!("{what}: not judged, agents woke up late {late} times")),
    };
    std::iter::once(lives).chain(in_time.map(unless_overloaded)).collect()
}

/// Prints each check with its result.
fn verdicts(arguments: &Arguments, growths: &[(&'static str, f64)], end: &End) -> bool {
    println!();
    let mut all = true;
    let mut check = |holds: bool, what: String| {
        println!("{} {what}", if holds { "ok  " } else { "FAIL" });
        all &= holds;
    };
    for (at, (name, growth)) in growths.iter().enumerate() {
        let max = if at < OF_MEMORY { arguments.growth } else { CHANCE * arguments.growth };
        // NaN fails the check, because it means that nothing was measured.
        check(*growth <= max, format!("{name}: grown by {growth:.2} %, at most {max} %"));
    }
    let End { before, after, tally, .. } = end;
    check(end.panics == 0, format!("{} panics", end.panics));
    check(
        tally.stopped_unasked == 0,
        format!("{} agents stopped by themselves", tally.stopped_unasked),
    );
    check(tally.twice == 0, format!("{} events received twice", tally.twice));
    for (holds, what) in delivery_checks(arguments, end) {
        check(holds, what);
    }
    match &end.difference {
        None => check(true, format!("views equal {:.1} s after the churn", end.equal_after)),
        Some(difference) => check(false, format!("views differ: {difference}")),
    }
    let tasks = (before.tasks, after.tasks);
    check(tasks.0 == tasks.1, format!("{} tasks before, {} after", tasks.0, tasks.1));
    let files = (before.files, after.files);
    check(files.1 <= files.0, format!("{} descriptors before, {} after", files.0, files.1));
    let left = after.heap as f64 - before.heap as f64;
    let max = LEFT_OF_ALL + LEFT_OF_A_LIFE * f64::from(end.lives);
    let (left_kib, most_kib) = (left / 1_024.0, max / 1_024.0);
    check(left <= max, format!("{left_kib:.0} KiB left of all lives, at most {most_kib:.0} KiB"));
    all
}
