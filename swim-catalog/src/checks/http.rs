//! Sends the request of an HTTP check, and reads the response.
//!
//! The status alone decides. The body is read all the same, because servers log an error if a
//! client hangs up early.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;

use hyper::StatusCode;
use hyper::body::{Body as _, Incoming};
use hyper::header::LOCATION;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use super::request::Request;
use super::{MAX_OUTPUT, Outcome};

/// Bytes of a body that are read.
const MAX_BODY: usize = 1 << 20;
/// Bytes of a body that are kept. Secrets are removed before the text is cut, so this is longer
/// than the output with the longest header.
const KEPT_BODY: usize = 4 * MAX_OUTPUT + 8_192;
/// Headers whose values are no secrets.
const PUBLIC_HEADERS: [&str; 4] = ["accept", "content-type", "host", "user-agent"];
/// A shorter value is no secret, and is part of many words.
const MIN_SECRET: usize = 4;

/// What has arrived of a response.
pub(super) struct Response {
    pub(super) status: StatusCode,
    /// The target of a redirect.
    pub(super) location: Option<String>,
    /// The start of the body, if the check fails.
    body: Vec<u8>,
}

impl Response {
    fn passes(&self) -> bool {
        self.status.is_success() || self.status.is_redirection()
    }

    /// Returns the result of a check with these headers. The body may repeat their values.
    pub(super) fn outcome(&self, headers: &BTreeMap<String, String>) -> Outcome {
        let status = format!("HTTP {}", self.status);
        if self.passes() {
            return Ok(status);
        }
        let mut body = String::from_utf8_lossy(&self.body).into_owned();
        for (name, value) in headers {
            if PUBLIC_HEADERS.iter().any(|public| public.eq_ignore_ascii_case(name)) {
                continue;
            }
            // A token may be repeated without its scheme, such as `Bearer`.
            for word in value.split_whitespace().filter(|word| word.len() >= MIN_SECRET) {
                body = body.replace(word, "***");
            }
        }
        let line = body.split_whitespace().collect::<Vec<_>>().join(" ");
        Err(if line.is_empty() { status } else { format!("{status}: {line}") })
    }

    /// Reads up to the end, an error or the limit.
    async fn read_body(&mut self, mut body: Incoming) {
        let mut received = 0;
        while received <= MAX_BODY
            && let Some(Ok(frame)) = poll_fn(|it| Pin::new(&mut body).poll_frame(it)).await
        {
            let Some(data) = frame.data_ref() else { continue };
            received += data.len();
            if !self.passes() {
                self.body.extend(data.iter().take(KEPT_BODY - self.body.len()));
            }
        }
    }
}

/// Fills `response`, which keeps what has arrived if this is dropped.
pub(super) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &Request,
    response: &mut Option<Response>,
) -> Result<(), String> {
    let message = request.message().map_err(|error| error.to_string())?;
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(|error| error.to_string())?;
    let receive = async move {
        let (head, body) = sender.send_request(message).await?.into_parts();
        let is_redirect = matches!(head.status.as_u16(), 301..=303 | 307 | 308);
        let location = head.headers.get(LOCATION).filter(|_| is_redirect);
        let location = location.map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
        let response = response.insert(Response { status: head.status, location, body: vec![] });
        response.read_body(body).await;
        Ok(())
    };
    // The connection closes when `receive` has ended, and passes its errors to it.
    let (received, _): (hyper::Result<()>, _) = tokio::join!(receive, connection);
    received.map_err(|error| error.to_string())
}
