//! `GET /v1/services`: lists the instances of all members.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::header::{ETAG, IF_NONE_MATCH};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use swim_catalog::internal::{Listing, Listings};
use swim_catalog::{Catalog, CheckState, Instance, InstanceInfo, Status, TaggedAddress};
use swim_util::json::JsonText;
use swim_util::right::Grant;

use super::catalog;
use crate::body::parameters_with_list;
use crate::openapi::Operation;
use crate::response::{chunked_json, json_list, off_thread};
use crate::routes::health;
use crate::{Admin, ApiError, Shared};

/// Time for which an unknown name waits for the first fetch, which ends a moment after the join.
pub(crate) const FETCH_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of tags in a selection.
const MAX_TAGS: usize = 64;
/// Maximum number of problems in a list of services.
pub const MAX_PROBLEMS: usize = 100;

/// An instance, with its checks if it is one of this agent.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AnyServiceInstance")]
pub struct InstanceBody {
    #[serde(flatten)]
    pub instance: InstanceInfo,
    /// Its priority, unless that is 1. Clients get only the lowest one that has a healthy instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u16>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckState>,
    /// Why DNS and Consul's `passing` leave out this healthy instance: its host is `lossy`,
    /// `unreachable` or `flapping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub avoided: Option<String>,
    /// Whether its status may be old, because the latest services of its member do not arrive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// Whether this agent gives it to clients that ask for its service, with the `tag`s of the
    /// request. They get it if it is `active`, `dns_only` or `consul_only`, which means Consul's
    /// `passing`. It is idle if it is `backup`, `other_zone`, `avoided` or `out_of_reach`. It has no
    /// role if clients cannot use it, or while they get errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Whether a failed deploy keeps it in maintenance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failed_deploy: bool,
}

/// An instance with an IP address and a port.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "it only describes such an `InstanceBody`, for generated clients")]
struct ServiceInstance {
    #[serde(flatten)]
    instance: Instance,
    /// Its priority, unless that is 1. Clients get only the lowest one that has a healthy instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    priority: Option<u16>,
    /// Why the instance is not passing, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// Whether its whole host is in maintenance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    host_maintenance: bool,
    /// The name of the service as it was registered, if it has capitals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    spelling: Option<String>,
    /// Further addresses, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tagged_addresses: BTreeMap<String, TaggedAddress>,
    /// Its checks, if it is an instance of this agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    checks: Vec<CheckState>,
    /// Why DNS and Consul's `passing` leave out this healthy instance: its host is `lossy`,
    /// `unreachable` or `flapping`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    avoided: Option<String>,
    /// Whether its status may be old, because the latest services of its member do not arrive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stale: bool,
    /// Whether this agent gives it to clients that ask for its service, with the `tag`s of the
    /// request. They get it if it is `active`, `dns_only` or `consul_only`, which means Consul's
    /// `passing`. It is idle if it is `backup`, `other_zone`, `avoided` or `out_of_reach`. It has no
    /// role if clients cannot use it, or while they get errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<String>,
    /// Whether a failed deploy keeps it in maintenance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    failed_deploy: bool,
}

/// The number of instances of one service.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ServiceCount {
    pub name: String,
    pub instances: usize,
    pub healthy: usize,
}

