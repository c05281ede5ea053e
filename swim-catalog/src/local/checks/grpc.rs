//! Calls `grpc.health.v1.Health/Check`, gRPC's health protocol.

use bytes::{BufMut as _, Bytes};
use h2::client::SendRequest;
use hyper::header::{CONTENT_TYPE, TE, USER_AGENT};
use hyper::{HeaderMap, StatusCode};
use percent_encoding::percent_decode;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};

use super::Outcome;
use super::request::{ASCII_HOST, Endpoint};
use super::tls::Tls;

/// The name of HTTP/2 in a TLS handshake.
pub(super) const PROTOCOL: &[u8] = b"h2";
const METHOD: &str = "/grpc.health.v1.Health/Check";
/// Maximum bytes of the headers of a response, and of its body.
const MAX_RESPONSE: u32 = 16 << 10;
/// The states of a service, by their numbers.
const STATES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthCheckResponse {
    #[prost(uint32, tag = "1")]
    status: u32,
}

/// The call of one check.
#[derive(PartialEq, Hash)]
pub(crate) struct Call {
    /// The target as it was given.
    pub(super) text: String,
    pub(super) endpoint: Endpoint,
    pub(super) tls: Option<Tls>,
    /// Proxies route by its authority. As in gRPC's own clients, `tls_server_name` replaces that.
    url: String,
    /// Empty for the whole server.
    service: String,
}

impl Call {
    /// Reads `HOST:PORT` or `HOST:PORT/SERVICE`.
    pub(super) fn parse(text: String, tls: Option<Tls>) -> Result<Self, String> {
        let (address, service) = text.split_once('/').unwrap_or((&text, ""));
        if address.rsplit_once(':').is_some_and(|(host, _)| !host.is_ascii()) {
            return Err(ASCII_HOST.to_owned());
        }
        let scheme = if tls.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::parse(&format!("{scheme}://{address}{METHOD}"));
        let has_port = |it: &Endpoint| it.uri.port_u16().is_some_and(|port| port != 0);
        let endpoint = endpoint.filter(|it| has_port(it) && !address.contains(['?', '#']));
        let endpoint = endpoint.ok_or("a gRPC check needs HOST:PORT or HOST:PORT/SERVICE")?;
        let url = match tls.as_ref().and_then(|it| it.server_name.as_ref()) {
            Some(ipv6) if ipv6.contains(':') => format!("{scheme}://[{ipv6}]{METHOD}"),
            Some(name) => format!("{scheme}://{name}{METHOD}"),
            None => endpoint.uri.to_string(),
        };
        Ok(Self { service: service.to_owned(), text, endpoint, tls, url })
    }

    pub(super) async fn run(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> Outcome {
        let handshake = h2::client::Builder::new()
            .enable_push(false)
            .max_header_list_size(MAX_RESPONSE)
            .handshake(stream);
        let (sender, connection) = handshake.await.map_err(describe)?;
        // The connection closes when the call has ended, and passes its errors to it.
        let (outcome, _) = tokio::join!(self.exchange(sender), connection);
        outcome
    }

    async fn exchange(&self, sender: SendRequest<Bytes>) -> Outcome {
        let request = hyper::Request::post(&self.url)
            .header(CONTENT_TYPE, "application/grpc")
            .header(TE, "trailers")
            .header(USER_AGENT, "swim-check");
        let request = request.body(()).map_err(|error| error.to_string())?;
        let mut sender = sender.ready().await.map_err(describe)?;
        let (response, mut upload) = sender.send_request(request, false).map_err(describe)?;
        upload.send_data(self.frame(), true).map_err(describe)?;

        let (head, mut body) = response.await.map_err(describe)?.into_parts();
        if head.status != StatusCode::OK {
            return Err(format!("HTTP {}", head.status));
        }
        let mut frame = Vec::new();
        while let Some(data) = body.data().await {
            frame.extend(data.map_err(describe)?);
            if frame.len() > MAX_RESPONSE as usize {
                return Err(format!("the response has more than {MAX_RESPONSE} bytes"));
            }
        }
        // A response without a message has its status in the headers.
        check_status(&body.trailers().await.map_err(describe)?.unwrap_or(head.headers))?;
        match read_state(&frame) {
            Some(state @ "SERVING") => Ok(state.to_owned()),
            Some(state) => Err(state.to_owned()),
            None => Err("the response has no state of health".to_owned()),
        }
    }

    /// Returns the message of the request, after its flag for compression and its length.
    fn frame(&self) -> Bytes {
        let message = HealthCheckRequest { service: self.service.clone() }.encode_to_vec();
        let mut frame = vec![0];
        frame.put_u32(message.len() as u32);
        frame.extend(message);
        frame.into()
    }
}

fn describe(error: h2::Error) -> String {
    format!("HTTP/2: {error}")
}

fn check_status(trailers: &HeaderMap) -> Result<(), String> {
    let text =
        |name| trailers.get(name).map(|it| percent_decode(it.as_bytes()).decode_utf8_lossy());
    match text("grpc-status").as_deref() {
        Some("0") => Ok(()),
        Some("5") => Err("the server does not know this service".to_owned()),
        Some("12") => Err("the server does not offer grpc.health.v1.Health".to_owned()),
        Some(code) => Err(format!("status {code} {}", text("grpc-message").unwrap_or_default())),
        None => Err("the response is not one of gRPC".to_owned()),
    }
}

fn read_state(frame: &[u8]) -> Option<&'static str> {
    let (length, rest) = frame.strip_prefix(&[0])?.split_first_chunk()?;
    let message = rest.get(..u32::from_be_bytes(*length) as usize)?;
    STATES.get(HealthCheckResponse::decode(message).ok()?.status as usize).copied()
}
