//! `swim join`: makes a running agent join a cluster.

use swim_admin::routes::join::{JoinBody, JoinRequest, UnansweredBody};

use crate::client::Client;
use crate::output;
use crate::output::failure::Failure;

/// Make the agent join the cluster of these members.
#[derive(clap::Args)]
pub struct Args {
    /// Gossip addresses of members.
    #[arg(required = true, value_name = "HOST:PORT", value_parser = swim_admin::address::seed)]
    addresses: Vec<String>,
    #[command(flatten)]
    client: Client,
}

/// Sends one request. The agent answers when the members have answered.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let request = JoinRequest { addresses: args.addresses.clone() };
    args.client.post("/v1/join", &request)?.print(to_text)
}

fn to_text(body: &JoinBody) -> String {
    let mut text = "joined".to_owned();
    for UnansweredBody { address, why } in &body.unanswered {
        let address = output::printable(address);
        text.push_str(&format!("\nno answer from {address}: {}", output::printable(why)));
    }
    if let Some(why) = &body.not_stored {
        let why = output::printable(why);
        text.push_str(&format!("\nnot stored, so a restarted agent does not rejoin: {why}"));
    }
    text
}
