//! Command line: runs a scenario with its options and writes the report.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Parser, ValueEnum};

use crate::contender::{NAMES, Profile};
use crate::report::{Report, Table};
use crate::scenarios::{self, Request, Settings, UsageError};
use crate::search;

/// Deterministic simulator of SWIM clusters: whole nodes, virtual time, no sockets.
///
/// Equal arguments give equal reports.
#[derive(Debug, Parser)]
#[command(name = "swim-sim", version, arg_required_else_help = true, after_help = after_help())]
struct Args {
    /// Scenario to run; `list` shows all scenarios.
    scenario: String,
    /// Cluster sizes, each measured on its own.
    #[arg(long, value_name = "N[,N..]", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=MAX_NODES))]
    nodes: Vec<u32>,
    /// Runs of each measurement.
    #[arg(long, visible_alias = "repeats", value_name = "K", value_parser = clap::value_parser!(u64).range(1..=MAX_SEEDS))]
    seeds: Option<u64>,
    /// Seed of the first run; each further run uses the next number.
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = clap::value_parser!(u64).range(..=MAX_SEEDS * MAX_SEEDS))]
    first_seed: u64,
    /// Contenders to measure besides swim.
    #[arg(long, value_name = "NAME[,NAME..]", value_delimiter = ',')]
    against: Vec<String>,
    /// Share of packets lost, from 0 to 0.99.
    #[arg(long, value_parser = share)]
    loss: Option<f64>,
    /// Length of the measurement in virtual time, such as 600s, 10m or 500ms.
    #[arg(long, value_parser = duration)]
    length: Option<Duration>,
    /// Configuration and network.
    #[arg(long)]
    profile: Option<Profile>,
    /// Skip Lifeguard's anomalies below 8 s, which cause hardly a false positive.
    #[arg(long)]
    only_long: bool,
    /// Run a smaller measurement for a rough answer within seconds.
    #[arg(long)]
    quick: bool,
    /// Output format.
    #[arg(long, default_value = "table")]
    format: Format,
    /// Show no progress.
    #[arg(long)]
    quiet: bool,
}

/// Maximum cluster size. It needs about 40 GB of memory.
const MAX_NODES: i64 = 20_000;
const MAX_SEEDS: u64 = 1_000_000;
const MAX_LENGTH: Duration = Duration::from_secs(7 * 24 * 3_600);

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Tables for a terminal.
    Table,
    /// Complete report as JSON.
    Json,
}

/// Reason why there is no report.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Usage(#[from] UsageError),
    #[error("cannot write to standard output: {0}")]
    Stdout(#[from] io::Error),
}

/// Runs the command and returns its exit code: 0 success, 1 failure, 2 invalid arguments.
pub fn run(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    let has_passed = if args.get(1).is_some_and(|first| first == "search") {
        search::command::Args::try_parse_from(&args[1..])
            .map(|it| Ok(it.execute(&mut io::stdout())?))
    } else {
        Args::try_parse_from(args).map(|it| it.execute().map(|()| true))
    };
    let has_passed = match has_passed {
        Ok(has_passed) => has_passed,
        Err(error) => return clap_exit(&error),
    };
    match has_passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(failure) => {
            eprintln!("error: {failure}");
            ExitCode::from(if matches!(failure, Failure::Usage(_)) { 2 } else { 1 })
        }
    }
}

impl Args {
    fn execute(self) -> Result<(), Failure> {
        if self.scenario == "list" {
            return Ok(self.publish(&list())?);
        }
        let scenario = scenarios::named(&self.scenario)
            .ok_or_else(|| UsageError::Scenario(self.scenario.clone()))?;
        let settings = Settings::new(scenario, self.request())?;
        Ok(self.publish(&(scenario.run)(&settings))?)
    }

    fn request(&self) -> Request {
        Request {
            nodes: self.nodes.clone(),
            seeds: self.seeds,
            first_seed: self.first_seed,
            against: self.against.clone(),
            loss: self.loss,
            length: self.length,
            profile: self.profile,
            only_long: self.only_long,
            quick: self.quick,
            quiet: self.quiet,
        }
    }

