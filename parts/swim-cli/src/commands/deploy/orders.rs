//! Sends the orders of a run, and collects the answers.

use std::collections::BTreeMap;
use std::env;
use std::time::Duration;

use swim_admin::routes::query::{QueryLine, QueryRequest};
use swim_admin::time::millis;
use swim_catalog::internal::deploy::{DeployAction, DeployAnswer, DeployOrder};
use swim_cluster::swim_core::UserQuery;

use super::Args;
use crate::commands::query;
use crate::output::failure::Failure;
use crate::output::{self, printable};

/// Time for an answer. A host first announces its step, and stores it.
pub(super) const ANSWER_TIME: Duration = Duration::from_secs(15);

/// Returns the person who runs this command, also under `sudo`.
fn user() -> String {
    let variables = ["SUDO_USER", "USER", "LOGNAME", "USERNAME"].into_iter();
    let name = variables.filter_map(|it| env::var(it).ok()).find(|it| !it.is_empty());
    let name = name.or_else(swim_util::client::own_user_name).unwrap_or("unknown".to_owned());
    let name = printable(&name);
    name[..name.floor_char_boundary(DeployOrder::MAX_USER)].to_owned()
}

/// Returns the answers that arrive in time, with escaped texts.
pub(super) fn send(
    args: &Args,
    run: u64,
    action: DeployAction,
    hosts: &[String],
    timeout: Duration,
) -> Result<BTreeMap<String, DeployAnswer>, Failure> {
    let (service, version) = (args.service.clone(), args.version.clone());
    let order = output::to_json(&DeployOrder { service, version, user: user(), run, action })?;
    let mut answers = BTreeMap::new();
    // Their names must fit into the query, even if all are long.
    for hosts in hosts.chunks(UserQuery::MAX_FILTERS / 8) {
        let request = QueryRequest {
            name: DeployOrder::QUERY.to_owned(),
            payload: Some(order.clone()),
            nodes: hosts.to_vec(),
            timeout_ms: Some(millis(timeout)),
            ack: Some(false),
            ..QueryRequest::default()
        };
        query::send(&args.client, &request, |line, _| {
            answers.extend(answer_in(line));
            Ok(())
        })?;
    }
    Ok(answers)
}

fn answer_in(line: &QueryLine) -> Option<(String, DeployAnswer)> {
    let (from, answer) = match line {
        QueryLine::Answer { from, payload, .. } => {
            (from, serde_json::from_str(payload.payload.as_deref()?).ok()?)
        }
        QueryLine::Declined { from, reason, .. } => {
            (from, Err(format!("it has declined: {}", query::reason_text(reason))))
        }
        _ => return None,
    };
    Some((from.clone(), DeployAnswer::map_err(answer, |why| printable(&why).into_owned())))
}
