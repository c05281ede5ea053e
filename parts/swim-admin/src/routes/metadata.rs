//! `PUT /v1/metadata`: changes the agent's metadata.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_cluster::swim_core::MetadataError;
use swim_cluster::{SaveError, UpdateMetadataError};
use swim_util::client::Client;

use crate::Shared;
use crate::body::RequestBody;
use crate::error::ApiError;
use crate::openapi::Operation;

/// Body of `PUT /v1/metadata`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with set, remove or both")]
pub struct MetadataRequest {
    /// Pairs to add or replace. A key must not be empty or begin with `swim.`.
    #[serde(default)]
    #[schemars(extend("propertyNames" = { "minLength": 1 }))]
    pub set: BTreeMap<String, String>,
    /// Keys to remove. Unknown keys are ignored.
    #[serde(default)]
    pub remove: Vec<String>,
}

/// Answer to `PUT /v1/metadata`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MetadataResult")]
pub struct MetadataBody {
    /// The new metadata of the agent.
    pub metadata: BTreeMap<String, String>,
    /// Why the data directory lacks the change so far. A restart would lose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_stored: Option<String>,
    /// Removed keys that the configuration has, with the event that brings them back: `restart` or
    /// `new_value` in the configuration.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub returns: BTreeMap<String, String>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "changeMetadata", "Change the metadata of the agent")
        .details("Keys that the request does not name keep their values.")
        .body::<MetadataRequest>()
        .json::<MetadataBody>("The metadata has changed.")
        .error(400, "A key is empty or reserved, or it is in both `set` and `remove`.")
        .error(400, "The metadata would exceed `protocol.metadata_limit`, by default 512 bytes.")
        .error(409, "The agent is leaving.")
}

/// Responds with the new metadata.
pub(crate) async fn change(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    RequestBody(MetadataRequest { set, remove }): RequestBody<MetadataRequest>,
) -> Result<Json<MetadataBody>, ApiError> {
    if let Some(key) = remove.iter().find(|key| set.contains_key(*key)) {
        return Err(ApiError::bad_request(format!("{key:?} is in both set and remove")));
    }
    if set.contains_key("") {
        return Err(ApiError::bad_request("set: a key must not be empty"));
    }
    let set = set.into_iter().map(|(key, value)| (key, Some(value)));
    let node = admin.node.for_client(client.name());
    node.patch_metadata(set.chain(remove.iter().map(|key| (key.clone(), None)))).await?;
    let (returned_by, not_stored) = match admin.node.save().await {
        // An agent that stops stores all changes at the end.
        Ok(()) | Err(SaveError::Stopped(_)) => ("new_value", None),
        Err(SaveError::NoDirectory) => ("restart", None),
        Err(error) => ("new_value", Some(error.to_string())),
    };
    let mut returns = BTreeMap::new();
    // The change applies even if the agent has stopped since.
    if let Ok(info) = admin.node.info().await {
        let (_, hidden) = info.overlay.keys();
        for key in remove.into_iter().filter(|key| hidden.contains(&key.as_str())) {
            returns.insert(key, returned_by.to_owned());
        }
    }
    let metadata = admin.node.members().local().metadata.clone();
    Ok(Json(MetadataBody { metadata, not_stored, returns }))
}

impl From<UpdateMetadataError> for ApiError {
    fn from(error: UpdateMetadataError) -> Self {
        let message = error.to_string();
        match error {
            UpdateMetadataError::Metadata(MetadataError::Left) => Self::conflict(message),
            UpdateMetadataError::Stopped(stopped) => stopped.into(),
            _ => Self::bad_request(message),
        }
    }
}
