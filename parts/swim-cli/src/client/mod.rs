//! The HTTP client that commands use to reach a running agent.

pub(crate) mod address;
pub mod agent_view;
mod exchange;
#[cfg(unix)]
mod socket;
#[cfg(feature = "catalog")]
mod tls;
pub mod token_file;

use std::io::{BufRead, BufReader, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use swim_admin::Token;
use swim_admin::address::UNIX_PREFIX;
use swim_admin::error::ErrorBody;
use ureq::http::request::Builder;
use ureq::http::{Method, Request};

use crate::output;
use crate::output::failure::Failure;
use exchange::{Exchange, Limit};

/// The heading in `--help` of the flags that say how to reach the agent.
const CONNECTION: &str = "Connection to the agent";
/// Puts a flag after the command's own flags in `--help`. Clap has 999 for `--help` itself.
const LAST: usize = 998;

/// The client of one agent, as the flags of a command select it.
#[derive(Clone, clap::Args)]
pub(crate) struct Client {
    /// HTTP API of the agent: HOST:PORT, unix:/PATH, or the `https` URL of a TLS proxy.
    #[arg(
        long,
        global = true,
        env = "SWIM_HTTP_ADDR",
        default_value = "127.0.0.1:7373",
        value_name = "ADDR",
        value_parser = address::admin,
        help_heading = CONNECTION
    )]
    pub(crate) http_addr: String,
    /// File with the agent's token, if the agent requires one. Of several, the first is sent.
    #[arg(long, global = true, env = "SWIM_TOKEN_FILE", value_name = "FILE", value_parser = token_file::parse)]
    #[arg(help_heading = CONNECTION)]
    token_file: Option<Token>,
    /// PEM file with the authority of a TLS proxy [default: the authorities of this host].
    #[cfg_attr(feature = "catalog", arg(long, global = true, env = "SWIM_CA_FILE"))]
    #[cfg_attr(feature = "catalog", arg(value_name = "FILE", value_parser = tls::ca_file))]
    #[cfg_attr(feature = "catalog", arg(help_heading = CONNECTION))]
    #[cfg_attr(not(feature = "catalog"), arg(skip))]
    ca_file: Option<Arc<Path>>,
    /// Output format.
    #[arg(long, global = true, value_enum, default_value_t = Format::Table, display_order = LAST)]
    pub(crate) format: Format,
    /// Replaces the usual time limit of each request.
    #[arg(skip)]
    time_limit: Option<Duration>,
    /// Whether requests must not leave this host in clear text.
    #[arg(skip)]
    is_confidential: bool,
}

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people.
    #[value(alias = "text")]
    Table,
    /// The JSON of the HTTP API, with the same values.
    Json,
}

/// Time limit of a request that changes something. Only a join through more than a hundred silent
/// addresses takes an agent longer.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit of a request that only reads.
pub(crate) const GET_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that each byte of a response adds to these limits, so that a large response can arrive at
/// 100 kB/s.
const TIME_PER_BYTE: Duration = Duration::from_micros(10);
/// Maximum total length of the query parameters in bytes. Percent-encoding can triple the length,
/// and a URL has at most 64 KiB.
const MAX_QUERY_LENGTH: usize = 16 * 1024;
/// Maximum size of a response in bytes. A cluster of 10,000 members needs far less.
const MAX_RESPONSE_SIZE: u64 = 256 * 1024 * 1024;

impl Client {
    /// Returns a client whose requests wait at most `time` in total, from resolving the host name
    /// to the last byte of the response.
    pub(crate) fn within(&self, time: Duration) -> Self {
        Self { time_limit: Some(time), ..self.clone() }
    }

    /// Returns a client that refuses to send a request to another host without TLS.
    pub(crate) fn confidential(&self) -> Self {
        Self { is_confidential: true, ..self.clone() }
    }

    /// Requests `path`.
    pub(crate) fn get(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<ResponseBody, Failure> {
        let request = self.request(Method::GET, &with_query(path, query)?);
        self.read_body(self.send(request, String::new(), GET_TIMEOUT)?)
    }

    /// Posts `body` to `path`.
    pub(crate) fn post(&self, path: &str, body: &impl Serialize) -> Result<ResponseBody, Failure> {
        self.read_body(self.send_json(Method::POST, path, body)?)
    }

    /// Puts `body` to `path`.
    pub(crate) fn put(&self, path: &str, body: &impl Serialize) -> Result<ResponseBody, Failure> {
        self.read_body(self.send_json(Method::PUT, path, body)?)
    }

    /// Returns the lines of an endless response. If `last_event_id` is given, the stream starts
    /// after that event.
    pub(crate) fn get_lines(
        &self,
        path: &str,
        query: &[(&str, String)],
        last_event_id: Option<&str>,
    ) -> Result<impl Lines + use<'_>, Failure> {
        let mut request = self.request(Method::GET, &with_query(path, query)?);
        if let Some(id) = last_event_id {
            request = request.header("last-event-id", id);
        }
        let mut exchange = self.send(request, String::new(), GET_TIMEOUT)?;
        exchange.limit.time = Duration::MAX;
        Ok(self.read_lines(exchange))
    }

