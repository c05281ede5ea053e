//! Model checker for SWIM clusters: real engines with every order of messages, losses and timeouts.
//!
//! ```sh
//! cargo run --release -p swim-model                    # all scenarios
//! cargo run --release -p swim-model -- three --seconds 3600
//! ```
//!
//! A [`Scenario`] is a small cluster of [`SwimNode`](swim_sim::nodes::swim::SwimNode)s with the
//! shipped code, and the faults that may happen. The search uses stateright. A state consists of
//! the nodes, the packets in flight, and the remaining faults. In each state the checker may
//!
//! - let a node handle its next timeout, which advances the node's own clock. The clocks are
//!   independent, so any node may be as fast or as slow as possible, up to its horizon;
//! - deliver any message in flight, in any order and with any delay;
//! - lose a message, deliver it twice, or crash a node, as often as the scenario allows. The host of
//!   a crashed node is silent, or it closes and refuses connections;
//! - choose the random numbers of a node, which decide the member that it probes.
//!
//! The checker has no choice left when all clocks are at the horizon and no packet is in flight.
//! Then the cluster continues without losses and with equal clocks. In the end, every live member
//! must be alive in all views, every crashed one dead, and all views equal. [`convergence`] has
//! this run, and [`properties`] has what must hold in every state.
//!
//! In the output, `broken` must be 0, and `exhausted` shows whether the search was complete.
//! `never reached` marks a search that proves little.
//!
//! The checker also finds a flaw in the SWIM paper: after one lost refutation and a crash, two of
//! three members can disagree for ever. Reconnects and anti-entropy prevent that.
#![forbid(unsafe_code)]

mod cluster;
mod convergence;
mod hosts;
mod machine;
mod mistake;
mod model;
mod properties;
mod scenario;
mod silence;
#[cfg(test)]
mod tests;

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use comfy_table::Table;

use crate::model::Check;
use crate::scenario::Scenario;

/// Searches every order of messages, faults and timeouts in small clusters.
#[derive(Parser)]
struct Arguments {
    /// Scenarios by name; all if none is given.
    names: Vec<String>,
    /// Number of threads.
    #[arg(long, default_value_t = 1)]
    threads: usize,
    /// Seconds after which a search stops.
    #[arg(long, default_value_t = 600)]
    seconds: u64,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let mut table = Table::new();
    table.set_header(["scenario", "states", "reached", "depth", "seconds", "exhausted", "broken"]);
    let named = |scenario: &Scenario| {
        arguments.names.is_empty() || arguments.names.iter().any(|name| name == scenario.name)
    };
    let mut failed = false;
    for scenario in Scenario::all().into_iter().filter(named) {
        let name = scenario.name;
        let report =
            Check::new(scenario).run(arguments.threads, Duration::from_secs(arguments.seconds));
        for (property, actions) in &report.broken {
            println!("{name}: violated: {property}:\n  {}", actions.join("\n  "));
        }
        for property in &report.unseen {
            println!("{name}: never reached: {property}");
        }
        failed |= !report.broken.is_empty();
        table.add_row([
            name.to_owned(),
            report.states.to_string(),
            report.reached.to_string(),
            report.depth.to_string(),
            format!("{:.1}", report.took.as_secs_f64()),
            report.exhausted.to_string(),
            report.broken.len().to_string(),
        ]);
    }
    println!("{table}");
    ExitCode::from(u8::from(failed))
}
