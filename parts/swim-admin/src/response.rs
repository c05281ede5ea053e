//! Responses that take long to build, and streams of server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures_util::{Stream, StreamExt as _, stream};
use serde::Serialize;
use swim_cluster::swim_transport::internal::blocking;
use swim_util::input_end::InputEnd;
use swim_util::json::JsonText;
use tokio::runtime::Handle;

use crate::error::ApiError;

/// A silent stream sends a line this often, so that clients and proxies keep it open.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Without this header, nginx delays the lines of a stream until its buffer is full.
pub(crate) const UNBUFFERED: (&str, &str) = ("x-accel-buffering", "no");

/// Runs long work on another thread, because it must not block the thread that gossips.
pub(crate) async fn off_thread<R: Send + 'static>(
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R, ApiError> {
    let done = blocking::spawn(&Handle::current(), work).await;
    done.map_err(|_| ApiError::unavailable("the agent is shutting down"))
}

/// Builds and serializes a large JSON body on another thread.
pub(crate) async fn large_json<B: Serialize>(
    body: impl FnOnce() -> B + Send + 'static,
) -> Result<Response, ApiError> {
    off_thread(move || Json(body()).into_response()).await
}

pub(crate) fn json_text(value: &impl Serialize) -> JsonText {
    JsonText::raw(serde_json::to_vec(value).expect("keys are text"))
}

/// Returns a list whose items are made only when they are written.
pub(crate) fn json_list(items: impl Iterator<Item: Serialize> + Send + 'static) -> JsonText {
    JsonText::list(items.map(|it| json_text(&it)))
}

/// Writes a text on another thread. A short one is sent whole, and a long one while the client
/// reads it.
pub(crate) async fn chunked_json(text: JsonText) -> Result<Response, ApiError> {
    let body = match off_thread(|| text.write()).await? {
        (whole, None) => Body::from(whole),
        (first, rest) => {
            let rest = stream::try_unfold(rest, |rest| async {
                let Some(rest) = rest else { return Ok(None) };
                let written = off_thread(|| rest.write()).await;
                written.map(Some).map_err(|_| "the next chunk cannot be written")
            });
            Body::from_stream(stream::iter([Ok(first)]).chain(rest))
        }
    };
    Ok(([("content-type", "application/json")], body).into_response())
}

/// Extracts the end of the client's input. It never comes behind another server than ours.
pub(crate) struct EndOfInput(pub(crate) InputEnd);

impl<S: Sync> FromRequestParts<S> for EndOfInput {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(parts.extensions.get().cloned().unwrap_or_default()))
    }
}

/// Responds with server-sent events until the stream ends. After the end of the client's input, only
/// the events that are ready follow.
pub(crate) fn event_stream(
    events: impl Stream<Item = Event> + Send + 'static,
    input_end: InputEnd,
) -> Response {
    let events = stream::unfold((Box::pin(events), input_end), async |(mut events, input_end)| {
        let event = tokio::select! {
            biased;
            event = events.next() => event?,
            () = input_end.wait() => return None,
        };
        Some((event, (events, input_end)))
    });
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE_INTERVAL);
    ([UNBUFFERED], Sse::new(events.map(Ok::<_, Infallible>)).keep_alive(keep_alive)).into_response()
}
