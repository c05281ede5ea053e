//! `/v1/kv`: the keys and values of all members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response, sse};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::{StreamExt as _, stream};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use swim_cluster::internal::{Knowledge, LastingKeys, StoreError};
use swim_cluster::kv::{Copies, KvError, MAX_KEY, MAX_VALUE, Update, WriteError};
use swim_util::json::JsonText;
use tokio::time::timeout;

use crate::body::{LargeBody, Parameters};
use crate::openapi::Operation;
use crate::payload::PayloadBody;
use crate::response::{EndOfInput, chunked_json, event_stream, json_list, off_thread};
use crate::routes::events::too_many_streams;
use crate::{Admin, ApiError, Shared};

/// Begins the keys that only the agent writes, such as its services.
const RESERVED: &str = "swim.";
/// Time for which a read waits for the first fetch, which ends a moment after the agent is ready.
const FETCH_WAIT: Duration = Duration::from_secs(1);

/// A key of a member. It has no value if it was removed.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Entry")]
pub struct EntryBody {
    pub member: String,
    pub key: String,
    /// The version of all of the member's keys; 0 if they are gone.
    pub version: u64,
    /// The value, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The value in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("contentEncoding" = "base64"))]
    pub value_base64: Option<String>,
    /// Set in a stream if the key was removed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
}

impl EntryBody {
    pub fn new(member: &str, version: u64, key: &str, value: Option<&[u8]>) -> Self {
        let PayloadBody { payload, payload_base64 } =
            value.map(|value| PayloadBody::new(value.to_vec())).unwrap_or_default();
        let (member, key, removed) = (member.to_owned(), key.to_owned(), value.is_none());
        Self { member, key, version, value: payload, value_base64: payload_base64, removed }
    }
}

/// Answer to `GET /v1/kv`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "EntryList")]
pub struct EntriesBody {
    /// Sorted by member and key.
    pub entries: Vec<EntryBody>,
    /// The number of entries without `limit`.
    pub total: usize,
    /// Whether the agent may reach only a part of its cluster, so that the keys of other members
    /// may be old or missing. `GET /v1/info` has the cause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
    /// The selected members whose latest keys do not arrive. Their entries are old or missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale_members: Vec<String>,
    /// The first 16 members that the agent awaits after its restart. The list lacks their keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited_members: Vec<String>,
}

/// Body of `PUT /v1/kv`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default, expecting = "an object with set, set_base64 and remove")]
pub struct WriteRequest {
    /// Keys with their new values as text.
    #[schemars(extend("propertyNames" = key_schema()))]
    pub set: BTreeMap<String, String>,
    /// Keys with their new values in base64 with padding.
    #[schemars(extend("propertyNames" = key_schema()))]
    pub set_base64: BTreeMap<String, String>,
    /// Keys to remove. Unknown keys are ignored.
    #[schemars(inner(length(min = 1, max = MAX_KEY)))]
    pub remove: Vec<String>,
    /// True keeps the new values out of the data directory, so these keys end with the agent's
    /// process. Stored values of the same keys are removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ephemeral: bool,
}

fn key_schema() -> Value {
    json!({ "minLength": 1, "maxLength": MAX_KEY })
}

/// Answer to `PUT /v1/kv`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WriteResult")]
pub struct WrittenBody {
    /// Name of the agent.
    pub member: String,
    /// The version of its keys that has all of the changes.
    pub version: u64,
    /// The keys of `remove` that did not exist.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub absent: BTreeSet<String>,
}

/// Selects keys.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Selection {
    /// Selects the keys of this member. The default is all members.
    member: Option<String>,
    /// Selects the keys that begin with this text.
    #[serde(default)]
    prefix: String,
    /// Maximum number of entries.
    #[schemars(range(max = usize::MAX))]
    limit: Option<usize>,
    /// False leaves out the keys of swim itself, which begin with `swim.`.
    reserved: Option<bool>,
}

