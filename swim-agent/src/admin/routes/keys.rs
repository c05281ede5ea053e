//! `GET /v1/keys`, `POST /v1/keys/install`, `/v1/keys/use` and `/v1/keys/remove`: encryption keys
//! by their IDs. No response contains a key.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use swim_cluster::keys::{Key, KeyId, KeyReport, KeysError, MemberKeys, Zeroizing};

use crate::admin::Shared;
use crate::admin::body::SecretBody;
use crate::admin::error::ApiError;

/// Answer to `GET /v1/keys`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeysBody {
    /// Number of members, including dead ones that may come back.
    pub(crate) members: usize,
    /// The keys of all members, those of this agent first.
    pub(crate) keys: Vec<KeyBody>,
    /// Number of members per mode: `accept`, `send` or `require`.
    pub(crate) sealing: BTreeMap<String, usize>,
    /// Members that have not answered, each with the reason.
    pub(crate) unconfirmed: BTreeMap<String, String>,
}

/// A key without its secret.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeyBody {
    pub(crate) id: String,
    pub(crate) algorithm: String,
    /// Number of members that can decrypt with this key.
    pub(crate) held: usize,
    /// Number of members that encrypt with this key.
    pub(crate) primary: usize,
}

/// Body of `POST /v1/keys/install`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with key")]
pub(crate) struct InstallRequest {
    /// `ALGORITHM:BASE64`.
    #[serde(serialize_with = "write_secret", deserialize_with = "read_secret")]
    pub(crate) key: Zeroizing<String>,
}

/// Body of `POST /v1/keys/use` and `POST /v1/keys/remove`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id")]
pub(crate) struct IdRequest {
    pub(crate) id: String,
    /// Changes the key even if members lose contact.
    #[serde(default)]
    pub(crate) force: bool,
}

/// Result of a key change.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChangeBody {
    pub(crate) id: String,
    pub(crate) confirmed: usize,
    /// Number of members, including dead ones that may come back.
    pub(crate) members: usize,
    /// Members that have not confirmed the change, each with the reason.
    pub(crate) unconfirmed: BTreeMap<String, String>,
    /// Members that left in the last hour, and so miss the change.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) left: BTreeSet<String>,
}

fn write_secret<S: Serializer>(text: &Zeroizing<String>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(text)
}

fn read_secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Zeroizing<String>, D::Error> {
    String::deserialize(deserializer).map(Zeroizing::new)
}

/// Responds with the keys that members have.
pub(crate) async fn list(State(admin): Shared) -> Result<Json<KeysBody>, ApiError> {
    let report = admin.node.keys().await?;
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

/// Adds a key that all members can decrypt with.
pub(crate) async fn install(
    State(admin): Shared,
    SecretBody(InstallRequest { key }): SecretBody<InstallRequest>,
) -> Result<Json<ChangeBody>, ApiError> {
    let key = key.parse::<Key>().map_err(|error| ApiError::bad_request(format!("key: {error}")))?;
    let report = admin.node.install_key(&key).await?;
    Ok(change_body(key.id(), &report, |keys| keys.holds(key.id())))
}

/// Makes all members encrypt with a key.
pub(crate) async fn use_key(
    State(admin): Shared,
    SecretBody(request): SecretBody<IdRequest>,
) -> Result<Json<ChangeBody>, ApiError> {
    let id = parse_id(&request)?;
    let report = admin.node.use_key(id, request.force).await?;
    Ok(change_body(id, &report, |keys| keys.uses(id)))
}

/// Removes a key from all members.
pub(crate) async fn remove(
    State(admin): Shared,
    SecretBody(request): SecretBody<IdRequest>,
) -> Result<Json<ChangeBody>, ApiError> {
    let id = parse_id(&request)?;
    let report = admin.node.remove_key(id, request.force).await?;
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

impl From<KeysError> for ApiError {
    fn from(error: KeysError) -> Self {
        match error {
            KeysError::Stopped(stopped) => stopped.into(),
            KeysError::Ask(error) => error.into(),
            _ => Self::conflict(error.to_string()),
        }
    }
}
