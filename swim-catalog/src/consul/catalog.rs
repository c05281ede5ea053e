//! `/v1/catalog`: the members and the instances of the cluster, without their health.

use std::collections::BTreeSet;

use axum::extract::{Path, State};
use axum::http::Uri;
use serde_json::{Value, json};
use swim_util::json::JsonText;

use super::api::{self, Answer, Api};
use super::bodies::{self, View};
use super::nearness::Nearness;
use super::rights::Caller;
use super::watchers::Topic;
use crate::view::index::Index;
use crate::view::listing::{Listing, Listings};

pub(super) async fn datacenters(State(api): State<Api>, uri: Uri) -> Answer {
    api.parameters(&uri, &[])?;
    Ok(api::json(bodies::text(json!([api.catalog.node().cluster()]))))
}

pub(super) async fn nodes(caller: Caller, State(api): State<Api>, uri: Uri) -> Answer {
    let parameters = api.parameters(&uri, &["near", "node-meta", "filter"])?;
    let body = |policy, view: View| {
        let mut names = view.member_names();
        if parameters.nearest_first {
            names.sort_by_cached_key(|name| Nearness::of(name, &view.members, policy));
        }
        let row =
            move |name: String| Some(json!(view.node(&name, view.member(&name)?.address().ip())));
        Ok(bodies::list(parameters.filter.apply(names.into_iter().filter_map(row))?))
    };
    api.answer(caller, &parameters, Topic::Members, |index| index.policy, body).await
}

pub(super) async fn node(
    caller: Caller,
    State(api): State<Api>,
    Path(name): Path<String>,
    uri: Uri,
) -> Answer {
    answer_node(caller, &api, &name, &uri, |rows| bodies::object("ID", rows), Value::Null).await
}

pub(super) async fn node_services(
    caller: Caller,
    State(api): State<Api>,
    Path(name): Path<String>,
    uri: Uri,
) -> Answer {
    answer_node(caller, &api, &name, &uri, bodies::list, json!({"Node": null, "Services": null}))
        .await
}

/// Answers with a member and its instances, which `collect` puts together.
async fn answer_node(
    caller: Caller,
    api: &Api,
    name: &str,
    uri: &Uri,
    collect: fn(Box<dyn Iterator<Item = Value> + Send>) -> JsonText,
    if_unknown: Value,
) -> Answer {
    let parameters = api.parameters(uri, &["filter"])?;
    let body = |all: Listings, view: View| {
        let Some(member) = view.find_member(name) else { return Ok(bodies::text(if_unknown)) };
        let node = json!(view.node(member.name(), member.address().ip()));
        let name = member.name().to_owned();
        let instances = all.filter(move |it| it.member() == name);
        let rows = instances.map(move |it| json!(view.service(&it.info())));
        let services = collect(Box::new(parameters.filter.apply(rows)?));
        Ok(JsonText::object([("Node", bodies::text(node)), ("Services", services)].into_iter()))
    };
    api.answer(caller, &parameters, Topic::Member(name.to_owned()), Index::all, body).await
}

/// Lists each service with the tags of its instances.
pub(super) async fn services(caller: Caller, State(api): State<Api>, uri: Uri) -> Answer {
    let parameters = api.parameters(&uri, &["node-meta", "filter"])?;
    let body = |all: Listings, view: View| {
        let (filter, has_criteria) = (parameters.filter.clone(), parameters.has_own_criteria());
        if let Some(first) = all.iter().next() {
            filter.check(&view.catalog_entry(&first.info()))?;
        }
        let field = move |(_, found): (String, Listings)| {
            let is_selected = |it: &&Listing| {
                !has_criteria
                    || view.selects(it.member()) && filter.accepts(&view.catalog_entry(&it.info()))
            };
            let name = view.name(&found.iter().find(is_selected)?.info()).to_owned();
            if !has_criteria {
                return Some((name, bodies::list(found.tags().map(Value::from))));
            }
            let tags: BTreeSet<_> =
                found.iter().filter(is_selected).flat_map(|it| it.info().tags).collect();
            Some((name, bodies::list(tags.into_iter().map(Value::from))))
        };
        Ok(JsonText::object(all.by_service().filter_map(field)))
    };
    api.answer(caller, &parameters, Topic::Definitions, Index::all, body).await
}

pub(super) async fn service(
    caller: Caller,
    State(api): State<Api>,
    Path(name): Path<String>,
    uri: Uri,
) -> Answer {
    let parameters = api.parameters(&uri, &["tag", "near", "node-meta", "filter"])?;
    let row = |view: &View, it: Listing| bodies::bytes(view.catalog_entry(&it.info()));
    api.answer_instances(caller, &name, &parameters, row).await
}