impl Selection {
    fn has(&self, member: &str) -> bool {
        self.member.as_ref().is_none_or(|wanted| wanted == member)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OneKey {
    /// Name of the member that has written the key.
    member: String,
    /// The whole key.
    key: String,
}

pub(crate) fn describe_list() -> Operation {
    Operation::new("kv", "listEntries", "List the keys and values of all members")
        .query::<Selection>()
        .json::<EntriesBody>("The selected entries, from the copies that this agent has.")
        .error(503, "The agent has not fetched the keys of the selected members yet.")
}

/// Responds with the selected keys and their values.
pub(crate) async fn list(
    State(admin): Shared,
    Parameters(selection): Parameters<Selection>,
) -> Result<Response, ApiError> {
    let kv = admin.node.kv();
    let is_own = selection.member.as_deref() == Some(admin.node.name());
    let has_copy = selection.member.as_ref().is_some_and(|member| kv.of(member).is_some());
    if !is_own && !has_copy {
        require_fetch(&admin).await?;
    }
    let awaited = super::health::awaited_members(&admin).await;
    let (progress, copies) = (kv.views().borrow().progress.clone(), kv.all());
    let is_stale = !is_own && progress.is_stale();
    chunked_json(off_thread(move || entries(&copies, selection, is_stale, awaited)).await?).await
}

/// Fails if a list would lack the keys of the other members, and could not name them as awaited.
async fn require_fetch(admin: &Admin) -> Result<(), ApiError> {
    let mut views = admin.node.kv().views();
    let fetch = views.wait_for(|view| {
        let is_awaiting = view.progress.knowledge == Knowledge::Awaiting;
        view.progress.is_synced || is_awaiting && view.members.awaits_members()
    });
    let has_ended = timeout(FETCH_WAIT, fetch).await.is_ok();
    // A node without keys and values never fetches any.
    if has_ended || admin.node.kv().stats().await.is_err() {
        return Ok(());
    }
    let Some(cause) = views.borrow().progress.error.clone() else { return Ok(()) };
    Err(ApiError::busy(format!("this agent has not fetched the keys of the others yet: {cause}")))
}

/// Returns the text of an [`EntriesBody`].
fn entries(
    copies: &Copies,
    selection: Selection,
    is_stale: bool,
    awaited: Vec<String>,
) -> JsonText {
    let selected = copies.iter().filter(|(member, _)| selection.has(member));
    let members: Vec<_> = selected.map(|(name, keys)| (name.to_owned(), keys.clone())).collect();
    let stale = Vec::from_iter(copies.stale().filter(|it| selection.has(it)).map(str::to_owned));
    let lists = [("stale_members", stale), ("awaited_members", awaited)].into_iter();
    let lists = lists.filter(|(_, list)| !list.is_empty());
    let lists = lists.map(|(name, list)| (name, json_list(list.into_iter())));
    let Selection { prefix, limit, reserved, .. } = selection;
    let is_shown = move |key: &str| reserved != Some(false) || !key.starts_with(RESERVED);
    let all = members.iter().flat_map(|(_, keys)| keys.prefix(&prefix));
    let total = all.filter(|(key, _)| is_shown(key)).count();
    let entries = members.into_iter().flat_map(move |(member, keys)| {
        let entries = keys.entries(&prefix).filter(move |it| is_shown(it.key()));
        entries.map(move |it| EntryBody::new(&member, keys.version(), it.key(), Some(it.value())))
    });
    let entries = json_list(entries.take(limit.unwrap_or(usize::MAX)));
    JsonText::object(
        [("entries", entries), ("total", JsonText::raw(total.to_string()))]
            .into_iter()
            .chain(is_stale.then(|| ("stale", JsonText::raw("true".to_owned()))))
            .chain(lists),
    )
}

pub(crate) fn describe_value() -> Operation {
    Operation::new("kv", "getValue", "Get one value")
        .query::<OneKey>()
        .content(&["application/octet-stream"], "The bytes of the value.")
        .error(404, "No member has this name, or the member does not have this key.")
        .error(503, "The agent has just started, and may not have the keys of this member yet.")
}

/// Responds with the bytes of one value.
pub(crate) async fn value(
    State(admin): Shared,
    Parameters(OneKey { member, key }): Parameters<OneKey>,
) -> Result<Response, ApiError> {
    let view = admin.node.kv().views().borrow().clone();
    let Some(value) = view.copies.of(&member).and_then(|keys| keys.get(&key)) else {
        let may_exist = view.progress.knowledge.is_partial() && view.copies.of(&member).is_none()
            && member != admin.node.name()
            // A node without keys and values never fetches any.
            && admin.node.kv().stats().await.is_ok();
        if may_exist && let Some(cause) = &view.progress.error {
            let error = format!("this agent has not fetched the keys of {member:?} yet: {cause}");
            return Err(ApiError::busy(error));
        }
        return Err(match view.members.views().get(&member) {
            Some(_) => ApiError::not_found(format!("{member:?} has no key {key:?}")),
            None => ApiError::not_found(format!("no member is named {member:?}")),
        });
    };
    // A browser must not run a value as a page.
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, value.to_vec()).into_response())
}

pub(crate) fn describe_write() -> Operation {
    Operation::new("kv", "writeEntries", "Set and remove keys of this agent")
        .details("Other members receive all changes of one request together.")
        .large_body::<WriteRequest>()
        .json::<WrittenBody>(
            "This agent has applied the changes. With a data directory, they are on disk.",
        )
        .error(400, &format!("A key is not 1 to {MAX_KEY} bytes long."))
        .error(400, &format!("A key begins with `{RESERVED}`, or is in more than one field."))
        .error(400, &format!("A value is longer than {MAX_VALUE} bytes, or is invalid base64."))
        .error(409, "The keys would exceed `kv_member_limit` or `kv_total_limit`.")
        .error(503, "The data directory cannot be written. Nothing has changed.")
        .error(504, "The disk hangs or fails, and the changes may still apply. Repeating is safe.")
}

