//! The HTTP client that commands use to reach a running agent.

pub mod address;
mod socket;
pub mod token_file;

use std::io::{BufRead, BufReader};
use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;
use serde::de::DeserializeOwned;
use swim_admin::Token;
use swim_admin::error::ErrorBody;
use ureq::http::Response;
use ureq::{RequestBuilder, Timeout};

use crate::output;
use crate::output::failure::Failure;

/// The agent to contact, and the output format.
#[derive(clap::Args)]
pub(crate) struct Endpoint {
    /// Admin endpoint of the agent: HOST:PORT or unix:/PATH.
    #[arg(
        long,
        global = true,
        env = "SWIM_HTTP_ADDR",
        default_value = "127.0.0.1:7373",
        value_name = "ADDR",
        value_parser = address::admin
    )]
    http_addr: String,
    /// File with the agent's token, if the agent requires one.
    #[arg(long, global = true, env = "SWIM_TOKEN_FILE", value_name = "FILE", value_parser = token_file::read)]
    token_file: Option<Token>,
    /// Output format.
    #[arg(long, global = true, value_enum, default_value_t = Format::Table)]
    format: Format,
}

impl Endpoint {
    /// Returns the output format.
    pub(crate) fn format(&self) -> Format {
        self.format
    }
}

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people.
    Table,
    /// The JSON of the admin endpoint, unchanged.
    Json,
}

/// Timeout for the start of a response. Leaving or joining a cluster takes an agent less time.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the start of a response to `Client::get`.
const GET_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout between two lines of an event stream. The agent sends keep-alives more often.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum total length of the query parameters in bytes. Percent-encoding can triple the length,
/// and the client library panics above 64 KiB.
const MAX_QUERY_LENGTH: usize = 16 * 1024;
/// Maximum size of a response in bytes. A cluster of 10,000 members needs far less.
const MAX_RESPONSE_SIZE: u64 = 256 * 1024 * 1024;

/// The client of one agent.
pub(crate) struct Client {
    address: String,
    /// The start of each URL.
    base: String,
    token: Option<String>,
    agent: ureq::Agent,
}

impl Client {
    /// Creates a client for `endpoint`. It does not connect yet.
    pub(crate) fn new(endpoint: &Endpoint) -> Self {
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            // The agent must be contacted directly, not through a proxy.
            .proxy(None)
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_recv_response(Some(RESPONSE_TIMEOUT))
            .timeout_per_read(Some(READ_TIMEOUT))
            .user_agent(concat!("swim/", env!("CARGO_PKG_VERSION")))
            .build();
        let address = endpoint.http_addr.clone();
        let (base, agent) = match address.strip_prefix(swim_admin::address::UNIX_PREFIX) {
            // The host name is not resolved, but the agent checks the `Host` header.
            Some(path) => ("http://localhost".to_owned(), socket::http_client(config, path)),
            None => (format!("http://{address}"), config.new_agent()),
        };
        let token = endpoint.token_file.as_ref().map(Token::bearer);
        Self { address, base, token, agent }
    }

    /// Returns the address of the endpoint, as it was given.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Requests `path`.
    pub(crate) fn get(
        &self,
        path: &str,
        query: &[(&str, String)],
    ) -> Result<ResponseBody, Failure> {
        let mut total_length = 0;
        let mut longest_key = "query";
        let mut longest_length = 0;
        for (key, value) in query {
            total_length += value.len();
            if value.len() > longest_length {
                longest_key = key;
                longest_length = value.len();
            }
        }
        if total_length > MAX_QUERY_LENGTH {
            let message = format!("{longest_key} of {longest_length} bytes is too long");
            return Err(Failure::Usage(message));
        }
        let pairs = query.iter().map(|(key, value)| (*key, value.as_str()));
        let request = self.with_token(self.agent.get(self.url(path))).query_pairs(pairs);
        let request = request.config().timeout_recv_response(Some(GET_TIMEOUT)).build();
        self.read_body(request.call())
    }

    /// Posts `body` to `path`.
    pub(crate) fn post(&self, path: &str, body: &impl Serialize) -> Result<ResponseBody, Failure> {
        let request = self.with_token(self.agent.post(self.url(path))).content_type(JSON);
        self.read_body(request.send(to_json(body)?))
    }

    /// Puts `body` to `path`.
    pub(crate) fn put(&self, path: &str, body: &impl Serialize) -> Result<ResponseBody, Failure> {
        let request = self.with_token(self.agent.put(self.url(path))).content_type(JSON);
        self.read_body(request.send(to_json(body)?))
    }

