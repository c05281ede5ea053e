//! Checks against servers on loopback.

use std::sync::Arc;

use swim_catalog::{Check, Service, Status};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ServerConfig, crypto};

use crate::support::{SECOND, alone, until};

/// Returns the first result of a check.
async fn result(check: Check) -> (bool, String) {
    let (catalog, mut service) = (alone().await, Service::new("web", 80));
    service.checks.push(check);
    catalog.configure(vec![service]).await.unwrap();
    until(|| catalog.checks("web")[0].status != Status::Starting).await;
    let state = catalog.checks("web").remove(0);
    (state.status == Status::Passing, state.output)
}

/// Answers a request with the status in its path.
async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut request = [0; 1_000];
    let len = stream.read(&mut request).await.unwrap();
    let status = String::from_utf8_lossy(&request[5..len.min(8)]);
    let answer = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
    stream.write_all(answer.as_bytes()).await.unwrap();
}

async fn server(tls: Option<TlsAcceptor>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Some(tls) = &tls else {
                answer(stream).await;
                continue;
            };
            if let Ok(stream) = tls.accept(stream).await {
                answer(stream).await;
            }
        }
    });
    port
}

#[tokio::test]
async fn http_check_follows_the_status() {
    let port = server(None).await;
    for (status, passes) in [(200, true), (302, true), (404, false), (503, false)] {
        let (passed, output) =
            result(Check::http(format!("http://127.0.0.1:{port}/{status}"))).await;
        assert!(passed == passes && output.starts_with(&format!("HTTP {status}")), "{output}");
    }
}

#[tokio::test]
async fn https_check_verifies_the_certificate_unless_told_not_to() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()).into();
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = builder.with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    let port = server(Some(Arc::new(config).into())).await;
    let mut check = Check::http(format!("https://127.0.0.1:{port}/200"));
    let (passed, output) = result(check.clone()).await;
    assert!(!passed && output.contains("certificate"), "{output}");
    check.tls_skip_verify = true;
    assert_eq!(result(check).await, (true, "HTTP 200 OK".to_owned()));
}

#[tokio::test]
async fn silent_server_passes_by_tcp_and_times_out_by_http() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    assert!(result(Check::tcp(address.to_string())).await.0);
    let mut check = Check::http(format!("http://{address}"));
    check.timeout = Some(SECOND / 10);
    assert_eq!(result(check).await, (false, "no result within 100ms".to_owned()));
    assert!(!result(Check::tcp("127.0.0.1:1")).await.0);
}

#[tokio::test]
async fn command_check_follows_the_exit_code() {
    #[cfg(unix)]
    let cases = [
        ("echo fine; sleep 100 &", true, "fine"),
        ("echo broken >&2; exit 3", false, "exit status: 3 broken"),
    ];
    #[cfg(windows)]
    let cases =
        [("echo fine", true, "fine"), ("echo broken>&2 & exit 3", false, "exit code: 3 broken")];
    for (command, passes, said) in cases {
        let mut check = Check::default();
        check.command = Some(command.to_owned());
        assert_eq!(result(check).await, (passes, said.to_owned()));
    }
}
