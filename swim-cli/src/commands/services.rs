//! `swim services`: lists the instances on all live members.

use swim_admin::routes::services::{InstanceBody, ServicesBody};
use swim_catalog::Status;

use crate::client::{Client, Endpoint};
use crate::output::failure::{self, Failure};
use crate::output::{self, printable};

/// List the instances of services on all members, with their health.
#[derive(clap::Args)]
pub struct Args {
    /// Only the instances of this service.
    name: Option<String>,
    /// Only healthy instances, as in the answers of DNS.
    #[arg(long)]
    healthy: bool,
    #[command(flatten)]
    endpoint: Endpoint,
}

pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let name = args.name.clone().map(|name| ("name", name));
    let healthy = args.healthy.then(|| ("healthy", "true".to_owned()));
    let query: Vec<_> = name.into_iter().chain(healthy).collect();
    Client::new(&args.endpoint).get("/v1/services", &query)?.print(args.endpoint.format(), to_text)
}

fn to_text(body: &ServicesBody) -> String {
    if body.stale {
        failure::print_stderr("warning: the agent is isolated, so the instances of others are old");
    } else if !body.synced {
        failure::print_stderr("warning: the agent has not fetched the services of the others yet");
    }
    let header = ["SERVICE", "ID", "MEMBER", "ADDRESS", "STATUS", "TAGS", "FAILURE"];
    output::table(header, body.instances.iter().map(row).collect())
}

fn row(InstanceBody { instance, checks }: &InstanceBody) -> [String; 7] {
    let failed = checks.iter().find(|check| check.status == Status::Critical);
    let failure = failed.map(|check| format!("{}: {}", check.kind, check.output));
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
