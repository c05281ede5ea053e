//! `POST /v1/reload`: makes the program read its configuration again.

use axum::extract::{Request, State};
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use swim_util::client::Client;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::oneshot;

use crate::error::ApiError;
use crate::openapi::Operation;
use crate::{Shared, body};

/// A request to reload.
pub struct ReloadRequest {
    pub client: Client,
    /// Gets the result, or the reason for a rejection.
    pub answer: oneshot::Sender<Result<ReloadBody, String>>,
}

/// Answer to `POST /v1/reload`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReloadResult")]
pub struct ReloadBody {
    /// The first path of `--config`. Without one, that of the keyring, certificate or token.
    pub file: String,
    /// Keys of the settings that have changed since the last reload, and now apply. A file with
    /// new keys, tokens or certificates counts as a change of its setting.
    pub applied: Vec<String>,
    /// Keys of the settings that differ from those of the start, and apply at the next one.
    pub needs_restart: Vec<String>,
    /// Parts of the configuration that are valid, but probably mistakes.
    pub warnings: Vec<String>,
    /// Why the agent has applied only a part: all but the certificate, or only the tokens.
    pub refused: Option<String>,
}

pub(crate) fn describe() -> Operation {
    Operation::new("agent", "reload", "Read the configuration again")
        .details("This does the same as SIGHUP. A request body is ignored.")
        .json::<ReloadBody>("The configuration is valid, and the agent has applied it.")
        .body_limit_error()
        .error(409, "Nothing has changed: the configuration has errors, or the agent has none.")
        .error(503, "Other reloads are waiting, or the agent is leaving.")
}

pub(crate) async fn reload(
    State(admin): Shared,
    Extension(client): Extension<Client>,
    request: Request,
) -> Result<Json<ReloadBody>, ApiError> {
    body::discard(request).await?;
    let no_configuration = || ApiError::conflict("only `swim agent` has a configuration to reload");
    let is_leaving = || ApiError::unavailable("the agent is leaving its cluster");
    let (answer, result) = oneshot::channel();
    match admin
        .reload
        .as_ref()
        .ok_or_else(no_configuration)?
        .try_send(ReloadRequest { client, answer })
    {
        Ok(()) => {}
        Err(TrySendError::Full(_)) => {
            return Err(admin.drop_request("too many reloads are waiting"));
        }
        Err(TrySendError::Closed(_)) => return Err(is_leaving()),
    }
    let result = result.await.map_err(|_| is_leaving())?;
    result.map(Json).map_err(|why| ApiError::conflict(format!("nothing was changed: {why}")))
}
