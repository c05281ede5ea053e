//! Reads the marks with which rolling deploys keep services out.

use swim_admin::routes::kv::EntriesBody;
use swim_catalog::internal::PublishedMark;

use crate::client::Client;
use crate::output::failure::{Failure, print_stderr};
use crate::output::printable;

/// The mark of one service on one member.
pub(super) struct DeployMark {
    pub(super) member: String,
    /// In lower case.
    pub(super) service: String,
    pub(super) mark: PublishedMark,
}

impl DeployMark {
    pub(super) fn text(&self) -> String {
        format!("{}, and {} stays out", printable(&self.mark.reason), printable(&self.service))
    }
}

/// Returns the marks of all members. It fails until the agent has fetched their keys.
pub(super) fn list(client: &Client) -> Result<Vec<DeployMark>, Failure> {
    let prefix = [("prefix", PublishedMark::PREFIX.to_owned())];
    let body: EntriesBody = client.get("/v1/kv", &prefix)?.parse()?;
    let marks = body.entries.into_iter().filter_map(|it| {
        let service = it.key.strip_prefix(PublishedMark::PREFIX)?.to_owned();
        let mark = serde_json::from_str(&it.value?).ok()?;
        Some(DeployMark { member: it.member, service, mark })
    });
    Ok(marks.collect())
}

/// Names the services that stay out on a member after the end of a maintenance.
pub(super) fn warn_of_marks(client: &Client, member: &str) {
    // The client may lack the right to read keys.
    for mark in list(client).unwrap_or_default().iter().filter(|it| it.member == member) {
        print_stderr(&mark.text());
    }
}
