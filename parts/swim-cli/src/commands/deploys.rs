//! `swim deploys`: lists the version of each service on each host.

use swim_admin::routes::deploys::{DeployBody, DeployResult, DeploysBody};

use crate::client::Client;
use crate::output::failure::{Failure, print_stderr};
use crate::output::{self, printable};

/// List the version that each host runs, and the result of its last deploy.
#[derive(clap::Args)]
pub struct Args {
    /// Only the hosts of this service.
    service: Option<String>,
    #[command(flatten)]
    client: Client,
}

pub(crate) fn run(Args { service, client }: &Args) -> Result<(), Failure> {
    let query = Vec::from_iter(service.clone().map(|name| ("service", name)));
    client.get("/v1/deploys", &query)?.print(|body: &DeploysBody| {
        if body.stale {
            print_stderr("warning: the records of others may be old or missing; see `swim info`");
        } else if body.deploys.is_empty() {
            let service = service.as_ref().map(|it| format!(" = {it:?}")).unwrap_or_default();
            print_stderr(&format!("no member has a handler with drain{service}"));
        }
        to_text(&body.deploys, service.is_none())
    })
}

fn to_text(deploys: &[DeployBody], with_service: bool) -> String {
    let has_notes = deploys.iter().any(|it| !note(it).is_empty());
    let header = ["SERVICE", "MEMBER", "VERSION", "BEFORE", "RESULT", "WHEN", "BY", "NOTE"];
    let columns = usize::from(!with_service)..header.len() - usize::from(!has_notes);
    let rows = deploys.iter().map(|it| row(it)[columns.clone()].to_vec()).collect();
    output::table(header[columns].iter().copied(), rows).to_string()
}

fn row(deploy: &DeployBody) -> [String; 8] {
    let or = |text: &Option<String>, none| text.clone().unwrap_or(String::from(none));
    let result = match deploy.result {
        DeployResult::None => "-",
        DeployResult::Running => "running",
        DeployResult::Ok => "ok",
        DeployResult::Recorded => "recorded",
        DeployResult::Failed => "failed",
    };
    let cells = [
        deploy.service.clone(),
        deploy.member.clone(),
        or(&deploy.version, "unknown"),
        or(&deploy.before, "-"),
        result.to_owned(),
        or(&deploy.age_ms.map(|age| format!("{} ago", output::age_of_ms(age))), "-"),
        or(&deploy.by, "-"),
        note(deploy),
    ];
    cells.map(|cell| printable(&cell).into_owned())
}

fn note(DeployBody { member_state, failure, missed, .. }: &DeployBody) -> String {
    let state = matches!(&**member_state, "dead" | "left").then(|| member_state.clone());
    let missed = missed.as_ref().map(|_| "missed a deploy".to_owned());
    Vec::from_iter([state, missed, failure.clone()].into_iter().flatten()).join("; ")
}
