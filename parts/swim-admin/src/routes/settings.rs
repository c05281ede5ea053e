//! `GET /v1/settings`: the settings that the operator has given.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use schemars::JsonSchema;
use serde::Serialize;

use crate::Shared;
use crate::openapi::Operation;

/// Answer to `GET /v1/settings`.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Settings")]
pub(crate) struct SettingsBody {
    /// The settings in effect that a flag, a variable or a file has given, as text by their keys.
    /// Metadata, handlers and services have no value here, because they may contain secrets. Empty
    /// if the API is embedded in a service.
    settings: BTreeMap<String, String>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "getSettings", "Get the settings that the operator has given")
        .json::<SettingsBody>("The settings.")
}

pub(crate) async fn settings(State(admin): Shared) -> Json<SettingsBody> {
    Json(SettingsBody { settings: admin.settings.given.borrow().clone() })
}
