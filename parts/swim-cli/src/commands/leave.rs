//! `swim leave`: makes a running agent leave its cluster and stop.

use swim_admin::routes::leave::LeaveBody;

use crate::client::Client;
use crate::output;
use crate::output::failure::Failure;

/// Make the agent leave its cluster and stop.
#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    client: Client,
}

/// Sends one request. The agent answers when it has sent its leave message.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    args.client.post("/v1/leave", &serde_json::json!({}))?.print(to_text)
}

fn to_text(LeaveBody { name, cluster, .. }: &LeaveBody) -> String {
    format!("{} left cluster {}", output::printable(name), output::printable(cluster))
}
