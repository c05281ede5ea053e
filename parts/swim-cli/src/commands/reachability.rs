//! `swim reachability`: lists the members that receive and answer a ping query.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use swim_admin::routes::query::{QueryLine, QueryRequest};
use swim_admin::time::millis;
use swim_util::duration;

use crate::client::{Client, Format};
use crate::commands::query;
use crate::output;
use crate::output::failure::Failure;

/// Ask all live members for an acknowledgement, and list those that do not answer directly.
#[derive(clap::Args)]
pub struct Args {
    /// Time for answers, such as 500ms, 5s or 2m.
    #[arg(long, default_value = "5s", value_name = "TIME", value_parser = duration::parse_timeout)]
    timeout: Duration,
    #[command(flatten)]
    client: Client,
}

/// The output of `--format json`.
#[derive(Default, Serialize)]
struct ReachabilityReport {
    expected: usize,
    acks: usize,
    /// Members whose answer has come through another member.
    relayed: BTreeSet<String>,
    /// Members that died or left after the query was sent, with their state.
    gone: BTreeMap<String, String>,
    missing: BTreeSet<String>,
    after_ms: u64,
    causes: &'static [&'static str],
}

/// Possible causes of a missing answer.
const CAUSES: &[&str] = &[
    "it has just crashed or left: `swim members` shows it suspect, dead or left soon",
    "it receives nothing: its gossip port must be open for UDP and TCP from all members",
    "its answer went to a wrong address: check --advertise of both agents",
    "it is overloaded or paused: check local_health and late_wakeups in `swim info` there",
    "the network loses many packets: try again with a longer --timeout",
];

/// Sends the query. Fails if a member does not answer.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let request = QueryRequest {
        name: swim_cluster::Query::PING.to_owned(),
        timeout_ms: Some(millis(args.timeout)),
        ..QueryRequest::default()
    };
    let mut report = ReachabilityReport::default();
    query::send(&args.client, &request, |line, _| {
        match line {
            QueryLine::Query { expected, .. } => report.expected = expected.len(),
            QueryLine::Done { acks, relayed, gone, missing, after_ms, .. } => {
                report.acks = *acks;
                report.relayed.clone_from(relayed);
                report.gone.clone_from(gone);
                report.missing.clone_from(missing);
                report.after_ms = *after_ms;
                report.causes = if missing.is_empty() { &[] } else { CAUSES };
            }
            _ => {}
        }
        Ok(())
    })?;
    print(&report, args.client.format)?;
    if report.missing.is_empty() {
        return Ok(());
    }
    Err(Failure::Failed(format!("no answer from {}", output::names(&report.missing))))
}

fn print(report: &ReachabilityReport, format: Format) -> Result<(), Failure> {
    if format == Format::Json {
        return output::print_json(report);
    }
    let ReachabilityReport { expected, acks, after_ms, causes, relayed, gone, missing } = report;
    let mut text = format!("{acks} of {expected} live members answered within {after_ms} ms");
    for name in relayed {
        let name = output::printable(name);
        text.push_str(&format!("\n{name} answered through a relay, not directly"));
    }
    for (name, state) in gone {
        let name = output::printable(name);
        text.push_str(&format!("\n{name} is {} now", output::printable(state)));
    }
    for name in missing {
        text.push_str(&format!("\nno answer from {}", output::printable(name)));
    }
    if !causes.is_empty() {
        text.push_str("\npossible causes:");
    }
    for cause in *causes {
        text.push_str(&format!("\n- {cause}"));
    }
    output::print(&text)
}