    /// Prints the report. A closed pipe is no error, because readers like `head` stop early.
    fn publish(&self, report: &Report) -> io::Result<()> {
        let text = match self.format {
            Format::Table => report.text(),
            Format::Json => report.json(),
        };
        match io::stdout().write_all(text.as_bytes()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            result => result,
        }
    }
}

/// Lists all scenarios with their defaults.
fn list() -> Report {
    let columns = [("scenario", ""), ("asks", ""), ("nodes", ""), ("seeds", ""), ("against", "")];
    let mut table = Table::new("Scenarios and their defaults", columns);
    for scenario in scenarios::ALL {
        let nodes: Vec<_> = scenario.defaults.nodes.iter().map(ToString::to_string).collect();
        table.row([
            scenario.name.into(),
            scenario.about.into(),
            nodes.join(" ").into(),
            scenario.defaults.seeds.to_string().into(),
            shortened_list(scenario.defaults.against).into(),
        ]);
    }
    table.note(format!("Contenders: {}, lifeguard-a<1 to 10>b<1 to 10>.", NAMES.join(", ")));
    Report::new("list", vec![table])
}

/// Lists the first three names, and the number of the others.
fn shortened_list(names: &[&str]) -> String {
    match names {
        [first, second, third, _, ..] => {
            format!("{first} {second} {third} and {} more", names.len() - 3)
        }
        _ => names.join(" "),
    }
}

fn after_help() -> String {
    let mut help = String::from("Scenarios:\n");
    for scenario in scenarios::ALL {
        // Writing to a string cannot fail.
        let _ = writeln!(help, "  {:<16} {}", scenario.name, scenario.about);
    }
    help += "\n`swim-sim search --help` describes the search for broken promises.\n";
    help + "\nExit codes: 0 success, 1 failure, 2 invalid arguments."
}

/// Parses a probability from 0 to 0.99.
fn share(text: &str) -> Result<f64, String> {
    let share: f64 = text.parse().map_err(|_| "not a number".to_owned())?;
    if (0.0..=0.99).contains(&share) { Ok(share) } else { Err("must be from 0 to 0.99".to_owned()) }
}

/// Parses a number with a unit.
fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit = match unit {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3_600.0,
        "d" => 86_400.0,
        _ => return Err("must be a number with one of the units ms, s, m, h, d".to_owned()),
    };
    let number: f64 = number.parse().map_err(|_| format!("{number:?} is not a number"))?;
    let length = Duration::try_from_secs_f64(number * unit).unwrap_or(Duration::MAX);
    if length.is_zero() || length > MAX_LENGTH {
        return Err("must be above 0 and at most 7 days".to_owned());
    }
    Ok(length)
}

/// Prints clap's output: help and version unchanged, an error in one line.
fn clap_exit(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            // If even the help cannot be printed, there is nothing left to do.
            let _ = error.print();
        }
        _ => eprintln!("{}", one_line(&error.to_string())),
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
}

/// Joins the paragraphs of a clap error in one line, without the usage.
fn one_line(rendered: &str) -> String {
    let parts = rendered.lines().map(str::trim).filter(|part| {
        !part.is_empty() && !part.starts_with("Usage:") && !part.starts_with("For more")
    });
    parts.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Args::command().debug_assert();
    }

    #[test]
    fn duration_is_a_number_with_a_unit() {
        for (text, millis) in
            [("600s", 600_000), ("1.5m", 90_000), ("500ms", 500), ("2h", 7_200_000)]
        {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "5", "s", "-1s", "0s", "1.2.3s", "8d", "1e9s", "∞s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn share_is_at_least_0_and_below_1() {
        assert_eq!(share("0.2"), Ok(0.2));
        for text in ["1", "-0.1", "NaN", "20%", ""] {
            assert!(share(text).is_err(), "{text}");
        }
    }

    #[test]
    fn error_is_printed_in_one_line() {
        let error = Args::try_parse_from(["swim-sim", "crash", "--nodes", "0"]).unwrap_err();
        let line = one_line(&error.to_string());
        assert!(line.contains("--nodes") && line.contains('0') && !line.contains('\n'), "{line}");
    }
}
