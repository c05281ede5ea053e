//! Reads parameters and JSON bodies within a size limit, with errors that name the wrong field.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use axum::body::HttpBody as _;
use axum::extract::{FromRequest, FromRequestParts, Query, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri, header};
use futures_util::StreamExt as _;
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::Admin;
use crate::error::ApiError;

/// Usual size limit in bytes. It is enough for some hundred addresses, and for far more metadata
/// than a member may have.
pub(crate) const USUAL_LIMIT: usize = 64 * 1024;
/// Maximum size in bytes of an oversized body that is read and discarded, so that the client can
/// read the error. The connection of a larger body is closed.
const DISCARD_LIMIT: usize = 64 * 1024 * 1024;
/// Maximum number of bodies above the usual size that are read at the same time.
pub(crate) const MAX_LARGE_BODIES: usize = 8;
/// Time limit for a large body that waits for a permit.
const LARGE_BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// Limits the number of large bodies that a listener has at a time.
pub(crate) struct LargeBodies {
    /// Size in bytes above which a body needs a permit.
    small: usize,
    permits: Semaphore,
    /// Counts the requests that got none.
    dropped: Arc<AtomicU64>,
}

impl LargeBodies {
    pub(crate) fn new(small: usize, count: usize, dropped: Arc<AtomicU64>) -> Self {
        Self { small, permits: Semaphore::new(count), dropped }
    }

    async fn acquire(&self) -> Result<SemaphorePermit<'_>, ApiError> {
        let Ok(Ok(permit)) = timeout(LARGE_BODY_TIMEOUT, self.permits.acquire()).await else {
            self.dropped.fetch_add(1, Relaxed);
            return Err(ApiError::busy("too many large requests at a time: try again"));
        };
        Ok(permit)
    }
}

/// JSON of the usual size.
pub(crate) struct RequestBody<T>(pub(crate) T);

/// JSON that may contain a secret. Errors never quote it, because the secret may be in any field.
#[cfg_attr(not(feature = "seal"), allow(dead_code, reason = "only the routes of keys read it"))]
pub(crate) struct SecretBody<T>(pub(crate) T);

/// JSON with a payload. The size limit is higher, because escapes can make a payload six times as
/// long.
pub(crate) struct LargeBody<T>(pub(crate) T);

/// The parameters in the URL of a request.
pub(crate) struct Parameters<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Parameters<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        parse_parameters(&parts.uri).map(Self)
    }
}

fn parse_parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, ApiError> {
    let Query(parameters) = Query::try_from_uri(uri).map_err(|rejection| {
        let text = rejection.body_text();
        let message = text.strip_prefix("Failed to deserialize query string: ");
        ApiError::new(rejection.status(), message.unwrap_or(&text))
    })?;
    Ok(parameters)
}

/// Returns the parameters of a URL, and separately the values of the one that may be repeated.
#[cfg(feature = "catalog")]
pub(crate) fn parameters_with_list<T: DeserializeOwned>(
    uri: &Uri,
    name: &str,
) -> Result<(T, Vec<String>), ApiError> {
    let pairs: Vec<(String, String)> = parse_parameters(uri)?;
    let list = pairs.into_iter().filter(|(key, _)| key == name).map(|(_, value)| value).collect();
    let others = uri.query().unwrap_or_default().split('&');
    let others: Vec<_> = others.filter(|pair| pair.split('=').next() != Some(name)).collect();
    let others = Uri::try_from(format!("/?{}", others.join("&")));
    let others = others.map_err(|error| ApiError::bad_request(error.to_string()))?;
    Ok((parse_parameters(&others)?, list))
}

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for RequestBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        parse(&json(request, USUAL_LIMIT, None).await?, true).map(Self)
    }
}

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for SecretBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> Result<Self, ApiError> {
        parse(&json(request, USUAL_LIMIT, None).await?, false).map(Self)
    }
}

impl<T: DeserializeOwned> FromRequest<Arc<Admin>> for LargeBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, admin: &Arc<Admin>) -> Result<Self, ApiError> {
        parse(&json(request, large_limit(admin), Some(&admin.large_bodies)).await?, true).map(Self)
    }
}

/// Returns the size limit of a [`LargeBody`] in bytes.
pub(crate) fn large_limit(admin: &Admin) -> usize {
    6 * admin.settings.event_limit + USUAL_LIMIT
}

