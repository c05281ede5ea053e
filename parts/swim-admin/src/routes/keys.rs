//! `GET /v1/keys`, `POST /v1/keys/install`, `/v1/keys/use` and `/v1/keys/remove`: encryption keys
//! by their IDs. No response contains a key.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::State;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use swim_cluster::keys::{Key, KeyId, KeyReport, KeysError, MemberKeys, Zeroizing};
use swim_util::client::Client;

use crate::body::SecretBody;
use crate::error::ApiError;
use crate::openapi::Operation;
use crate::{Admin, Shared, flags};

/// An algorithm and 32 bytes in base64. The last digit holds only four bits.
const KEY_PATTERN: &str = "^(aes-256-gcm|chacha20-poly1305):[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$";

/// Answer to `GET /v1/keys`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KeyList")]
pub struct KeysBody {
    /// Number of members, including dead ones that may come back.
    pub members: usize,
    /// The keys of all members, those of this agent first.
    pub keys: Vec<KeyBody>,
    /// Number of members per mode: `accept`, `send` or `require`.
    pub sealing: BTreeMap<String, usize>,
    /// Members that have not answered, each with the reason.
    pub unconfirmed: BTreeMap<String, String>,
}

/// A key without its secret.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Key")]
pub struct KeyBody {
    /// Eight hexadecimal digits.
    pub id: String,
    /// `aes-256-gcm` or `chacha20-poly1305`.
    pub algorithm: String,
    /// Number of members that can decrypt with this key.
    pub held: usize,
    /// Number of members that encrypt with this key.
    pub primary: usize,
}

/// Body of `POST /v1/keys/install`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with key")]
#[schemars(rename = "InstallKeyRequest")]
pub struct InstallRequest {
    /// `ALGORITHM:BASE64`, as `swim keygen` prints it.
    #[serde(serialize_with = "write_secret", deserialize_with = "read_secret")]
    #[schemars(with = "String", pattern(KEY_PATTERN))]
    pub key: Zeroizing<String>,
}

/// Body of `POST /v1/keys/use` and `POST /v1/keys/remove`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with id")]
#[schemars(rename = "KeyRequest")]
pub struct IdRequest {
    /// ID of the key, as `GET /v1/keys` lists it.
    #[schemars(pattern("^[0-9a-fA-F]{8}$"))]
    pub id: String,
    /// Changes the key even if members lose contact.
    #[serde(default)]
    pub force: bool,
}

/// Result of a key change.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "KeyChange")]
pub struct ChangeBody {
    /// ID of the key.
    pub id: String,
    /// Number of members that have confirmed the change.
    pub confirmed: usize,
    /// Number of members, including dead ones that may come back.
    pub members: usize,
    /// Members that have not confirmed the change, each with the reason.
    pub unconfirmed: BTreeMap<String, String>,
    /// Members that left in the last hour, and so miss the change.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub left: BTreeSet<String>,
}

fn write_secret<S: Serializer>(text: &Zeroizing<String>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(text)
}

fn read_secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Zeroizing<String>, D::Error> {
    String::deserialize(deserializer).map(Zeroizing::new)
}

/// Starts the description of an operation that asks all members.
fn operation(id: &str, summary: &str) -> Operation {
    Operation::new("encryption", id, summary)
        .details("The agent asks all members, and waits for those that do not answer at once.")
        .error(409, "The agent has no keyring, still sends plaintext, or is leaving.")
        .error(503, "Too many events and queries are waiting. Nothing was sent.")
}

/// Starts the description of an operation that changes all keyrings.
fn change_operation(id: &str, summary: &str) -> Operation {
    operation(id, summary)
        .json::<ChangeBody>("The change is complete only if `unconfirmed` is empty.")
        .error(400, "The key or the ID has the wrong format.")
        .error(409, "The keyring of the agent rejects the change, or cannot be written.")
}

pub(crate) fn describe_list() -> Operation {
    operation("listKeys", "List the encryption keys of all members")
        .json::<KeysBody>("The IDs of the keys. No response contains a key.")
}