    /// Posts `body` to `path`, and returns the lines of the response as they arrive.
    pub(crate) fn post_lines(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<impl Lines, Failure> {
        Ok(self.read_lines(self.send_json(Method::POST, path, body)?))
    }

    /// Prints the server-sent events of `lines`: unchanged as JSON, or formatted by `to_text`.
    ///
    /// # Errors
    /// Always, because the stream ends only when the agent stops.
    pub(crate) fn print_events(
        &self,
        lines: impl Lines,
        to_text: impl Fn(&str) -> Result<String, Failure>,
    ) -> Result<(), Failure> {
        for line in lines {
            let line = line?;
            // Other lines are comments, keep-alives or the end of an event.
            let Some(data) = line.strip_prefix("data:").map(str::trim_start) else { continue };
            match self.format {
                Format::Json => output::print_json_text(data)?,
                Format::Table => output::print(&to_text(data)?)?,
            }
        }
        let why = if self.token_file.is_some() {
            "it stopped, or replaced the token"
        } else {
            "it stopped"
        };
        Err(self.disconnected(&why))
    }

    /// Returns the failure of an agent that stopped while it answered.
    pub(crate) fn disconnected(&self, why: &impl ToString) -> Failure {
        Failure::Disconnected { address: self.http_addr.clone(), why: why.to_string() }
    }

    fn request(&self, method: Method, path: &str) -> Builder {
        let url = match &self.http_addr {
            // A Unix socket has no host, but the agent checks the `Host` header.
            socket if socket.starts_with(UNIX_PREFIX) => format!("http://127.0.0.1{path}"),
            proxy if proxy.starts_with(address::HTTPS_PREFIX) => format!("{proxy}{path}"),
            host => format!("http://{host}{path}"),
        };
        let request = Request::builder().method(method).uri(url);
        match &self.token_file {
            Some(token) => request.header("authorization", token.bearer()),
            None => request,
        }
    }

    fn send_json(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Exchange, Failure> {
        let request = self.request(method, path).header("content-type", "application/json");
        self.send(request, output::to_json(body)?, CHANGE_TIMEOUT)
    }

    /// Sends a request, and waits for the start of a successful response.
    fn send(&self, request: Builder, body: String, usual: Duration) -> Result<Exchange, Failure> {
        let request = request.body(body).map_err(|error| Failure::Unreachable {
            address: self.http_addr.clone(),
            why: error.to_string(),
        })?;
        let limit = match self.time_limit {
            Some(time) => Limit { time, per_byte: Duration::ZERO },
            None => Limit { time: usual, per_byte: TIME_PER_BYTE },
        };
        let (status, exchange) = Exchange::start(self, request, limit)?;
        if status.is_success() {
            return Ok(exchange);
        }
        let error = match self.read_body(exchange).and_then(|body| body.parse::<ErrorBody>()) {
            Ok(body) => body.error,
            Err(_) if matches!(status.as_u16(), 502..=504) => {
                let why = format!("a proxy answered {status}");
                return Err(Failure::Unreachable { address: self.http_addr.clone(), why });
            }
            Err(_) => format!("{} answered {status}: is that a swim agent?", self.http_addr),
        };
        Err(Failure::Failed(output::printable(&error).into_owned()))
    }

    fn read_lines(&self, exchange: Exchange) -> impl Lines {
        let lines = BufReader::new(exchange).lines();
        lines.map(|line| line.map_err(|error| self.disconnected(&error)))
    }

    fn read_body(&self, exchange: Exchange) -> Result<ResponseBody, Failure> {
        let (mut text, address) = (String::new(), self.http_addr.clone());
        let length = exchange.take(MAX_RESPONSE_SIZE + 1).read_to_string(&mut text);
        if length.map_err(|error| self.disconnected(&error))? as u64 > MAX_RESPONSE_SIZE {
            let why = format!("the answer of {address} is above {MAX_RESPONSE_SIZE} bytes");
            return Err(Failure::Failed(why));
        }
        Ok(ResponseBody { text, address, format: self.format })
    }
}

/// The lines of a response.
pub(crate) trait Lines: Iterator<Item = Result<String, Failure>> {}

impl<T: Iterator<Item = Result<String, Failure>>> Lines for T {}

/// Appends query parameters to a path.
fn with_query(path: &str, query: &[(&str, String)]) -> Result<String, Failure> {
    let length: usize = query.iter().map(|(_, value)| value.len()).sum();
    if length > MAX_QUERY_LENGTH
        && let Some((key, value)) = query.iter().max_by_key(|(_, value)| value.len())
    {
        return Err(Failure::Usage(format!("{key} of {} bytes is too long", value.len())));
    }
    let mut path = path.to_owned();
    for (index, (key, value)) in query.iter().enumerate() {
        path.extend([if index == 0 { "?" } else { "&" }, key, "="]);
        path.extend(utf8_percent_encode(value, NON_ALPHANUMERIC));
    }
    Ok(path)
}

/// The body of a successful response.
pub(crate) struct ResponseBody {
    /// The text, unchanged.
    text: String,
    address: String,
    format: Format,
}

impl ResponseBody {
    /// Prints the body: unchanged as JSON, or formatted by `to_text`.
    pub(crate) fn print<T: DeserializeOwned>(
        &self,
        to_text: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        match self.format {
            Format::Json => output::print_json_text(self.text.trim_end()),
            Format::Table => output::print(&to_text(&self.parse()?)),
        }
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Parses the body.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        serde_json::from_str(&self.text).map_err(|error| {
            let address = &self.address;
            Failure::Failed(format!("the answer of {address} is not that of a swim agent: {error}"))
        })
    }
}
