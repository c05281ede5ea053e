//! Checks with a client certificate, against servers on loopback that demand one.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use swim_catalog::{CatalogError, Check, Service, Status};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion, crypto};

use crate::checks::{result, temporary_file};
use crate::grpc;
use crate::support::{SECOND, alone, until};

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut fields = CertificateParams::default();
        fields.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(fields, KeyPair::generate().unwrap()).unwrap())
    }

    /// Returns a certificate that ends in this year, and its key.
    fn issue_until(&self, year: i32) -> [String; 2] {
        let (mut fields, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        fields.not_after = date_time_ymd(year, 1, 1);
        [fields.signed_by(&key, &self.0).unwrap().pem(), key.serialize_pem()]
    }

    fn issue(&self) -> [String; 2] {
        self.issue_until(4_000)
    }

    /// Returns a server that accepts only clients of this authority.
    fn acceptor(&self, version: &'static SupportedProtocolVersion) -> TlsAcceptor {
        #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
        let provider = Arc::new(crypto::ring::default_provider());
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
        let made = rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap();
        let key = made.signing_key.serialize_der().try_into().unwrap();
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[version])
            .unwrap()
            .with_client_cert_verifier(clients.build().unwrap())
            .with_single_cert(vec![made.cert.into()], key)
            .unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        Arc::new(config).into()
    }
}

/// Starts an HTTPS server, and returns its address. The path `/to/URL` is a redirect.
async fn https_server(tls: TlsAcceptor) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = match tls.accept(stream).into_fallible().await {
                Ok(stream) => stream,
                Err((_, mut stream)) => {
                    // A reset could overtake the alert.
                    let _ = stream.read_to_end(&mut Vec::new()).await;
                    continue;
                }
            };
            let mut request = [0; 1_000];
            let len = stream.read(&mut request).await.unwrap_or(0);
            let request = String::from_utf8_lossy(&request[..len]);
            let status = match request.split(' ').nth(1).and_then(|it| it.strip_prefix("/to/")) {
                Some(url) => format!("302 X\r\nlocation: {url}"),
                None => "200 X".to_owned(),
            };
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    address
}

/// The files of a certificate and of its key.
struct Files([PathBuf; 2]);

impl Files {
    fn new(test: &str, contents: &[String; 2]) -> Self {
        let files = Self(["cert", "key"].map(|part| temporary_file(&format!("{test}-{part}"))));
        files.write(contents);
        files
    }

    fn write(&self, contents: &[String; 2]) {
        self.0.iter().zip(contents).for_each(|(path, text)| fs::write(path, text).unwrap());
    }

    fn add_to(&self, mut check: Check) -> Check {
        [check.tls_cert_file, check.tls_key_file] = self.0.clone().map(Some);
        check.tls_skip_verify = true;
        check
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.0.iter().for_each(|path| drop(fs::remove_file(path)));
    }
}

#[tokio::test]
async fn each_kind_passes_only_with_an_accepted_certificate() {
    let authority = Authority::new();
    let right = Files::new("right", &authority.issue());
    let joined = authority.issue().concat();
    let joined = Files::new("both-parts", &[joined.clone(), joined]);
    let wrong = Files::new("wrong", &Authority::new().issue());
    for version in [&TLS12, &TLS13] {
        let address = https_server(authority.acceptor(version)).await;
        let mut tcp = Check::tcp(&address);
        let mut grpc = Check::grpc(grpc::server(Some(authority.acceptor(version))).await);
        (tcp.tcp_use_tls, grpc.grpc_use_tls) = (true, true);
        for check in [Check::http(format!("https://{address}")), tcp, grpc] {
            for (files, is_accepted) in [(&right, true), (&joined, true), (&wrong, false)] {
                let (passed, output) = result(files.add_to(check.clone())).await;
                assert_eq!(passed, is_accepted, "{version:?} {check:?}: {output}");
                assert!(passed || check.grpc.is_some() || output.contains("alert"), "{output}");
            }
        }
    }
}

#[tokio::test]
async fn redirect_takes_the_certificate_to_no_other_server() {
    let authority = Authority::new();
    let files = Files::new("redirect", &authority.issue());
    let first = https_server(authority.acceptor(&TLS13)).await;
    let other = https_server(authority.acceptor(&TLS13)).await;
    for (target, why) in [(&first, "HTTP 200"), (&other, "CertificateRequired")] {
        let mut check = files.add_to(Check::http(format!("https://{first}/to/https://{target}")));
        check.follow_redirects = true;
        let (_, output) = result(check).await;
        assert!(output.contains(why), "{output}");
    }
}

#[tokio::test]
async fn bad_files_are_named_without_their_contents() {
    let authority = Authority::new();
    let ([certificate, key], [_, other_key]) = (authority.issue(), authority.issue());
    for (contents, file, why) in [
        ([key.clone(), key], "tls_cert_file", "expected certificates"),
        ([certificate.clone(), String::new()], "tls_key_file", "expected a private key"),
        ([certificate, other_key], "tls_cert_file", "does not belong"),
        (authority.issue_until(2_001), "tls_cert_file", "has expired"),
    ] {
        let files = Files::new("bad", &contents);
        let check = files.add_to(Check::http("https://127.0.0.1:1"));
        let (passed, output) = result(check.clone()).await;
        assert!(!passed && output.starts_with(file) && output.contains(why), "{output}");
        assert!(!output.contains("BEGIN"), "{output}");
        assert_eq!(check.client_certificate_problem(), Some(output));
    }
}

#[tokio::test]
async fn renewal_applies_and_its_gap_fails_nothing() {
    let authority = Authority::new();
    let ([_, old_key], renewed) = (authority.issue(), authority.issue());
    let files = Files::new("renewal", &Authority::new().issue());
    let address = https_server(authority.acceptor(&TLS13)).await;
    let mut check = files.add_to(Check::http(format!("https://{address}")));
    (check.interval, check.timeout) = (Some(SECOND / 10), Some(30 * SECOND));
    let (catalog, mut service) = (alone().await, Service::new("web", 80));
    service.checks.push(check);
    catalog.configure(vec![service]).await.unwrap();
    let state = || catalog.checks("web").remove(0);
    until(|| state().output.contains("alert")).await;
    files.write(&renewed);
    until(|| state().status == Status::Passing).await;

    // Only a gap that lasts becomes a failure.
    fs::write(&files.0[1], old_key).unwrap();
    until(|| state().status == Status::Critical).await;
    assert!(state().output.starts_with("the agent cannot run this check: tls_cert_file"));
    files.write(&renewed);
    until(|| state().status == Status::Passing).await;
}

#[tokio::test(start_paused = true)]
async fn registration_cannot_name_a_client_certificate() {
    let catalog = alone().await;
    for parts in [[true, true], [true, false], [false, true]] {
        let (mut service, mut check) =
            (Service::new("web", 80), Check::http("https://127.0.0.1:1"));
        [check.tls_cert_file, check.tls_key_file] = parts.map(|it| it.then(|| "a.pem".into()));
        service.checks = vec![Check::ttl(SECOND), check];
        let refused = catalog.register(service).await;
        assert!(
            matches!(refused, Err(CatalogError::Invalid(why)) if why.contains("configuration"))
        );
    }
    assert_eq!(catalog.own_services(), []);
}
