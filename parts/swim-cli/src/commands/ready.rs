//! `swim ready`: checks that an agent has joined its cluster, for scripts and health checks.

use std::thread;
use std::time::{Duration, Instant};

use swim_admin::routes::health::HealthBody;
#[cfg(feature = "catalog")]
use swim_admin::routes::services::ServicesBody;
use swim_util::duration;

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
    /// Also require that the checks of the agent's services pass or warn, also in maintenance.
    #[cfg(feature = "catalog")]
    #[arg(long)]
    checks: bool,
    #[command(flatten)]
    client: Client,
}

/// Requests `/readyz` until it succeeds or the time is up.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let deadline = Instant::now() + args.wait.unwrap_or_default();
    let body = loop {
        let time_left = match args.wait {
            Some(_) => deadline.saturating_duration_since(Instant::now()),
            None => GET_TIMEOUT,
        };
        let client = args.client.within(time_left.clamp(MIN_REQUEST_TIME, GET_TIMEOUT));
        let ready = client.get("/readyz", &[]);
        #[cfg(feature = "catalog")]
        let ready = match ready {
            Ok(body) if args.checks => require_healthy_checks(&client).map(|()| body),
            other => other,
        };
        match ready {
            Ok(body) => break body,
            Err(failure) if Instant::now() >= deadline => return Err(failure),
            Err(_) => thread::sleep(RETRY_INTERVAL),
        }
    };
    body.print(|body: &HealthBody| body.status.clone())
}

#[cfg(feature = "catalog")]
fn require_healthy_checks(client: &Client) -> Result<(), Failure> {
    let body: ServicesBody =
        client.get("/v1/services", &[("healthy", "false".to_owned())])?.parse()?;
    // Only the agent's own instances show their checks.
    let own = body.instances.iter().chain(&body.other_instances).filter(|it| !it.checks.is_empty());
    let mut problems = own.filter_map(|it| {
        let (id, status) = (&it.instance.id, it.instance.status);
        if status != swim_catalog::Status::Maintenance {
            return Some(format!("the service {id:?} is {status}"));
        }
        // A maintenance hides the results of the checks in the status of the instance.
        let status = it.checks.iter().find(|check| !check.status.is_healthy())?.status;
        Some(format!(
            "the service {id:?} is in maintenance, and its check is {status}: repair it, or run \
             `swim ready` without --checks"
        ))
    });
    let Some(first) = problems.next() else { return Ok(()) };
    let more = match problems.count() {
        0 => String::new(),
        count => format!(" (and {count} more: see `swim services`)"),
    };
    Err(Failure::Failed(format!("{first}{more}")))
}