    /// Returns the lines of an endless response. If `last_event_id` is given, the stream starts
    /// after that event.
    pub(crate) fn get_lines(
        &self,
        path: &str,
        last_event_id: Option<&str>,
    ) -> Result<impl Iterator<Item = Result<String, Failure>> + '_, Failure> {
        let mut request = self.with_token(self.agent.get(self.url(path)));
        if let Some(id) = last_event_id {
            request = request.header("last-event-id", id);
        }
        self.read_lines(request.call())
    }

    /// Posts `body` to `path`, and returns the lines of the response as they arrive.
    pub(crate) fn post_lines(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<impl Iterator<Item = Result<String, Failure>> + '_, Failure> {
        let request = self.with_token(self.agent.post(self.url(path))).content_type(JSON);
        self.read_lines(request.send(to_json(body)?))
    }

    fn read_lines(
        &self,
        result: Result<Response<ureq::Body>, ureq::Error>,
    ) -> Result<impl Iterator<Item = Result<String, Failure>> + '_, Failure> {
        let response = self.check_response(result)?;
        let reader = response.into_body().into_with_config().limit(u64::MAX).reader();
        let lines = BufReader::new(reader).lines();
        Ok(lines.map(|line| line.map_err(|error| self.disconnected(&error))))
    }

    /// Returns the failure of an agent that cannot be reached, or that accepts a connection and
    /// does not answer.
    fn no_response(&self, error: &ureq::Error) -> Failure {
        let address = self.address.clone();
        match error {
            ureq::Error::Timeout(Timeout::RecvResponse) => Failure::NoResponse { address },
            error => Failure::Unreachable { address, why: error_text(error) },
        }
    }

    /// Returns the failure of an agent that stopped while it answered.
    pub(crate) fn disconnected(&self, why: &impl ToString) -> Failure {
        Failure::Disconnected { address: self.address.clone(), why: error_text(why) }
    }

    fn url(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    /// Adds the token to a request, if there is one.
    fn with_token<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match &self.token {
            Some(token) => request.header("authorization", token),
            None => request,
        }
    }

    fn read_body(
        &self,
        result: Result<Response<ureq::Body>, ureq::Error>,
    ) -> Result<ResponseBody, Failure> {
        let mut response = self.check_response(result)?;
        let text = response.body_mut().with_config().limit(MAX_RESPONSE_SIZE).read_to_string();
        let text = text.map_err(|error| self.disconnected(&error))?;
        Ok(ResponseBody { text, address: self.address.clone() })
    }

    /// Returns a successful response.
    ///
    /// # Errors
    /// There is no response, or the endpoint rejected the request.
    fn check_response(
        &self,
        result: Result<Response<ureq::Body>, ureq::Error>,
    ) -> Result<Response<ureq::Body>, Failure> {
        let mut response = result.map_err(|error| self.no_response(&error))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let text = response.body_mut().read_to_string().unwrap_or_default();
        let error = match serde_json::from_str::<ErrorBody>(&text) {
            Ok(body) => body.error,
            Err(_) => format!("{} answered {status}: is that a swim agent?", self.address),
        };
        Err(Failure::Failed(output::printable(&error).into_owned()))
    }
}

/// Removes the terms of the client library from an error message.
fn error_text(why: &impl ToString) -> String {
    let why = why.to_string();
    match why.strip_prefix("io: ").unwrap_or(&why) {
        "Peer disconnected" => "it closed the connection, or was killed".to_owned(),
        // The agent sends keep-alives, so this timeout means that it has stopped sending.
        "timeout: per read" => "it stopped sending: frozen or overloaded?".to_owned(),
        other => other.to_owned(),
    }
}

const JSON: &str = "application/json";

fn to_json(body: &impl Serialize) -> Result<String, Failure> {
    serde_json::to_string(body).map_err(|error| Failure::Failed(error.to_string()))
}

/// The body of a successful response.
pub(crate) struct ResponseBody {
    /// The text, unchanged.
    text: String,
    address: String,
}

impl ResponseBody {
    /// Prints the body: unchanged as JSON, or formatted by `to_text`.
    pub(crate) fn print<T: DeserializeOwned>(
        &self,
        format: Format,
        to_text: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        match format {
            Format::Json => output::print(self.text.trim_end()),
            Format::Table => output::print(&to_text(&self.parse()?)),
        }
    }

    /// Parses the body.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        serde_json::from_str(&self.text).map_err(|error| {
            let address = &self.address;
            Failure::Failed(format!("the answer of {address} is not that of a swim agent: {error}"))
        })
    }
}
