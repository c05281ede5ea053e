//! `swim force-leave`: removes failed members from the cluster.

use std::collections::HashSet;

use swim_admin::routes::force_leave::{ForceLeaveBody, ForceLeaveRequest};

use crate::client::{Client, address};
use crate::output;
use crate::output::failure::Failure;

const ROUTE: &str = "/v1/force-leave";

/// Mark failed or missing members as left. A member that is still running rejoins.
#[derive(clap::Args)]
pub struct Args {
    /// Names of the members. If the agent refuses one name, the command still handles the others.
    #[arg(value_name = "NAME", required = true, value_parser = address::member_name)]
    names: Vec<String>,
    /// Also remove the members from the member lists.
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let (mut seen, mut refusals, mut printed) = (HashSet::new(), Vec::new(), Ok(()));
    for name in args.names.iter().filter(|name| seen.insert(*name)) {
        let request = ForceLeaveRequest { name: name.clone(), prune: args.prune };
        match args.client.post(ROUTE, &request) {
            // A closed pipe must not leave the other members in the cluster.
            Ok(answer) => printed = printed.and_then(|()| answer.print(to_text)),
            Err(Failure::Failed(why)) => refusals.push(why),
            Err(failure) => return Err(failure),
        }
    }
    refusals.dedup();
    if refusals.is_empty() { printed } else { Err(Failure::Failed(refusals.join("; "))) }
}

/// Sends one request. The agent answers immediately.
pub(crate) fn send(client: &Client, request: &ForceLeaveRequest) -> Result<(), Failure> {
    client.post(ROUTE, request)?.print(to_text)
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
        format!(
            "{name} has left already, and now counts as gone for good; --prune removes it from the \
             member lists"
        )
    } else {
        format!("{result} {name}, which was {old_state}{hint}")
    };
    if let Some(why) = &body.not_stored {
        let why = output::printable(why);
        text.push_str(&format!("\nnot stored, so a restarted agent contacts it again: {why}"));
    }
    text
}
