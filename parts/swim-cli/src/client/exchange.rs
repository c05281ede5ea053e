//! Runs one HTTP request under one time limit.
//!
//! The request runs on a thread, and the command waits only for that thread. So the limit also
//! covers calls that have no timeout, such as connecting to a Unix socket with a full queue.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use swim_admin::address::UNIX_PREFIX;
use ureq::http::{Request, StatusCode};
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectionDetails, Connector, TcpConnector, Transport};

use super::Client;
use super::address::is_of_this_host;
use crate::output::failure::{Failure, cannot};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of one read or write. The agent sends the keep-alives of a stream more often.
const IO_TIMEOUT: Duration = Duration::from_secs(60);
const PART_SIZE: usize = 64 * 1024;

/// The time that a request may wait for the agent.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) time: Duration,
    /// Time that each byte of the body adds.
    pub(super) per_byte: Duration,
}

/// A step of a request.
enum Progress {
    Resolved,
    /// Nothing is sent, because the request would leave this host in clear text.
    Exposed,
    Connected,
    Status(StatusCode),
    Body(Vec<u8>),
    Failed(String),
}

/// The body of a response. Time in which the caller does not read, for example because its own
/// output blocks, does not count against the limit.
pub(super) struct Exchange {
    progress: Receiver<Progress>,
    pub(super) limit: Limit,
    part: io::Cursor<Vec<u8>>,
}

impl Exchange {
    /// Sends a request to the client's agent, and waits for the status of the response.
    pub(super) fn start(
        client: &Client,
        request: Request<String>,
        limit: Limit,
    ) -> Result<(StatusCode, Self), Failure> {
        let (sender, progress) = sync_channel(4);
        let address = client.http_addr.as_str();
        let connector = ReportingConnector {
            address: address.to_owned(),
            ca_file: client.ca_file.clone(),
            is_confidential: client.is_confidential,
            sender: sender.clone(),
        };
        let thread = thread::Builder::new().spawn(move || {
            if let Err(error) = run(connector, request, &sender) {
                // The command may have stopped waiting.
                let _ = sender.send(Progress::Failed(error_text(&error)));
            }
        });
        thread.map_err(cannot("start a thread"))?;

        let mut exchange = Self { progress, limit, part: io::Cursor::default() };
        let unreachable =
            |why: &str| Failure::Unreachable { address: address.to_owned(), why: why.to_owned() };
        let mut on_timeout = unreachable("its name was not resolved in time");
        loop {
            on_timeout = match exchange.wait() {
                Ok(Progress::Resolved) => unreachable(NOT_CONNECTED),
                Ok(Progress::Exposed) => {
                    return Err(Failure::Usage(format!(
                        "the key would travel to {address} in clear text: run this command on the \
                         agent's host, or give --http-addr an SSH tunnel or a TLS proxy (https://)"
                    )));
                }
                Ok(Progress::Connected) => Failure::NoResponse { address: address.to_owned() },
                Ok(Progress::Status(status)) => return Ok((status, exchange)),
                Ok(Progress::Failed(why)) => return Err(unreachable(&why)),
                Ok(Progress::Body(_)) | Err(_) => return Err(on_timeout),
            };
        }
    }

    fn wait(&mut self) -> Result<Progress, RecvTimeoutError> {
        if self.limit.time.is_zero() {
            return Err(RecvTimeoutError::Timeout);
        }
        let start = Instant::now();
        let progress = self.progress.recv_timeout(self.limit.time);
        self.limit.time = self.limit.time.saturating_sub(start.elapsed());
        progress
    }
}

impl Read for Exchange {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.part.read(buffer)?;
        if length > 0 {
            return Ok(length);
        }
        match self.wait() {
            Ok(Progress::Body(part)) => {
                let earned = self.limit.per_byte * part.len() as u32;
                self.limit.time = self.limit.time.saturating_add(earned);
                self.part = io::Cursor::new(part);
                self.part.read(buffer)
            }
            Ok(Progress::Failed(why)) => Err(io::Error::other(why)),
            Err(RecvTimeoutError::Timeout) => Err(io::Error::other(UNFINISHED)),
            Ok(_) | Err(RecvTimeoutError::Disconnected) => Ok(0),
        }
    }
}

const NOT_CONNECTED: &str = "it accepted no connection in time";
const UNFINISHED: &str = "it did not finish its answer in time: frozen or overloaded?";

/// Sends the request and forwards the response, until it ends or has no reader.
fn run(
    connector: ReportingConnector,
    request: Request<String>,
    sender: &SyncSender<Progress>,
) -> Result<(), ureq::Error> {
    let config = ureq::Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        // The agent must be contacted directly, not through a proxy.
        .proxy(None)
        .timeout_connect(Some(CONNECT_TIMEOUT))
        .timeout_per_read(Some(IO_TIMEOUT))
        .timeout_per_write(Some(IO_TIMEOUT))
        .user_agent(concat!("swim/", env!("CARGO_PKG_VERSION")))
        .build();
    let client = ureq::Agent::with_parts(config, connector, DefaultResolver::default());
    let response = match request.body().is_empty() {
        true => client.run(request.map(drop))?,
        false => client.run(request)?,
    };
    let mut progress = Progress::Status(response.status());
    let mut body = response.into_body().into_reader();
    let mut buffer = vec![0; PART_SIZE];
    while sender.send(progress).is_ok() {
        progress = match body.read(&mut buffer)? {
            0 => break,
            length => Progress::Body(buffer[..length].to_vec()),
        };
    }
    Ok(())
}

/// Removes the terms of the client library from an error message.
fn error_text(error: &ureq::Error) -> String {
    let why = error.to_string();
    match why.strip_prefix("io: ").unwrap_or(&why) {
        "Peer disconnected" => "it closed the connection, or was killed",
        "timeout: connect" => NOT_CONNECTED,
        "timeout: per read" => "it stopped sending: frozen or overloaded?",
        other => other,
    }
    .to_owned()
}

/// Connects by TCP or to a Unix socket, and reports its steps, so that a timeout names its cause.
#[derive(Debug)]
struct ReportingConnector {
    address: String,
    #[cfg_attr(not(feature = "catalog"), expect(dead_code, reason = "there is no TLS client"))]
    ca_file: Option<Arc<Path>>,
    is_confidential: bool,
    sender: SyncSender<Progress>,
}

impl Connector for ReportingConnector {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        _: Option<()>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        // A request that has timed out must not take effect later.
        let report = |step| self.sender.send(step).map_err(|_| ureq::Error::ConnectionFailed);
        report(Progress::Resolved)?;
        // This tests the addresses that the connection uses. Another lookup could give others.
        let is_local = || details.addrs.iter().all(|address| is_of_this_host(address.ip()));
        if self.is_confidential && !details.needs_tls() && !is_local() {
            report(Progress::Exposed)?;
            return Err(ureq::Error::ConnectionFailed);
        }
        let transport = match self.address.strip_prefix(UNIX_PREFIX) {
            #[cfg(unix)]
            Some(path) => Some(super::socket::connect(path, details.config)?),
            // Other systems reject the address of a Unix socket when it is parsed.
            _ => TcpConnector::default().connect(details, None::<()>)?.map(Transport::boxed),
        };
        #[cfg(feature = "catalog")]
        let transport = match transport {
            Some(plain) if details.needs_tls() => {
                Some(super::tls::connect(plain, details, self.ca_file.as_deref())?)
            }
            other => other,
        };
        report(Progress::Connected)?;
        Ok(transport)
    }
}