/// Changes keys of this agent, as one version.
pub(crate) async fn write(
    State(admin): Shared,
    LargeBody(request): LargeBody<WriteRequest>,
) -> Result<Json<WrittenBody>, ApiError> {
    let mut changes: BTreeMap<String, Option<Vec<u8>>> =
        request.remove.into_iter().map(|key| (key, None)).collect();
    let texts = request.set.into_iter().map(|(key, text)| (key, Ok(text.into_bytes())));
    let encoded = request.set_base64.into_iter().map(|(key, text)| (key, STANDARD.decode(text)));
    for (key, value) in texts.chain(encoded) {
        let invalid =
            |why: &dyn std::fmt::Display| ApiError::bad_request(format!("key {key:?}: {why}"));
        if changes.contains_key(&key) {
            return Err(invalid(&"it is in more than one of set, set_base64 and remove"));
        }
        let value = value.map_err(|error| invalid(&error))?;
        changes.insert(key, Some(value));
    }
    if let Some(key) = changes.keys().find(|key| key.starts_with(RESERVED)) {
        return Err(ApiError::bad_request(format!(
            "key {key:?}: {RESERVED} begins the keys of swim itself"
        )));
    }
    let (kv, member) = (admin.node.kv(), admin.node.name().to_owned());
    let before = kv.of(&member).unwrap_or_default();
    let absent = changes.iter().filter(|(key, value)| value.is_none() && before.get(key).is_none());
    let absent = absent.map(|(key, _)| key.clone()).collect();
    let written = admin.stored_keys.write(changes, request.ephemeral).await;
    let version = written.map_err(|error| match &error {
        StoreError::Keys(error) => api_error(error, admin.has_flags()),
        StoreError::Failed(_) => ApiError::unavailable(error.to_string()),
        StoreError::OutcomeOpen(_) => ApiError::new(StatusCode::GATEWAY_TIMEOUT, error.to_string()),
    })?;
    Ok(Json(WrittenBody { version, member, absent }))
}

pub(crate) fn describe_watch() -> Operation {
    // The handler rejects `limit`, so the parameters are not all those of `Selection`.
    let text = || json!({ "type": "string" });
    Operation::new("kv", "watchEntries", "Follow the keys and values of all members")
        .parameter("query", "member", "Selects the keys of this member.", text())
        .parameter("query", "prefix", "Selects the keys that begin with this text.", text())
        .events::<EntryBody>("Server-sent events: the entries that exist, and then their changes.")
        .error(400, "A parameter is unknown or repeated.")
        .error(503, &too_many_streams())
}

/// Streams the selected keys, and then their changes.
pub(crate) async fn watch(
    State(admin): Shared,
    EndOfInput(input_end): EndOfInput,
    Parameters(selection): Parameters<Selection>,
) -> Result<Response, ApiError> {
    if selection.limit.is_some() {
        return Err(ApiError::bad_request("limit: a stream has no limit"));
    }
    let mut keys = LastingKeys::new(&admin.node);
    let first = stream::iter([keys.current()]);
    let reader = (keys, admin.open_stream()?);
    let later = stream::unfold(reader, async |mut it| Some((it.0.changed().await?, it)));
    let (prefix, mut sent) = (selection.prefix.clone(), Copies::default());
    let updates = first.chain(later).flat_map(move |keys| {
        let updates = keys.updates_since(&sent, &prefix);
        sent = keys;
        stream::iter(updates)
    });
    let updates = updates.filter(move |update| std::future::ready(selection.has(&update.member)));
    let events = updates.flat_map(|Update { member, version, changes, .. }| {
        stream::iter(changes).map(move |change| {
            let body = EntryBody::new(&member, version, change.key(), change.value());
            // This cannot fail: `serde_json` rejects only maps whose keys are not text.
            sse::Event::default().json_data(body).unwrap_or_default()
        })
    });
    Ok(event_stream(events, input_end))
}

pub(super) fn api_error(error: &KvError, has_flags: bool) -> ApiError {
    let flag = match error {
        KvError::Refused(WriteError::MemberLimit { .. }) => "kv_member_limit, --kv-member-limit",
        KvError::Refused(WriteError::TotalLimit { .. }) => "kv_total_limit, --kv-total-limit",
        KvError::Refused(_) => return ApiError::bad_request(error.to_string()),
        _ => return ApiError::unavailable(error.to_string()),
    };
    let setting = if has_flags { flag } else { "NodeBuilder::kv" };
    ApiError::conflict(format!("{error} ({setting})"))
}
