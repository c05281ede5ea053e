//! The parameters of a query. One that would change the answer is never ignored.

use std::time::Duration;

use axum::extract::Query;
use axum::http::{StatusCode, Uri};
use swim_cluster::internal::duration;

use crate::selection::Selection;

/// Longest wait of a blocking query. Consul allows ten minutes, but may answer earlier too, and
/// proxies close a connection that is silent for a minute.
const MAX_WAIT: Duration = Duration::from_secs(55);
/// The parameters of all routes. Every answer comes from the agent's own copy, so `stale` and
/// `cached` always hold.
const COMMON: [&str; 7] = ["index", "wait", "dc", "token", "stale", "cached", "pretty"];

#[derive(Debug, Default)]
pub(super) struct Parameters {
    /// The version that the client has.
    pub(super) index: Option<u64>,
    pub(super) wait: Duration,
    /// Whether the instances of this member come first.
    pub(super) prefers_own: bool,
    pub(super) selection: Selection,
}

impl Parameters {
    /// Reads the common parameters, and those of the route.
    pub(super) fn read(
        uri: &Uri,
        datacenter: &str,
        own: &[&str],
    ) -> Result<Self, (StatusCode, String)> {
        let refuse = |why: String| (StatusCode::BAD_REQUEST, why + "\n");
        let Query(pairs) = Query::<Vec<(String, String)>>::try_from_uri(uri)
            .map_err(|it| refuse(it.body_text()))?;
        let mut parameters = Self { wait: MAX_WAIT, ..Self::default() };
        for (name, value) in pairs {
            let invalid =
                |expected: &str| refuse(format!("{name}={value:?}: swim supports {expected}"));
            match (name.as_str(), value.as_str()) {
                ("filter" | "near" | "dc" | "tag" | "index", "")
                | ("ns" | "partition", "" | "default") => {}
                (name, _) if !COMMON.contains(&name) && !own.contains(&name) => {
                    let all = [own, &COMMON].concat().join(", ");
                    return Err(refuse(format!(
                        "swim does not support {name:?} here. It supports {all}."
                    )));
                }
                ("index", _) => {
                    parameters.index = Some(value.parse().map_err(|_| invalid("a number"))?);
                }
                ("wait", _) => {
                    let wait =
                        duration::parse(&value).map_err(|_| invalid("a time such as 30s"))?;
                    parameters.wait = if wait.is_zero() { MAX_WAIT } else { wait.min(MAX_WAIT) };
                }
                ("dc", _) if value != datacenter => {
                    return Err(invalid(&format!("only {datacenter:?}")));
                }
                ("passing", _) => {
                    parameters.selection.only_healthy = match value.to_ascii_lowercase().as_str() {
                        "" | "1" | "true" => true,
                        "0" | "false" => false,
                        _ => return Err(invalid("true and false")),
                    };
                    parameters.selection.without_warnings = parameters.selection.only_healthy;
                }
                ("tag", _) => parameters.selection.tags.push(value),
                ("near", "_agent") => parameters.prefers_own = true,
                ("near", _) => return Err(invalid("only _agent")),
                _ => {}
            }
        }
        Ok(parameters)
    }
}
