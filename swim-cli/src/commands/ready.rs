//! `swim ready`: checks that an agent has joined its cluster, for scripts and health checks.

use std::thread;
use std::time::{Duration, Instant};

use swim_admin::routes::health::HealthBody;
use swim_cluster::internal::duration;

use crate::client::{Client, GET_TIMEOUT};
use crate::output::failure::Failure;

/// Pause between two requests of `--wait`.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Least time for one request, so that the last one still gets the answer of a working agent.
const MIN_REQUEST_TIME: Duration = Duration::from_millis(500);

/// Exit with 0 if the agent has joined its cluster, or print why it has not.
#[derive(clap::Args)]
pub struct Args {
    /// Wait this long for the agent to start and to join, at most 1h [default: do not wait].
    #[arg(long, value_name = "TIME", value_parser = duration::parse_timeout)]
    wait: Option<Duration>,
    #[command(flatten)]
    client: Client,
}

/// Requests `/readyz` until it succeeds or the time is up.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let client = &args.client;
    let deadline = Instant::now() + args.wait.unwrap_or_default();
    let body = loop {
        let time_left = match args.wait {
            Some(_) => deadline.saturating_duration_since(Instant::now()),
            None => GET_TIMEOUT,
        };
        match client.within(time_left.clamp(MIN_REQUEST_TIME, GET_TIMEOUT)).get("/readyz", &[]) {
            Ok(body) => break body,
            Err(failure) if Instant::now() >= deadline => return Err(failure),
            Err(_) => thread::sleep(RETRY_INTERVAL),
        }
    };
    body.print(|body: &HealthBody| body.status.clone())
}