/// Answer to `GET /v1/services`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceList")]
pub struct ServicesBody {
    /// The services on live members. The counts do not depend on `healthy`, `tag` and `limit`.
    pub services: Vec<ServiceCount>,
    /// The instances with an IP address and a port. Each list is sorted by service, member and ID.
    #[schemars(with = "Vec<ServiceInstance>")]
    pub instances: Vec<InstanceBody>,
    /// The instances with a host name, or without a port.
    pub other_instances: Vec<InstanceBody>,
    /// The instances on dead members, of the services that have none on a live member. While
    /// the agent is isolated, the other lists can have them too.
    pub lost: Vec<InstanceBody>,
    /// The instances on dead members of all services, so also those of `lost`.
    pub on_dead_members: Vec<InstanceBody>,
    /// Whether the agent has fetched the services of the other members.
    pub synced: bool,
    /// Whether the list may be old: there are `stale_members`, or else the agent may reach only a
    /// part of its cluster. `GET /v1/info` has the cause.
    pub stale: bool,
    /// The members whose latest services do not arrive, so that their instances may be old or
    /// missing. With `name`, only the members of that service count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_members: Vec<String>,
    /// The first 16 members that the agent awaits after its restart. The list lacks their instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited_members: Vec<String>,
    /// The first 100 problems with the stored services of this agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub storage_problems: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Selection {
    /// Selects the instances of this service.
    name: Option<String>,
    /// Selects the healthy instances with the best priority, or those that are not healthy.
    healthy: Option<bool>,
    /// Maximum number of instances in each list.
    #[schemars(range(max = usize::MAX))]
    limit: Option<usize>,
}

pub(crate) fn describe_list() -> Operation {
    let tags = json!({ "type": "array", "items": { "type": "string" }, "maxItems": MAX_TAGS });
    Operation::new("services", "listServices", "List the services of all members")
        .query::<Selection>()
        .parameter("query", "tag", "Tags that an instance must all have, in any case.", tags)
        .json::<ServicesBody>("The selected instances, and their counts by service.")
        .error(503, "The agent lacks the service `name`, and has not fetched those of the others.")
}

pub(crate) async fn list(
    State(admin): Shared,
    Extension(grant): Extension<Grant>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, ApiError> {
    // The web page polls, and a large list rarely changes. Other clients do not pay for the tag.
    let Some(known) = headers.get(IF_NONE_MATCH) else { return listed(admin, grant, uri).await };
    let (catalog, awaited) = (catalog(&admin)?.clone(), health::awaited_members(&admin).await);
    // The tag comes first, so it is never newer than the list.
    let tag = off_thread(move || {
        let state = (catalog.fingerprint(), awaited, grant.is_restricted());
        format!("\"{:x}\"", BuildHasherDefault::<DefaultHasher>::new().hash_one(state))
    });
    let tag = tag.await?;
    if known == &tag {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response());
    }
    Ok(([(ETAG, tag)], listed(admin, grant, uri).await?).into_response())
}

async fn listed(admin: Arc<Admin>, grant: Grant, uri: Uri) -> Result<Response, ApiError> {
    let (Selection { name, healthy, limit }, tags) = parameters_with_list(&uri, "tag")?;
    if tags.len() > MAX_TAGS {
        let message = format!("tag: {} tags exceed the maximum of {MAX_TAGS}", tags.len());
        return Err(ApiError::bad_request(message));
    }
    let catalog = catalog(&admin)?.clone();
    // As in DNS, an agent that has not fetched the services denies none.
    let is_unknown = name.is_some() && catalog.listings(name.as_deref()).next().is_none();
    if is_unknown && let Some(error) = catalog.error_of_fetch(FETCH_WAIT).await {
        return Err(ApiError::busy(error.to_string()));
    }
    let (summary, found) = (catalog.summary(), catalog.listings(name.as_deref()));
    let found = match &tags[..] {
        [] => found,
        tags => found.with_needed(|it| tags.iter().all(|tag| it.has_tag(tag))),
    };
    let lost = catalog.lost_listings(name.as_deref());
    let dead = catalog.dead_listings(name.as_deref());
    let stale = if summary.stale { Vec::new() } else { catalog.stale_members(name.as_deref()) };
    let awaited = health::awaited_members(&admin).await;
    let mut problems = catalog.storage_problems();
    problems.truncate(MAX_PROBLEMS);
    let count = |(name, all): (String, Listings)| ServiceCount {
        name,
        instances: all.iter().count(),
        healthy: all.iter().filter(|it| it.is_healthy()).count(),
    };
    let body = to_body(&admin, catalog, name.as_deref(), &tags, grant);
    let is_selected = move |it: &Listing| {
        healthy.is_none_or(|is| is == it.is_healthy()) && tags.iter().all(|tag| it.has_tag(tag))
    };
    let selected = || -> Box<dyn Iterator<Item = Listing> + Send> {
        match healthy {
            Some(true) => Box::new(found.clone().of_best_priority(is_selected.clone())),
            _ => Box::new(found.clone().filter(is_selected.clone())),
        }
    };
    let list = |listings: Box<dyn Iterator<Item = Listing> + Send>| {
        json_list(listings.take(limit.unwrap_or(usize::MAX)).map(body.clone()))
    };
    // The fields of `ServicesBody`.
    let fields = [
        ("services", json_list(found.clone().by_service().map(count))),
        ("instances", list(Box::new(selected().filter(Listing::has_socket_address)))),
        ("other_instances", list(Box::new(selected().filter(|it| !it.has_socket_address())))),
        ("lost", list(Box::new(lost.filter(is_selected.clone())))),
        ("on_dead_members", list(Box::new(dead.filter(is_selected.clone())))),
        ("synced", JsonText::raw(summary.synced.to_string())),
        ("stale", JsonText::raw((summary.stale || !stale.is_empty()).to_string())),
    ];
    let lists =
        [("stale_members", stale), ("awaited_members", awaited), ("storage_problems", problems)];
    let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
    let lists = lists.map(|(name, list)| (name, json_list(list.into_iter())));
    chunked_json(JsonText::object(fields.into_iter().chain(lists))).await
}

