//! `swim demo`: runs a cluster in one process and shows how it detects failures.

mod cluster;
mod keep;
mod pause;
mod runner;
mod screen;
#[cfg(feature = "catalog")]
mod service;
mod steps;

use tokio::runtime;

use crate::output;
use crate::output::failure::{Failure, cannot};
use runner::Runner;
use steps::StepResult;

/// The end of the output, unless the cluster keeps running.
const NEXT_COMMANDS: &str = "
Try next:
  swim demo --keep   keeps the agents running, and serves their web page
  swim agent         starts an agent of your own
  swim top           shows that agent's cluster, in a second terminal";

/// Run a cluster in which agents join, crash, restart, pause and leave.
#[derive(clap::Args)]
pub struct Args {
    /// Number of members, 3 to 50.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=50))]
    members: u8,
    /// Keep the cluster running afterwards, until Ctrl-C.
    #[arg(long)]
    keep: bool,
}

/// Runs all steps. Fails if a step does not have the expected effect.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(cannot("start"))?;
    let result = runtime.block_on(run_steps(args));
    runtime.shutdown_background();
    result
}

async fn run_steps(args: &Args) -> Result<(), Failure> {
    let mut runner = Runner::new()?;
    let count = usize::from(args.members);
    runner.print(&format!(
        "swim demo: {count} agents, each with a UDP and a TCP socket of its own on 127.0.0.1\n\
         Their timing profile is {}, which probes twice as often as the default.\n",
        cluster::PROFILE
    ))?;
    let results = [
        steps::start(&mut runner, count).await?,
        steps::crash(&mut runner).await?,
        steps::restart(&mut runner).await?,
        pause::stall(&mut runner).await?,
        steps::leave(&mut runner).await?,
        #[cfg(feature = "catalog")]
        service::fail(&mut runner).await?,
    ];
    runner.screen.print(&summary(&results, runner.wrong_suspicions()))?;
    if args.keep {
        keep::keep_running(&mut runner).await?;
    } else {
        runner.screen.print(NEXT_COMMANDS)?;
    }
    runner.cluster.leave().await;
    Ok(())
}

fn summary(results: &[StepResult], wrong_suspicions: usize) -> String {
    let mut rows = Vec::new();
    for StepResult { effect, duration, details } in results {
        rows.push([(*effect).to_owned(), runner::seconds(*duration), details.clone()]);
    }
    let table = output::table(["RESULT", "AFTER", ""], rows);
    let suspicions = match wrong_suspicions {
        0 => "No agent was suspected wrongly.".to_owned(),
        1 => "One agent was suspected wrongly for a while.".to_owned(),
        _ => format!("Agents were suspected wrongly {wrong_suspicions} times."),
    };
    format!("{table}\n\n{suspicions}")
}
