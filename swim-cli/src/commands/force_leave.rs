//! `swim force-leave`: removes a failed member from the cluster.

use swim_admin::routes::force_leave::{ForceLeaveBody, ForceLeaveRequest};

use crate::client::{Client, address};
use crate::output;
use crate::output::failure::Failure;

/// Mark a failed member as left. If the member is still running, it rejoins.
#[derive(clap::Args)]
pub struct Args {
    /// Name of the member.
    #[arg(value_name = "NAME", value_parser = address::member_name)]
    name: String,
    /// Also remove the member from the member lists.
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    send(&args.client, &ForceLeaveRequest { name: args.name.clone(), prune: args.prune })
}

/// Sends one request. The agent answers immediately.
pub(crate) fn send(client: &Client, request: &ForceLeaveRequest) -> Result<(), Failure> {
    client.post("/v1/force-leave", request)?.print(to_text)
}

fn to_text(body: &ForceLeaveBody) -> String {
    let result = if body.pruned { "pruned" } else { "removed" };
    let name = output::printable(&body.name);
    let old_state = output::printable(&body.old_state);
    let hint = match body.old_state.as_str() {
        "alive" | "suspect" => "; if it is still running, it rejoins",
        _ => "",
    };
    let mut text = if old_state == "left" && !body.pruned {
        format!("{name} has left already; --prune removes it from the member lists")
    } else {
        format!("{result} {name}, which was {old_state}{hint}")
    };
    if let Some(why) = &body.not_stored {
        let why = output::printable(why);
        text.push_str(&format!("\nnot stored, so a restarted agent contacts it again: {why}"));
    }
    text
}
