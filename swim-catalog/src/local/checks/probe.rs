//! One run of a check by HTTP, TCP, gRPC or command, step by step.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;
use tokio_rustls::rustls::sign::CertifiedKey;

use super::capacity::Capacity;
use super::client_certificate::CertificateFiles;
use super::connect::connect;
use super::failure::Failure;
use super::grpc::{self, Call};
use super::http::{self, Response};
use super::lookups::Name;
use super::request::{Request, Target};
use super::schedule::Run;
use super::tls::{self, Credentials, Trusted};
use super::tls_files::Source;
use super::{Check, command};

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
    request: Option<Box<Request>>,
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
    async fn prepare(&mut self, check: &Check) -> Result<(), Failure> {
        self.request = match &check.http {
            Some(url) => Some(Box::new(Request::of(check, url).map_err(Failure::Failed)?)),
            None => None,
        };
        if let Some(target) = self.request.as_ref().map(|request| request.target.clone()) {
            self.prepare_request(check, &target).await
        } else if let Some(target) = &check.grpc {
            let call = Box::new(Call::of(check, target).map_err(Failure::Failed)?);
            self.prepare_request(check, &call.target).await
        } else if let Some((host, port)) = check.tcp.as_deref().and_then(split_address) {
            if check.tcp_use_tls {
                self.load_certificates(check).await?;
            }
            self.resolve(host, port).await
        } else {
            Ok(())
        }
    }

    async fn run(&mut self, check: &Check) -> Result<String, Failure> {
        self.step = Step::Service;
        if let Some(request) = self.request.take() {
            self.run_http(check, *request).await
        } else if let Some(command) = &check.command {
            self.run_command(check, command).await
        } else if let Some(target) = &check.grpc {
            // Other checks do not need the memory for HTTP/2.
            Box::pin(self.run_grpc(check, target)).await
        } else if check.tcp_use_tls {
            Box::pin(self.run_handshake(check)).await
        } else {
            connect(&self.addresses).await.map(|_| "connected".to_owned())
        }
    }

    fn early_result(&mut self, check: &Check) -> Option<Result<String, Failure>> {
        let response = self.response.take()?;
        let is_final = !check.follow_redirects || response.location.is_none();
        is_final.then(|| self.conclude(check, &response))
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
            request: None,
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

    fn conclude(&mut self, check: &Check, response: &Response) -> Result<String, Failure> {
        self.is_warning = check.warning_statuses.contains(&response.status.as_u16());
        response.outcome(check).map_err(Failure::Failed)
    }

    async fn prepare_request(&mut self, check: &Check, target: &Target) -> Result<(), Failure> {
        if target.is_https {
            self.load_certificates(check).await?;
        }
        self.resolve(&target.host, target.port).await
    }

    async fn load_certificates(&mut self, check: &Check) -> Result<(), Failure> {
        self.step = Step::Certificates;
        if !check.tls_skip_verify {
            let source = self.capacity.authorities.start(check.tls_ca_file.as_deref());
            self.trusted = Some(self.authorities.insert(source).contents().await?);
        }
        if let Some(files) = CertificateFiles::of(check) {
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
        self.addresses = found.map_err(|it| it.within(&format!("cannot resolve {host}")))?;
        self.addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(())
    }

    async fn run_command(&mut self, check: &Check, command: &str) -> Result<String, Failure> {
        let (status, output) = command::run(command).await?;
        let is_code = |code: &u8| status.code() == Some(i32::from(*code));
        self.is_warning = check.warning_exit_codes.iter().any(is_code);
        if status.success() {
            Ok(output)
        } else {
            Err(Failure::Failed(format!("{status} {output}")))
        }
    }

    async fn run_grpc(&mut self, check: &Check, target: &str) -> Result<String, Failure> {
        let call = Call::of(check, target).map_err(Failure::Failed)?;
        let credentials = self.take_credentials(check);
        let stream = connect(&self.addresses).await?;
        if !check.grpc_use_tls {
            return call.run(stream).await.map_err(Failure::Failed);
        }
        let stream = tls::connect(stream, &call.server_name, credentials, &[grpc::PROTOCOL]).await;
        let stream = stream.map_err(|why| Failure::Failed(format!("TLS: {why}")))?;
        call.run(stream).await.map_err(Failure::Failed)
    }

    async fn run_handshake(&mut self, check: &Check) -> Result<String, Failure> {
        let (host, _) = check.tcp.as_deref().and_then(split_address).unwrap_or_default();
        let name = check.tls_server_name.as_deref().unwrap_or(host);
        let credentials = self.take_credentials(check);
        let stream = tls::connect(connect(&self.addresses).await?, name, credentials, &[]).await;
        let mut stream = stream.map_err(|why| Failure::Failed(format!("TLS: {why}")))?;
        // Servers log an error if a client closes without notice.
        let _ = stream.shutdown().await;
        let limit = REFUSAL_TIME.min(check.timeout() / 2);
        if check.tls_cert_file.is_some()
            && let Ok(Some(alert)) = timeout(limit, tls::read_alert(&mut stream)).await
        {
            return Err(Failure::Failed(format!("TLS: {alert}")));
        }
        Ok("connected".to_owned())
    }

    /// A check that rests must not keep old certificates in memory.
    fn take_credentials(&mut self, check: &Check) -> Credentials {
        let trusted = self.trusted.take().unwrap_or_default();
        let trusted = (!check.tls_skip_verify).then_some(trusted);
        Credentials { trusted, certificate: self.certificate.take() }
    }

    async fn run_http(&mut self, check: &Check, mut request: Request) -> Result<String, Failure> {
        for redirects in 0..=MAX_REDIRECTS {
            if redirects > 0 {
                self.prepare_request(check, &request.target).await?;
            }
            let response = self.send(check, &request).await?;
            let Some(location) = response.location.as_ref().filter(|_| check.follow_redirects)
            else {
                return self.conclude(check, &response);
            };
            let invalid = || Failure::Failed(format!("HTTP {} to an invalid URL", response.status));
            request = request.redirect(response.status, location).ok_or_else(invalid)?;
        }
        Err(Failure::Failed(format!("more than {MAX_REDIRECTS} redirects")))
    }

    async fn send(&mut self, check: &Check, request: &Request) -> Result<Response, Failure> {
        self.step = Step::Service;
        let mut credentials = self.take_credentials(check);
        if request.has_left_server {
            credentials.certificate = None;
        }
        let stream = connect(&self.addresses).await?;
        let sent = if request.target.is_https {
            // Other checks do not need the memory for TLS.
            Box::pin(async {
                let stream = tls::connect(stream, request.server_name(), credentials, &[]).await;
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

/// Returns the parts of `HOST:PORT`.
pub(super) fn split_address(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    (!host.is_empty() && !host.contains('/')).then(|| (host.trim_matches(['[', ']']), port))
}
