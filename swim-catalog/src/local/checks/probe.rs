//! One run of a check by HTTP, TCP, gRPC or command, step by step.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tokio_rustls::rustls::sign::CertifiedKey;

use super::capacity::Capacity;
use super::client_certificate::CertificateFiles;
use super::command::{self, Command};
use super::connect::connect;
use super::failure::Failure;
use super::grpc::{self, Call};
use super::http::{self, Response};
use super::lookups::Name;
use super::plan::{Plan, Target};
use super::request::{Endpoint, Request};
use super::schedule::Run;
use super::tcp::Tcp;
use super::tls::{self, Credentials, Tls, Trusted};
use super::tls_files::Source;

const MAX_REDIRECTS: usize = 10;
/// Longest time for which a TCP check waits whether the server refuses its certificate.
const REFUSAL_TIME: Duration = Duration::from_secs(1);

/// The step for which a run waits.
enum Step {
    Lookup(String, Arc<Name>),
    Certificates,
    Service,
}

/// Runs one check. It records its progress, which explains a run that is dropped.
pub(super) struct Probe {
    capacity: Arc<Capacity>,
    step: Step,
    addresses: Vec<SocketAddr>,
    trusted: Option<Arc<Trusted>>,
    certificate: Option<Arc<CertifiedKey>>,
    response: Option<Response>,
    /// Whether the HTTP status or the exit code that has decided the run counts as a warning.
    pub(super) is_warning: bool,
    /// These keep their last results from one run to the next.
    name: Option<Arc<Name>>,
    authorities: Option<Arc<Source<Trusted>>>,
    /// Set once its files were usable.
    certificate_source: Option<Arc<Source<CertifiedKey>>>,
}

impl Run for Probe {
    async fn prepare(&mut self, plan: &Plan) -> Result<(), Failure> {
        match &plan.target {
            Target::Http(request) => self.prepare_request(request).await,
            Target::Tcp(tcp) => {
                self.prepare_connection(&tcp.host, tcp.port, tcp.tls.as_ref()).await
            }
            Target::Grpc(call) => {
                let Endpoint { host, port, .. } = &call.endpoint;
                self.prepare_connection(host, *port, call.tls.as_ref()).await
            }
            Target::Command(_) | Target::Ttl(_) => Ok(()),
        }
    }

    async fn run(&mut self, plan: &Plan) -> Result<String, Failure> {
        self.step = Step::Service;
        // The boxes spare other checks the memory for TLS and HTTP/2.
        match &plan.target {
            Target::Http(request) => self.run_http(request).await,
            Target::Tcp(tcp) => match &tcp.tls {
                Some(tls) => Box::pin(self.run_handshake(tcp, tls, plan.timing.timeout())).await,
                None => connect(&self.addresses).await.map(|_| "connected".to_owned()),
            },
            Target::Grpc(call) => Box::pin(self.run_grpc(call)).await,
            Target::Command(command) => self.run_command(command).await,
            Target::Ttl(_) => unreachable!("a TTL check only receives reports"),
        }
    }

    fn early_result(&mut self, plan: &Plan) -> Option<Result<String, Failure>> {
        let Target::Http(request) = &plan.target else { return None };
        let response = self.response.take()?;
        let is_final = !request.options.follow_redirects || response.location.is_none();
        is_final.then(|| self.conclude(request, &response))
    }

    fn timeout_failure(&self, limit: Duration) -> Failure {
        match &self.step {
            Step::Lookup(_, name) if name.is_queued() => {
                Failure::NotRun("all threads for lookups wait for a name server".to_owned())
            }
            Step::Lookup(host, _) => {
                Failure::Failed(format!("cannot resolve {host}: no result within {limit:?}"))
            }
            Step::Certificates => {
                Failure::NotRun("the disk with the certificates is slow".to_owned())
            }
            Step::Service => Failure::Failed(format!("no result within {limit:?}")),
        }
    }
}

impl Probe {
    pub(super) fn new(capacity: Arc<Capacity>) -> Self {
        Self {
            capacity,
            step: Step::Service,
            addresses: Vec::new(),
            trusted: None,
            certificate: None,
            response: None,
            is_warning: false,
            name: None,
            authorities: None,
            certificate_source: None,
        }
    }

    fn conclude(&mut self, first: &Request, response: &Response) -> Result<String, Failure> {
        self.is_warning = first.options.warning_statuses.contains(&response.status.as_u16());
        response.outcome(first).map_err(Failure::Failed)
    }

    async fn prepare_request(&mut self, request: &Request) -> Result<(), Failure> {
        let Endpoint { host, port, is_https, .. } = &request.endpoint;
        self.prepare_connection(host, *port, is_https.then_some(&request.tls)).await
    }

    async fn prepare_connection(
        &mut self,
        host: &str,
        port: u16,
        tls: Option<&Tls>,
    ) -> Result<(), Failure> {
        if let Some(tls) = tls {
            self.load_certificates(tls).await?;
        }
        self.resolve(host, port).await
    }

