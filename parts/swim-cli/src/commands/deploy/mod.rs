//! `swim deploy`: updates a service on its hosts, one batch after another.
//!
//! [`run`] picks the batches, and [`steps`] follows their hosts. Both note each result in the
//! [`progress`], from which [`summary`] says how to go on, however the run ends.

mod orders;
mod other_runs;
mod progress;
mod run;
mod steps;
mod summary;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use swim_catalog::internal::deploy::{DeployAction, DeployOrder, check_version};
use swim_cluster::internal::lock;
use swim_util::duration;

use self::progress::{Progress, State};
use crate::client::Client;
use crate::commands::rollout::order::Size;
use crate::commands::rollout::signal::until_signal;
use crate::output::failure::Failure;

const DEFAULT_WATCH: Duration = Duration::from_secs(10);
/// Longest wait for the hosts to confirm the end of a run.
const STOP_TIME: Duration = Duration::from_secs(2);

const AFTER_HELP: &str = "Example: swim deploy web v42 --batch 25%
Each host needs a handler with `drain`, whose query begins with deploy. See `swim deploys` for the result.";

/// Update a service on its hosts, and stop at the first one that fails.
#[derive(Clone, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct Args {
    /// Name of the service.
    #[arg(value_parser = parse_service)]
    service: String,
    /// The text that the handlers get, of at most 128 bytes. All members can read it.
    #[arg(id = "VERSION", value_parser = parse_version)]
    version: String,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    client: Client,
}

// A doc comment would become the description of the command.
#[derive(Clone, Default, clap::Args)]
struct Options {
    /// Update this many hosts at a time, such as 2 or 25% [default: 1].
    #[arg(long, value_name = "N|N%", value_parser = Size::parse)]
    batch: Option<Size>,
    /// Only this host; can be repeated.
    #[arg(long, value_name = "NAME")]
    member: Vec<String>,
    /// Leave this host out; can be repeated.
    #[arg(long, value_name = "NAME")]
    skip: Vec<String>,
    /// Time for which a host must stay healthy before the run goes on, up to 1h [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = parse_watch)]
    watch: Option<Duration>,
    /// Leave out the hosts that have this version, unless they are critical or their last step has
    /// not succeeded.
    #[arg(long)]
    if_different: bool,
    /// Store the version and run nothing, for hosts that were updated in another way.
    #[arg(long, conflicts_with_all = ["batch", "watch"])]
    record_only: bool,
}

/// One run, as its thread sees it.
struct Run<'a> {
    args: &'a Args,
    progress: &'a Mutex<Progress>,
}

impl Run<'_> {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        lock(self.progress)
    }
}

fn parse_service(text: &str) -> Result<String, String> {
    swim_catalog::Service::without_port(text).validate().map_err(|error| error.to_string())?;
    Ok(text.to_ascii_lowercase())
}

fn parse_version(text: &str) -> Result<String, String> {
    check_version(text).map(|()| text.to_owned())
}

fn parse_watch(text: &str) -> Result<Duration, String> {
    match duration::parse(text)? {
        time if time <= DeployOrder::MAX_WATCH => Ok(time),
        _ => Err("expected at most 1h".to_owned()),
    }
}

/// Runs the deploy, and prints its summary.
///
/// # Errors
/// A selected live host lacks the version or is critical, or no host was reached.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let shared = Arc::new(Mutex::new(Progress::default()));
    let (own_args, progress) = (args.clone(), Arc::clone(&shared));
    let work = move || Run { args: &own_args, progress: &progress }.deploy();
    let result = until_signal("the run has stopped", work);
    let progress = {
        let mut progress = lock(&shared);
        progress.is_over = true;
        progress.clone()
    };
    let affected = progress.names(|state| matches!(state, State::Running | State::Failed(_)));
    // A host that does not get this finishes its step.
    let _ = orders::send(args, progress.number, DeployAction::Stop, &affected, STOP_TIME);
    summary::print(args, &progress, result.is_ok());
    result.map_err(|failure| match failure {
        // A closed pipe is no success here, because it stops the run.
        Failure::Output(_) => Failure::Failed(failure.to_string()),
        failure => failure,
    })
}
