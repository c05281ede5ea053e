//! `swim services`: lists the instances on all live members.

use swim_admin::routes::services::{IdBody, InstanceBody, ServicesBody};
use swim_catalog::Status;

use crate::client::Client;
use crate::output::failure::{self, Failure};
use crate::output::{self, printable};

/// List the instances of services on all members, with their health.
#[derive(clap::Args)]
#[command(
    after_help = "`swim services list [NAME]` and `swim services rm ID` work as in `swim service`."
)]
pub struct Args {
    #[command(flatten)]
    selection: Selection,
    /// The argument of a verb. Verbs are no subcommands, because a service may have their name.
    #[arg(hide = true)]
    object: Option<String>,
    #[command(flatten)]
    client: Client,
}

#[derive(clap::Args)]
pub(crate) struct Selection {
    /// Only the instances of this service.
    name: Option<String>,
    /// Only instances whose checks pass.
    #[arg(long)]
    healthy: bool,
}

pub(crate) fn run(Args { selection, object, client }: &Args) -> Result<(), Failure> {
    let all = Selection { name: object.clone(), healthy: selection.healthy };
    match (selection.name.as_deref(), object) {
        (Some(verb @ ("list" | "ls")), None) if exists(verb, client)? => {
            failure::print_stderr(&format!("{verb} is a service here; `swim services` lists all"));
            list(selection, client)
        }
        (Some("list" | "ls"), _) => list(&all, client),
        (Some("rm" | "remove" | "delete" | "del"), Some(id)) => remove(id, client),
        (_, Some(word)) => Err(Failure::Usage(format!(
            "unexpected argument '{}' found; tip: {TO_CHANGE}",
            printable(word)
        ))),
        (_, None) => list(selection, client),
    }
}

const TO_CHANGE: &str = "`swim service add` and `swim service rm` change services";

fn exists(name: &str, client: &Client) -> Result<bool, Failure> {
    let answer = client.get("/v1/services", &[("name", name.to_owned())])?;
    Ok(!answer.parse::<ServicesBody>()?.instances.is_empty())
}

pub(crate) fn list(
    Selection { name, healthy }: &Selection,
    client: &Client,
) -> Result<(), Failure> {
    let mut query = Vec::from_iter(name.clone().map(|name| ("name", name)));
    query.extend(healthy.then(|| ("healthy", "true".to_owned())));
    client.get("/v1/services", &query)?.print(|body: &ServicesBody| {
        // Consul's `services register` would otherwise look like a success.
        if let Some(name) = name
            && body.services.iter().all(|service| !service.name.eq_ignore_ascii_case(name))
        {
            failure::print_stderr(&format!("no service is named {name:?}; {TO_CHANGE}"));
        }
        to_text(body)
    })
}

pub(crate) fn remove(id: &str, client: &Client) -> Result<(), Failure> {
    let answer = client.post("/v1/services/remove", &IdBody::new(id.to_owned()))?;
    answer.print(|body: &IdBody| format!("removed {}", printable(&body.id)))
}

fn to_text(body: &ServicesBody) -> String {
    if body.stale {
        failure::print_stderr("warning: the agent is isolated, so the instances of others are old");
    } else if !body.synced {
        failure::print_stderr("warning: the agent has not fetched the services of the others yet");
    }
    for problem in &body.storage_problems {
        failure::print_stderr(&format!("warning: {}", printable(problem)));
    }
    let header = ["SERVICE", "ID", "MEMBER", "ADDRESS", "STATUS", "TAGS", "FAILURE"];
    output::table(header, body.instances.iter().map(row).collect())
}

fn row(InstanceBody { instance, checks, avoided }: &InstanceBody) -> [String; 7] {
    let failed = checks.iter().find(|check| check.status == Status::Critical);
    let failure = failed.map(|check| format!("{}: {}", check.kind, check.output));
    let failure = failure.or_else(|| avoided.as_deref().map(explain_avoidance));
    [
        printable(&instance.service).into_owned(),
        output::shortened(&instance.id),
        output::shortened(&instance.member),
        instance.address.to_string(),
        instance.status.to_string(),
        printable(&instance.tags.join(",")).into_owned(),
        printable(&failure.unwrap_or_default()).into_owned(),
    ]
}

fn explain_avoidance(reason: &str) -> String {
    let why = match reason {
        "lossy" => "its host loses many packets",
        "unreachable" => "this agent does not reach its host directly",
        "flapping" => "its host has failed repeatedly",
        other => other,
    };
    format!("avoided: {why}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn avoided_instance_shows_its_reason() {
        let body = r#"{"service":"web","id":"web","member":"b","member_address":"10.0.0.2",
            "address":"10.0.0.2:80","tags":[],"metadata":{},"weight":1,"status":"passing",
            "avoided":"lossy"}"#;
        let [.., status, _, failure] = row(&serde_json::from_str(body).unwrap());
        assert_eq!([status, failure], ["passing", "avoided: its host loses many packets"]);
    }
}
