//! Reads the states of the members for a run.

use std::collections::{BTreeMap, BTreeSet};

use swim_admin::routes::members::MembersBody;

use crate::client::Client;
use crate::output;
use crate::output::failure::Failure;

/// A word for each member, such as its state.
pub(crate) type States = BTreeMap<String, String>;

/// Returns the state of each member that matches, and the awaited members.
pub(crate) fn states(
    client: &Client,
    query: &[(&str, String)],
) -> Result<(States, Vec<String>), Failure> {
    let body: MembersBody = client.get("/v1/members", query)?.parse()?;
    Ok((body.members.into_iter().map(|it| (it.name, it.state)).collect(), body.awaited_members))
}

/// Returns the state of each member that is dead or has left.
pub(crate) fn departed(client: &Client) -> Result<States, Failure> {
    Ok(states(client, &["dead", "left"].map(|it| ("state", it.to_owned())))?.0)
}

/// # Errors
/// One of the names is not among the members, and so probably mistyped.
pub(crate) fn check_names<'a>(
    names: impl Iterator<Item = &'a String>,
    members: &States,
) -> Result<(), Failure> {
    let unknown = BTreeSet::from_iter(names.filter(|name| !members.contains_key(*name)));
    if unknown.is_empty() {
        return Ok(());
    }
    let names = output::names(unknown);
    Err(Failure::Failed(format!("nothing was sent: no member is named {names}")))
}

/// Returns a text such as `web-2 (dead), web-5 (--skip)`.
pub(crate) fn describe<'a>(members: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    let describe = |(name, why): (&String, &String)| {
        format!("{} ({})", output::printable(name), output::printable(why))
    };
    Vec::from_iter(members.map(describe)).join(", ")
}
