//! Reads the marks and the records of deploys. They come from the keys, which an agent of the last
//! release has too.

use swim_admin::routes::deploys::{DeployBody, DeploysBody};
use swim_admin::routes::kv::EntriesBody;
use swim_catalog::internal::deploy::{DeployRecord, PublishedMark};

use crate::client::Client;
use crate::output::failure::{Failure, print_stderr};
use crate::output::printable;

/// The mark or the record of one service on one member.
pub(crate) struct Published<T> {
    pub(crate) member: String,
    /// In lower case.
    pub(crate) service: String,
    pub(crate) value: T,
}

/// Selects one service in lower case or all, and one member or all.
#[derive(Clone, Copy, Default)]
pub(crate) struct Scope<'a> {
    pub(crate) service: Option<&'a str>,
    pub(crate) member: Option<&'a str>,
}

/// Fails until the agent has fetched the keys.
fn list<T>(
    client: &Client,
    prefix: &str,
    Scope { service, member }: Scope<'_>,
    decode: fn(&[u8]) -> Option<T>,
) -> Result<Vec<Published<T>>, Failure> {
    let mut query = vec![("prefix", format!("{prefix}{}", service.unwrap_or_default()))];
    query.extend(member.map(|name| ("member", name.to_owned())));
    let body: EntriesBody = client.get("/v1/kv", &query)?.parse()?;
    let all = body.entries.into_iter().filter_map(|it| {
        let name =
            it.key.strip_prefix(prefix).filter(|name| service.is_none_or(|it| it == *name))?;
        let value = decode(it.value?.as_bytes())?;
        Some(Published { member: it.member, service: name.to_owned(), value })
    });
    Ok(all.collect())
}

pub(crate) fn marks(
    client: &Client,
    scope: Scope<'_>,
) -> Result<Vec<Published<PublishedMark>>, Failure> {
    list(client, PublishedMark::PREFIX, scope, PublishedMark::decode)
}

pub(crate) fn records(
    client: &Client,
    scope: Scope<'_>,
) -> Result<Vec<Published<DeployRecord>>, Failure> {
    list(client, DeployRecord::PREFIX, scope, DeployRecord::decode)
}

/// Returns all members whose latest keys do not arrive.
pub(crate) fn stale_members(client: &Client) -> Result<Vec<String>, Failure> {
    let none = [("prefix", DeployRecord::PREFIX.to_owned()), ("limit", "0".to_owned())];
    Ok(client.get("/v1/kv", &none)?.parse::<EntriesBody>()?.stale_members)
}

impl Published<PublishedMark> {
    /// Says why the service is out.
    pub(crate) fn text(&self) -> String {
        let PublishedMark { state, cause, .. } = &self.value;
        let (reason, service) = (String::from(state.clone()), &self.service);
        let colon = if cause.is_empty() { "" } else { ": " };
        printable(&format!("{reason}, and {service} stays out{colon}{cause}")).into_owned()
    }
}

/// Names the services that stay out on a member after the end of a maintenance.
pub(crate) fn warn_of_marks(client: &Client, member: &str) {
    // The client may lack the right to read keys.
    let marks = marks(client, Scope { service: None, member: Some(member) }).unwrap_or_default();
    marks.iter().for_each(|mark| print_stderr(&mark.text()));
    let body = client.get("/v1/deploys", &[]).and_then(|it| it.parse::<DeploysBody>());
    let deploys = body.map(|it| it.deploys).unwrap_or_default();
    for DeployBody { service, missed, .. } in deploys.iter().filter(|it| it.member == member) {
        if let Some(version) = missed {
            print_stderr(&printable(&format!(
                "{service} has missed the deploy of {version}, and stays out while clients can do \
                 without it: deploy to this host, or accept its version with `swim deploy \
                 {service} VERSION --record-only --member {member}`"
            )));
        }
    }
}
