//! `swim services`: lists the instances on all members.

use swim_admin::routes::services::{IdBody, MAX_PROBLEMS, ServicesBody};

use crate::client::Client;
use crate::output::cause::Reader;
use crate::output::failure::{self, Failure};
use crate::output::instance::{InstanceText, shortened_reason};
use crate::output::length::{self, Length};
use crate::output::trouble::{warn_of_awaited, warn_of_stale};
use crate::output::{self, printable};

/// List the instances of services on all members, with their health.
///
/// If the statuses do not show which instances this agent gives to clients, the column ROLE does.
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

#[derive(Clone, clap::Args)]
pub(crate) struct Selection {
    /// Only the instances of this service.
    name: Option<String>,
    /// Only instances that pass or warn, and of those only the best priority.
    #[arg(long)]
    healthy: bool,
    /// Only instances with this tag; may be given several times.
    #[arg(long)]
    tag: Vec<String>,
}

pub(crate) fn run(Args { selection, object, client }: &Args) -> Result<(), Failure> {
    let all = Selection { name: object.clone(), ..selection.clone() };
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
    match client.get("/v1/services", &[("name", name.to_owned())]) {
        Ok(answer) => Ok(has_service(&answer.parse()?)),
        // An agent that has not joined denies no name, but lists its own services.
        Err(Failure::Failed(_)) => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Returns whether the service that a request has named exists.
fn has_service(body: &ServicesBody) -> bool {
    !body.services.is_empty() || !body.lost.is_empty()
}

pub(crate) fn list(
    Selection { name, healthy, tag }: &Selection,
    client: &Client,
) -> Result<(), Failure> {
    let mut query = Vec::from_iter(name.clone().map(|name| ("name", name)));
    query.extend(healthy.then(|| ("healthy", "true".to_owned())));
    query.extend(tag.iter().map(|tag| ("tag", tag.clone())));
    client.get("/v1/services", &query)?.print(|body: &ServicesBody| {
        // Consul's `services register` would otherwise look like a success.
        if let Some(name) = name
            && !has_service(body)
            && body.awaited_members.is_empty()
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
    if !body.stale_members.is_empty() {
        warn_of_stale(&body.stale_members);
    } else if !body.awaited_members.is_empty() {
        warn_of_awaited(&body.awaited_members);
    } else if body.stale {
        failure::print_stderr(
            "warning: the agent may reach only a part of its cluster, so the instances of others \
             may be old or missing; see `swim info`",
        );
    } else if !body.synced {
        failure::print_stderr("warning: the agent has not fetched the services of the others yet");
    }
    for problem in &body.storage_problems {
        failure::print_stderr(&format!("warning: {}", printable(problem)));
    }
    if body.storage_problems.len() == MAX_PROBLEMS {
        failure::print_stderr("warning: the agent's log may have further problems");
    }
    let instances = InstanceText::of_services(body, Reader::of_stdout());
    let has_priorities = instances.iter().any(|it| it.priority.is_some());
    let has_roles = InstanceText::need_roles(&instances);
    let header = ["SERVICE", "ID", "MEMBER", "ADDRESS", "STATUS"].into_iter();
    let header = header.chain(has_priorities.then_some("PRIORITY"));
    let header = header.chain(has_roles.then_some("ROLE")).chain(["TAGS", "FAILURE"]);
    length::fitting(|length| {
        let rows = instances.iter().map(|it| row(it.clone(), has_priorities, has_roles, length));
        output::table(header.clone(), rows.collect())
    })
}

fn row(
    instance: InstanceText,
    with_priority: bool,
    with_role: bool,
    length: Length,
) -> Vec<String> {
    let InstanceText { service, id, member, address, status, tags, priority, role, reason } =
        instance;
    let reason = if length == Length::Whole { reason } else { shortened_reason(&reason) };
    // Commands need the whole ID.
    let mut cells = vec![service, id, length.name(&member), address, status];
    cells.extend(with_priority.then(|| priority.unwrap_or(1).to_string()));
    cells.extend(with_role.then_some(role));
    cells.extend([tags, reason]);
    cells
}