/// Returns the function that makes the bodies for the instances of one service, or of all. Each
/// clone serves one sorted list.
fn to_body(
    admin: &Admin,
    catalog: Catalog,
    service: Option<&str>,
    tags: &[String],
    grant: Grant,
) -> impl FnMut(Listing) -> InstanceBody + Clone + Send + use<> {
    let (agent, avoided) = (admin.node.name().to_owned(), catalog.avoided(service));
    let stale_members = catalog.stale_members(None);
    // The search for failed deploys visits all members, and most lists do not need it.
    let (mut roles, mut failed_deploys) = (catalog.roles(tags), None);
    move |listing| {
        let mut instance = listing.info();
        let status = instance.status.as_str();
        instance.reason = instance.reason.map(|it| grant.shown_reason(status, &it).to_owned());
        let (is_own, right) = (instance.member == agent, grant.right_to_output());
        let own =
            if is_own { catalog.own_services_for(Some(&instance.id), right).pop() } else { None };
        let checks = own.map(|own| own.checks).unwrap_or_default();
        let avoided = avoided.get(&(instance.member.clone(), instance.id.clone()));
        let stale = stale_members.binary_search(&instance.member).is_ok();
        let (priority, avoided) = (instance.shown_priority(), avoided.map(ToString::to_string));
        let role = roles.of(&listing).map(|it| it.as_str().to_owned());
        let failed_deploy = instance.status == Status::Maintenance
            && failed_deploys
                .get_or_insert_with(|| catalog.hosts_of_failed_deploys())
                .contains(&(instance.service.clone(), instance.member.clone()));
        InstanceBody { instance, priority, checks, avoided, stale, role, failed_deploy }
    }
}

/// Returns the instances of a live or dead member, if it has any. O(n) in all instances.
pub(crate) fn instances_of(admin: &Admin, member: &str, grant: Grant) -> Option<JsonText> {
    let catalog = admin.catalog.as_ref()?;
    let of_member = |all: Listings| {
        let member = member.to_owned();
        let mut listings = all.filter(move |it| it.member() == member).peekable();
        listings.peek().is_some().then_some(listings)
    };
    // An isolated agent keeps the instances of a dead member for its clients too.
    let dead = of_member(catalog.dead_listings(None));
    let shown = dead.or_else(|| of_member(catalog.listings(None)))?;
    Some(json_list(shown.map(to_body(admin, catalog.clone(), None, &[], grant))))
}
