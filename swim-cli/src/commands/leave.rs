//! `swim leave`: makes a running agent leave its cluster and stop.

use swim_admin::routes::leave::LeaveBody;

use crate::client::{Client, Endpoint};
use crate::output;
use crate::output::failure::Failure;

/// Make the agent leave its cluster and stop.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    endpoint: Endpoint,
}

/// Sends one request. The agent answers when it has sent its leave message.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let body = Client::new(&args.endpoint).post("/v1/leave", &serde_json::json!({}))?;
    body.print(args.endpoint.format(), to_text)
}

fn to_text(LeaveBody { name, cluster, .. }: &LeaveBody) -> String {
    if name.is_empty() {
        // Agents of release 0.1.0 do not send it.
        return "left".to_owned();
    }
    format!("{} left cluster {}", output::printable(name), output::printable(cluster))
}
