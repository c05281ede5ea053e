//! Sends the request of an HTTP check, and reads the response.
//!
//! The status alone decides. The body is read all the same, because servers log an error if a
//! client hangs up early.

use std::cmp::Reverse;
use std::error::Error as _;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use hyper::StatusCode;
use hyper::body::{Body as _, Incoming};
use hyper::header::LOCATION;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use super::request::{Request, encode_non_ascii};
use super::{MAX_OUTPUT, Outcome};

/// Headers that a response may have.
const MAX_HEADERS: usize = 1_000;
/// Bytes of a body that are read.
const MAX_BODY: usize = 1 << 20;
/// Bytes of a body that are kept. Secrets are removed before the text is cut, so this is longer
/// than the output with the longest header.
const KEPT_BODY: usize = 4 * MAX_OUTPUT + 8_192;
/// Bytes of one read. Larger reads make hyper grow its buffer up to 400 KiB, for each of thousands
/// of running checks. Its own setting for that would also limit the headers of a response.
const MAX_READ: usize = 4_096;
/// Headers whose values are no secrets.
const PUBLIC_HEADERS: [&str; 4] = ["accept", "content-type", "host", "user-agent"];
/// A shorter value is no secret, and is part of many words.
const MIN_SECRET: usize = 4;
/// The same for a value in the query of a URL, where words such as `true` are common.
const MIN_QUERY_SECRET: usize = 8;
/// The same for a segment of the path. Words such as `healthcheck` are shorter.
const MIN_PATH_SECRET: usize = 12;
/// Time limit for the body of a redirect, so that its target gets the rest of the time.
const REDIRECT_BODY_TIME: Duration = Duration::from_millis(250);