/// Reads a body and checks that its content type is JSON.
async fn json(
    mut request: Request,
    limit: usize,
    large: Option<&LargeBodies>,
) -> Result<Vec<u8>, ApiError> {
    let content_type = match request.headers().get(header::CONTENT_TYPE) {
        Some(value) => String::from_utf8_lossy(value.as_bytes()).into_owned(),
        None => "missing".to_owned(),
    };
    let (bytes, _permit) = read(&mut request, limit, large).await?;
    let media_type = content_type.split(';').next().unwrap_or_default();
    if !media_type.trim().eq_ignore_ascii_case("application/json") {
        let message = format!("the content type is {content_type}, expected application/json");
        return Err(ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message));
    }
    Ok(bytes)
}

/// Reads and discards a body, because a client may read the response only after sending the body.
pub(crate) async fn discard(mut request: Request) -> Result<(), ApiError> {
    read(&mut request, USUAL_LIMIT, None).await.map(drop)
}

/// Like [`discard`], but keeps no byte in memory, and accepts any body.
#[cfg(feature = "catalog")]
pub(crate) async fn skip(request: &mut Request) {
    // Each body exceeds this limit.
    let _ = read(request, 0, None).await;
}

/// Takes the body. The result includes the permit that a large one needs.
///
/// # Errors
/// The body is too large or incomplete, or too many large ones are being read.
pub(crate) async fn read<'a>(
    request: &mut Request,
    limit: usize,
    large: Option<&'a LargeBodies>,
) -> Result<(Vec<u8>, Option<SemaphorePermit<'a>>), ApiError> {
    let announced = usize::try_from(request.body().size_hint().lower()).unwrap_or(usize::MAX);
    if announced > limit && request.headers().contains_key(header::EXPECT) {
        // The client waits for permission to send the body.
        return Err(too_large(announced, limit));
    }
    let mut parts = std::mem::take(request.body_mut()).into_data_stream();
    let mut bytes = Vec::new();
    let mut length = 0;
    let mut permit = None;
    while let Some(part) = parts.next().await {
        let part = part.map_err(|error| {
            ApiError::bad_request(format!("the body ended early, after {length} bytes: {error}"))
        })?;
        length += part.len();
        if announced > limit || length > limit {
            bytes = Vec::new();
            if length > limit.max(DISCARD_LIMIT) {
                break;
            }
            continue;
        }
        if let Some(large) = large
            && length > large.small
            && permit.is_none()
        {
            permit = Some(large.acquire().await?);
        }
        bytes.extend_from_slice(&part);
    }
    on_whole_request(request);
    if length > limit {
        return Err(too_large(length, limit));
    }
    Ok((bytes, permit))
}

/// Ends the time limit of the program's server for this request.
#[cfg_attr(not(feature = "server"), expect(unused_variables, reason = "a service has its own"))]
fn on_whole_request(request: &Request) {
    #[cfg(feature = "server")]
    if let Some(progress) = request.extensions().get::<crate::http::connection::Progress>() {
        progress.on_request();
    }
}

fn too_large(length: usize, limit: usize) -> ApiError {
    let message = format!("a body of {length} bytes is above the limit of {limit} bytes");
    ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, message)
}

/// Parses a body. Errors name the wrong field, and quote its value if `may_quote`.
fn parse<T: DeserializeOwned>(bytes: &[u8], may_quote: bool) -> Result<T, ApiError> {
    let not_utf8 =
        |_| ApiError::bad_request("the body is not UTF-8: send it as uncompressed UTF-8");
    let text = swim_cluster::utf8_text(bytes).map_err(not_utf8)?;
    let mut json = serde_json::Deserializer::from_str(text);
    let value = match serde_path_to_error::deserialize(&mut json) {
        Ok(value) => value,
        Err(error) => {
            let path = error.path().to_string();
            return Err(parse_error(&path, &error.into_inner(), may_quote));
        }
    };
    json.end().map_err(|error| parse_error(".", &error, may_quote))?;
    Ok(value)
}

/// Describes an error at a path, which is `.` for the whole body.
fn parse_error(path: &str, error: &serde_json::Error, may_quote: bool) -> ApiError {
    let message = error.to_string();
    if !error.is_data() {
        return ApiError::bad_request(format!("the body is not valid JSON: {message}"));
    }
    // A program has written the JSON, so the position would not help its user.
    let position = format!(" at line {} column {}", error.line(), error.column());
    let mut text = message.strip_suffix(&position).unwrap_or(&message).to_owned();
    if !may_quote && let Some((_, expected)) = text.rsplit_once(", expected ") {
        text = format!("expected {expected}");
    }
    text = text.replace("expected u8", "expected 0 to 255");
    text = text.replace("expected u64", "expected a whole number");
    // The client chose the name of an unknown field, so that name may be a secret too.
    let is_unknown_field = message.starts_with("unknown field");
    if path != "." && (may_quote || !is_unknown_field) {
        text = format!("{path}: {text}");
    }
    ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, text)
}