    async fn load_certificates(&mut self, tls: &Tls) -> Result<(), Failure> {
        self.step = Step::Certificates;
        if !tls.skip_verify {
            let source = self.capacity.authorities.start(tls.ca_file.as_deref());
            self.trusted = Some(self.authorities.insert(source).contents().await?);
        }
        if let Some(files) = tls.certificate.clone() {
            let source = self.capacity.certificates.start(files, CertificateFiles::read);
            self.certificate = match source.contents().await {
                // A renewal replaces one file after the other, and must not fail a healthy service.
                Err(Failure::Failed(why)) if self.certificate_source.is_some() => {
                    return Err(Failure::NotRun(why));
                }
                read => Some(read?),
            };
            self.certificate_source = Some(source);
        }
        Ok(())
    }

    async fn resolve(&mut self, host: &str, port: u16) -> Result<(), Failure> {
        if let Ok(address) = host.parse::<IpAddr>() {
            self.addresses = vec![(address, port).into()];
            return Ok(());
        }
        let name = self.capacity.lookups.start(host);
        self.name.get_or_insert_with(|| Arc::clone(&name));
        self.step = Step::Lookup(host.to_owned(), Arc::clone(&name));
        let found = name.addresses().await;
        // A TCP check accepts any name, because the hosts file may have it.
        let hint = if host.is_ascii() { "" } else { " (DNS needs its Punycode, with xn--)" };
        self.addresses = found.map_err(|it| it.within(&format!("cannot resolve {host}{hint}")))?;
        self.addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(())
    }

    async fn run_command(&mut self, command: &Command) -> Result<String, Failure> {
        let (status, output) = command::run(&command.text).await?;
        let is_code = |code: &u8| status.code() == Some(i32::from(*code));
        self.is_warning = command.warning_exit_codes.iter().any(is_code);
        if status.success() {
            Ok(output)
        } else {
            Err(Failure::Failed(format!("{status} {output}")))
        }
    }

    async fn run_grpc(&mut self, call: &Call) -> Result<String, Failure> {
        let Some(tls) = &call.tls else {
            return call.run(connect(&self.addresses).await?).await.map_err(Failure::Failed);
        };
        let (name, credentials) = (tls.name_of(&call.endpoint.host), self.take_credentials(tls));
        let stream = connect(&self.addresses).await?;
        let stream = tls::connect(stream, name, credentials, &[grpc::PROTOCOL]).await;
        let stream = stream.map_err(|why| Failure::Failed(format!("TLS: {why}")))?;
        call.run(stream).await.map_err(Failure::Failed)
    }

    async fn run_handshake(
        &mut self,
        tcp: &Tcp,
        tls: &Tls,
        limit: Duration,
    ) -> Result<String, Failure> {
        let (name, credentials) = (tls.name_of(&tcp.host), self.take_credentials(tls));
        let stream = tls::connect(connect(&self.addresses).await?, name, credentials, &[]).await;
        let mut stream = stream.map_err(|why| Failure::Failed(format!("TLS: {why}")))?;
        // Servers log an error if a client closes without notice.
        let _ = stream.shutdown().await;
        let limit = REFUSAL_TIME.min(limit / 2);
        if tls.certificate.is_some()
            && let Ok(Some(alert)) = timeout(limit, tls::read_alert(&mut stream)).await
        {
            return Err(Failure::Failed(format!("TLS: {alert}")));
        }
        Ok("connected".to_owned())
    }

    /// A check that rests must not keep old certificates in memory.
    fn take_credentials(&mut self, tls: &Tls) -> Credentials {
        let trusted = self.trusted.take().unwrap_or_default();
        let trusted = (!tls.skip_verify).then_some(trusted);
        Credentials { trusted, certificate: self.certificate.take() }
    }

    async fn run_http(&mut self, first: &Request) -> Result<String, Failure> {
        let (mut request, follows) = (Cow::Borrowed(first), first.options.follow_redirects);
        for redirects in 0..=MAX_REDIRECTS {
            if redirects > 0 {
                self.prepare_request(&request).await?;
            }
            let response = self.send(&request).await?;
            let Some(location) = response.location.as_ref().filter(|_| follows) else {
                return self.conclude(first, &response);
            };
            let invalid = || Failure::Failed(format!("HTTP {} to an invalid URL", response.status));
            let next = request.into_owned().redirect(response.status, location);
            request = Cow::Owned(next.ok_or_else(invalid)?);
        }
        Err(Failure::Failed(format!("more than {MAX_REDIRECTS} redirects")))
    }

    async fn send(&mut self, request: &Request) -> Result<Response, Failure> {
        self.step = Step::Service;
        let mut credentials = self.take_credentials(&request.tls);
        if request.has_left_server {
            credentials.certificate = None;
        }
        let stream = connect(&self.addresses).await?;
        let sent = if request.endpoint.is_https {
            // Other checks do not need the memory for TLS.
            Box::pin(async {
                let name = request.tls.name_of(&request.endpoint.host);
                let stream = tls::connect(stream, name, credentials, &[]).await;
                let stream = stream.map_err(|why| format!("TLS: {why}"))?;
                http::exchange(stream, request, &mut self.response).await
            })
            .await
        } else {
            http::exchange(stream, request, &mut self.response).await
        };
        self.response.take().ok_or_else(|| Failure::Failed(sent.err().unwrap_or_default()))
    }
}