/// The part of a response that has arrived.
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

    /// Returns the result of a check for this host. Secrets are masked if the body repeats them as
    /// they were sent.
    pub(super) fn outcome(&self, request: &Request) -> Outcome {
        let status = format!("HTTP {}", self.status);
        if self.status.is_redirection() && request.options.fails_at_3xx() {
            return Err(status);
        } else if self.passes() {
            return Ok(status);
        }
        let mut body = String::from_utf8_lossy(&self.body).into_owned();
        for secret in secrets(request) {
            body = body.replace(&secret, "***");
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

/// Removes the body from an [outcome](Response::outcome). Other texts stay as they are.
pub(super) fn without_body(output: &str) -> &str {
    match output.split_once(": ") {
        Some((status, _)) if status.starts_with("HTTP ") => status,
        _ => output,
    }
}

/// Returns the parts of the request that may be secrets, the longest first.
fn secrets(request: &Request) -> Vec<String> {
    fn value(pair: &str) -> &str {
        pair.split_once('=').map_or(pair, |(_, value)| value)
    }
    let mut secrets = Vec::new();
    for (name, text) in &request.options.headers {
        if !PUBLIC_HEADERS.contains(&name.as_str())
            && let Ok(text) = std::str::from_utf8(text.as_bytes())
        {
            // A token may be repeated without its scheme, and a cookie without its name.
            let words = text.split([' ', '\t', ';', ',']).flat_map(|word| [word, value(word)]);
            secrets.extend(words.filter(|word| word.len() >= MIN_SECRET));
        }
    }
    let (url, query) = request.text.split_once('?').unwrap_or((&request.text, ""));
    secrets.extend(query.split('&').map(value).filter(|it| it.len() >= MIN_QUERY_SECRET));
    // Error pages repeat the path, and single values of the body.
    let segments = url.split('/').skip(3);
    secrets.extend(segments.filter(|it| it.len() >= MIN_PATH_SECRET));
    let body = request.options.body.as_deref().unwrap_or_default();
    let words = body.split(['"', '&', '=', ' ', '\n']);
    secrets.extend(words.chain([body]).filter(|it| it.len() >= MIN_QUERY_SECRET));
    // A number in JSON has no quotes.
    let numbers = body.split(|it: char| !it.is_ascii_digit() && it != '.');
    secrets.extend(numbers.filter(|it| it.len() >= MIN_QUERY_SECRET));
    // Servers differ in whether a plus sign stands for a space.
    let forms = |it: &str| {
        let sent = encode_non_ascii(it.as_bytes());
        [it.to_owned(), sent, decode(it), decode(&it.replace('+', "%2B"))]
    };
    let mut secrets: Vec<_> = secrets.into_iter().flat_map(forms).collect();
    secrets.retain(|secret| secret.len() >= MIN_SECRET);
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    secrets.dedup();
    secrets
}

/// Decodes a text as one value of a query.
fn decode(text: &str) -> String {
    let pair = format!("={}", text.replace('&', "%26"));
    url::form_urlencoded::parse(pair.as_bytes()).map(|(_, value)| value).collect()
}

/// Fills `response`, which keeps what has arrived if this is dropped.
pub(super) async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &Request,
    response: &mut Option<Response>,
) -> Result<(), String> {
    let message = request.message().map_err(|error| error.to_string())?;
    let stream = WriteFirst { stream, has_written: false, reader: None };
    let handshake = hyper::client::conn::http1::Builder::new()
        .title_case_headers(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(MAX_HEADERS)
        .handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(|error| error.to_string())?;
    let receive = async move {
        let (head, body) = sender.send_request(message).await?.into_parts();
        let is_redirect = matches!(head.status.as_u16(), 301..=303 | 307 | 308);
        let location = head.headers.get(LOCATION).filter(|_| is_redirect);
        // The server gets its own bytes back, even if they are not UTF-8.
        let location = location.map(|it| encode_non_ascii(it.as_bytes()));
        let response = response.insert(Response { status: head.status, location, body: vec![] });
        match response.location {
            Some(_) => drop(timeout(REDIRECT_BODY_TIME, response.read_body(body)).await),
            None => response.read_body(body).await,
        }
        Ok(())
    };
    // The connection closes when `receive` has ended, and passes its errors to it.
    let (received, _): (hyper::Result<()>, _) = tokio::join!(receive, connection);
    // The cause can be the alert with which the server refuses the client's certificate.
    received.map_err(|error| match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    })
}

/// Reads nothing before the first write. A server such as `nc -l` answers as soon as it accepts,
/// and hyper refuses a response that precedes the request. Then reads [`MAX_READ`] at a time.
struct WriteFirst<S> {
    stream: S,
    has_written: bool,
    reader: Option<Waker>,
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteFirst<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.has_written {
            self.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let room = buffer.remaining().min(MAX_READ);
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(room));
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut part))?;
        let bytes = part.filled().len();
        buffer.advance(bytes);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteFirst<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.has_written = true;
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::*;

    fn request(url: &str) -> Request {
        Request::parse(url.to_owned(), Default::default(), Default::default()).unwrap()
    }

    #[tokio::test]
    async fn response_may_precede_the_request() {
        let ((client, mut server), mut response) = (duplex(1_000), None);
        server.write_all(b"HTTP/1.1 204 X\r\n\r\n").await.unwrap();
        let request = request("http://a/");
        assert_eq!(exchange(client, &request, &mut response).await, Ok(()));
        assert_eq!(response.unwrap().status, 204);
    }

    #[test]
    fn status_3xx_fails_only_as_in_consul() {
        for status in [StatusCode::MULTIPLE_CHOICES, StatusCode::FOUND, StatusCode::NOT_MODIFIED] {
            let (response, mut request) =
                (Response { status, location: None, body: vec![] }, request("http://a/"));
            assert!(response.outcome(&request).is_ok());
            request.options.follow_redirects = true;
            assert!(response.outcome(&request).is_ok());
            request.options.warning_statuses = vec![429];
            assert_eq!(response.outcome(&request), Err(format!("HTTP {status}")));
        }
    }

    #[test]
    fn tokens_in_path_and_body_are_secrets() {
        let mut request = request("http://a/health/0123456789abcdef");
        request.options.body = Some(r#"{"key":"fedcba9876"}"#.into());
        assert_eq!(secrets(&request)[1..], ["0123456789abcdef", "fedcba9876"]);
    }
}
