//! One run of a check by HTTP, TCP or command, step by step.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;

use super::authorities::Source;
use super::capacity::Capacity;
use super::failure::Failure;
use super::http::{self, Response};
use super::lookups::Name;
use super::request::Request;
use super::schedule::Run;
use super::tls::{self, Trusted};
use super::{Check, command};

const MAX_REDIRECTS: usize = 10;

/// What a run waits for.
enum Step {
    Lookup(String, Arc<Name>),
    Authorities,
    Service,
}

/// Runs one check. It records its progress, which explains a run that is dropped.
pub(super) struct Probe {
    capacity: Arc<Capacity>,
    step: Step,
    response: Option<Response>,
    /// These keep their last results from one run to the next.
    name: Option<Arc<Name>>,
    authorities: Option<Arc<Source>>,
}

impl Run for Probe {
    async fn run(&mut self, check: &Check) -> Result<String, Failure> {
        (self.step, self.response) = (Step::Service, None);
        match check {
            Check { http: Some(url), .. } => self.run_http(check, url).await,
            Check { command: Some(command), .. } => command::run(command).await,
            Check { tcp, .. } => {
                let address = tcp.as_deref().and_then(split_address);
                let (host, port) = address.ok_or(Failure::Failed("no address".to_owned()))?;
                self.connect(host, port).await.map(|_| "connected".to_owned())
            }
        }
    }

    fn early_result(&mut self, check: &Check) -> Option<Result<String, Failure>> {
        let response = self.response.take()?;
        let is_final = !check.follow_redirects || response.location.is_none();
        is_final.then(|| response.outcome(&check.headers).map_err(Failure::Failed))
    }

    fn timeout_failure(&self, limit: Duration) -> Failure {
        match &self.step {
            Step::Lookup(_, name) if name.is_queued() => {
                Failure::NotRun("all threads for lookups wait for a name server".to_owned())
            }
            Step::Lookup(host, _) => {
                Failure::Failed(format!("cannot resolve {host}: no result within {limit:?}"))
            }
            Step::Authorities => {
                Failure::NotRun("the disk with the trusted certificates is slow".to_owned())
            }
            Step::Service => Failure::Failed(format!("no result within {limit:?}")),
        }
    }
}

impl Probe {
    pub(super) fn new(capacity: Arc<Capacity>) -> Self {
        Self { capacity, step: Step::Service, response: None, name: None, authorities: None }
    }

    async fn run_http(&mut self, check: &Check, url: &str) -> Result<String, Failure> {
        let mut request = Request::of(check, url).map_err(Failure::Failed)?;
        for _ in 0..=MAX_REDIRECTS {
            let response = self.send(check, &request).await?;
            let Some(location) = response.location.as_ref().filter(|_| check.follow_redirects)
            else {
                return response.outcome(&check.headers).map_err(Failure::Failed);
            };
            let invalid = || Failure::Failed(format!("HTTP {} to an invalid URL", response.status));
            request = request.redirect(response.status, location).ok_or_else(invalid)?;
        }
        Err(Failure::Failed(format!("more than {MAX_REDIRECTS} redirects")))
    }

    async fn send(&mut self, check: &Check, request: &Request) -> Result<Response, Failure> {
        let target = &request.target;
        let sent = if target.is_https {
            let trusted = self.trusted(check).await?;
            let stream = self.connect(&target.host, target.port).await?;
            // Other checks do not need the memory for TLS.
            Box::pin(async {
                let stream = tls::connect(stream, &target.host, trusted).await;
                let stream = stream.map_err(|why| format!("TLS: {why}"))?;
                http::exchange(stream, request, &mut self.response).await
            })
            .await
        } else {
            let stream = self.connect(&target.host, target.port).await?;
            http::exchange(stream, request, &mut self.response).await
        };
        self.response.take().ok_or_else(|| Failure::Failed(sent.err().unwrap_or_default()))
    }

    async fn trusted(&mut self, check: &Check) -> Result<Option<Arc<Trusted>>, Failure> {
        if check.tls_skip_verify {
            return Ok(None);
        }
        self.step = Step::Authorities;
        let source = self.capacity.authorities.start(check.tls_ca_file.as_deref());
        self.authorities.insert(source).trusted().await.map(Some)
    }

    /// Connects to the first address of a host that accepts.
    async fn connect(&mut self, host: &str, port: u16) -> Result<TcpStream, Failure> {
        let addresses = self.addresses(host).await?;
        self.step = Step::Service;
        let mut failure = Failure::Failed(format!("{host} has no address"));
        for mut address in addresses {
            address.set_port(port);
            match TcpStream::connect(address).await {
                Ok(stream) => return Ok(stream),
                // The service may listen on the address that the agent could not try.
                Err(_) if matches!(failure, Failure::NotRun(_)) => {}
                Err(error) => failure = Failure::of(&error),
            }
        }
        Err(failure)
    }

    async fn addresses(&mut self, host: &str) -> Result<Vec<SocketAddr>, Failure> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![(address, 0).into()]);
        }
        let name = self.capacity.lookups.start(host);
        self.name.get_or_insert_with(|| Arc::clone(&name));
        self.step = Step::Lookup(host.to_owned(), Arc::clone(&name));
        name.addresses().await.map_err(|it| it.within(&format!("cannot resolve {host}")))
    }
}

/// Returns the parts of `HOST:PORT`.
pub(super) fn split_address(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    (!host.is_empty() && !host.contains('/')).then(|| (host.trim_matches(['[', ']']), port))
}