/// Responds with the keys that members have.
pub(crate) async fn list(State(admin): Shared) -> Result<Json<KeysBody>, ApiError> {
    let report = admin.node.keys().await.map_err(|it| api_error(&admin, it))?;
    let own = report.members.get(admin.node.name());
    let mut keys: Vec<KeyBody> = Vec::new();
    for member in own.into_iter().chain(report.members.values()) {
        for (id, algorithm) in &member.keys {
            let id_text = id.to_string();
            if keys.iter().any(|key| key.id == id_text) {
                continue;
            }
            keys.push(KeyBody {
                id: id_text,
                algorithm: algorithm.to_string(),
                held: report.holding(*id),
                primary: report.using(*id),
            });
        }
    }
    let mut sealing = BTreeMap::new();
    for member in report.members.values() {
        *sealing.entry(member.sealing.name().to_owned()).or_default() += 1;
    }
    let members = report.total();
    Ok(Json(KeysBody { members, keys, sealing, unconfirmed: report.silent }))
}

pub(crate) fn describe_install() -> Operation {
    change_operation("installKey", "Add a key that all members can decrypt with")
        .details("Send keys only over loopback, a Unix socket or TLS.")
        .body::<InstallRequest>()
}

/// Adds a key that all members can decrypt with.
pub(crate) async fn install(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    SecretBody(InstallRequest { key }): SecretBody<InstallRequest>,
) -> Result<Json<ChangeBody>, ApiError> {
    let key = key.parse::<Key>().map_err(|error| ApiError::bad_request(format!("key: {error}")))?;
    let node = admin.node.for_client(client.name());
    let report = node.install_key(&key).await.map_err(|it| api_error(&admin, it))?;
    Ok(change_body(key.id(), &report, |keys| keys.holds(key.id())))
}

pub(crate) fn describe_use() -> Operation {
    change_operation("useKey", "Make all members encrypt with a key")
        .body::<IdRequest>()
        .error(409, "The change could cut off a member, and `force` is not set.")
}

/// Makes all members encrypt with a key.
pub(crate) async fn use_key(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    SecretBody(request): SecretBody<IdRequest>,
) -> Result<Json<ChangeBody>, ApiError> {
    let id = parse_id(&request)?;
    let node = admin.node.for_client(client.name());
    let report = node.use_key(id, request.force).await.map_err(|it| api_error(&admin, it))?;
    Ok(change_body(id, &report, |keys| keys.uses(id)))
}

pub(crate) fn describe_remove() -> Operation {
    change_operation("removeKey", "Remove a key from all members")
        .body::<IdRequest>()
        .error(409, "The change could cut off a member, and `force` is not set.")
}

/// Removes a key from all members.
pub(crate) async fn remove(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    SecretBody(request): SecretBody<IdRequest>,
) -> Result<Json<ChangeBody>, ApiError> {
    let id = parse_id(&request)?;
    let node = admin.node.for_client(client.name());
    let report = node.remove_key(id, request.force).await.map_err(|it| api_error(&admin, it))?;
    Ok(change_body(id, &report, |keys| !keys.holds(id)))
}

fn parse_id(request: &IdRequest) -> Result<KeyId, ApiError> {
    // The error must not quote the ID, because users may have sent the key itself.
    request.id.parse().map_err(|error| ApiError::bad_request(format!("id: {error}")))
}

fn change_body(
    id: KeyId,
    report: &KeyReport,
    is_changed: impl Fn(&MemberKeys) -> bool,
) -> Json<ChangeBody> {
    let unconfirmed = report.unconfirmed(is_changed);
    let members = report.total();
    let confirmed = members - unconfirmed.len();
    Json(ChangeBody {
        id: id.to_string(),
        confirmed,
        members,
        unconfirmed,
        left: report.left.clone(),
    })
}

fn api_error(admin: &Admin, error: KeysError) -> ApiError {
    match error {
        KeysError::Stopped(stopped) => stopped.into(),
        KeysError::Ask(error) => error.into(),
        KeysError::NoKeyring if admin.has_flags() => {
            ApiError::conflict(format!("this agent has no keyring{}", flags::hint(Some("seal"))))
        }
        KeysError::Unconfirmed { step, id, who } if admin.has_flags() => {
            let error = KeysError::describe_unconfirmed(step, id, &who, "--force");
            let hint = "`swim force-leave NAME` removes a member that will not return";
            ApiError::conflict(format!("{error}: {hint}"))
        }
        _ => ApiError::conflict(error.to_string()),
    }
}
