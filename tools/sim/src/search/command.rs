//! The command `swim-sim search`.

use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::sync::Mutex;

use clap::Parser;
use rayon::prelude::*;

use super::generator::Space;
use super::known;
use super::notation::parse_range;
use super::outcome::Outcome;
use super::schedule::{MAX_MEMBERS, Schedule};
use super::shrink::shrink;
use super::summary::Summary;
use crate::report::run_seeds;

/// Number of seeds after which a known failure counts as repaired. Any change to the protocol gives
/// its members other random numbers.
const EXAMPLE_SEEDS: usize = 300;

/// Runs whole members under random faults, and checks the promises of the manual.
///
/// A violation is shrunk, and printed with a line that replays it. The exit code is 1 unless
/// that very schedule is a known failure.
#[derive(Debug, Parser)]
#[command(bin_name = "swim-sim search")]
pub(crate) struct Args {
    /// Number of seeds. Each has a schedule, and every eighth also one with a long absence.
    #[arg(long, value_name = "K", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    seeds: u64,
    /// The first seed; each further one has the next number.
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = clap::value_parser!(u64).range(..=1 << 62))]
    first_seed: u64,
    /// Sizes of the clusters. Small ones are more frequent.
    #[arg(long, value_name = "N[-N]", default_value = "2-300", value_parser = |text: &str| parse_range(text, 2..=MAX_MEMBERS))]
    nodes: RangeInclusive<u32>,
    /// Leave out metadata, keys, events and requests.
    #[arg(long)]
    no_work: bool,
    /// Run only schedules with a long absence, one for each seed.
    #[arg(long)]
    absences: bool,
    /// Number of schedules to print for each kind of violation.
    #[arg(long, value_name = "K", default_value_t = 1)]
    show: u8,
    /// Print them as they were found.
    #[arg(long)]
    no_shrink: bool,
    /// Run this schedule alone, and print its timeline.
    #[arg(long, value_name = "LINE", exclusive = true)]
    replay: Option<Schedule>,
    /// List the schedules that are known to fail. Fails if one is gone.
    #[arg(long, exclusive = true)]
    known: bool,
    /// Show no progress.
    #[arg(long)]
    quiet: bool,
}

impl Args {
    /// Returns true if all schedules have passed.
    pub(crate) fn execute(mut self, out: &mut impl Write) -> io::Result<bool> {
        if self.known {
            return list_known(out);
        }
        let Some(schedule) = self.replay.take() else { return self.search(out) };
        let outcome = Outcome::of(schedule);
        write!(out, "{}", outcome.timelines())?;
        Ok(outcome.is_clean())
    }

    fn search(self, out: &mut impl Write) -> io::Result<bool> {
        let space = Space {
            members: self.nodes,
            has_work: !self.no_work,
            has_only_absences: self.absences,
        };
        let seeds: Vec<u64> = (self.first_seed..self.first_seed + self.seeds).collect();
        let summary = Mutex::new(Summary::default());
        run_seeds(&seeds, "search", self.quiet, |seed| {
            for outcome in space.schedules(seed).into_iter().map(Outcome::of) {
                summary.lock().expect("adding does not panic").add(&outcome);
            }
        });
        let mut summary = summary.into_inner().expect("adding does not panic");
        write!(out, "{}", summary.report().text())?;

        let known = Vec::from_iter(known::schedules());
        summary.findings.retain(|_, findings| {
            findings.retain(|finding| !known.contains(&finding.schedule));
            !findings.is_empty()
        });
        for (&kind, findings) in &mut summary.findings {
            // The cheapest ones shrink soonest.
            findings.sort_by_key(|finding| (finding.packets, finding.seed));
            let texts = findings.par_iter().take(self.show.into()).map(|finding| {
                let found = Outcome::of(finding.schedule.clone());
                let shown = if self.no_shrink { found } else { shrink(found, kind) };
                format!("\nSeed {}: {}", finding.seed, shown.describe(kind))
            });
            write!(out, "{}", texts.collect::<String>())?;
        }
        Ok(summary.findings.is_empty())
    }
}

/// Returns true if each known failure still happens.
fn list_known(out: &mut impl Write) -> io::Result<bool> {
    let mut has_all = true;
    for known in known::schedules() {
        let mut outcomes = known.with_next_seeds().take(EXAMPLE_SEEDS).map(Outcome::of);
        match outcomes.find(|outcome| !outcome.is_clean()) {
            Some(outcome) => writeln!(out, "{}", outcome.command())?,
            None => {
                has_all = false;
                writeln!(out, "no longer fails, so move it to regressions.txt: {known}")?;
            }
        }
    }
    Ok(has_all)
}
