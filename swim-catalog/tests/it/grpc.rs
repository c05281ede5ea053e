//! Checks by gRPC's health protocol, against a server on loopback.

use std::sync::Arc;

use bytes::Bytes;
use hyper::{HeaderMap, Response};
use swim_catalog::{Check, Service};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{ServerConfig, crypto};

use crate::checks::result;
use crate::support::SECOND;

/// Answers one call. The name of the service selects the answer, and may be the called host.
async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
    let mut connection = h2::server::handshake(stream).await.unwrap();
    let (request, mut respond) = connection.accept().await.unwrap().unwrap();
    tokio::spawn(async move { connection.accept().await.map(drop) });
    assert_eq!(request.uri().path(), "/grpc.health.v1.Health/Check");
    let host = request.uri().host().unwrap().to_owned();
    let frame = request.into_body().data().await.unwrap().unwrap();
    let (body, status): (&'static [u8], u16) = match frame.get(7..).unwrap_or_default() {
        b"" => (b"\0\0\0\0\x02\x08\x01", 0),
        named if named == host.as_bytes() => (b"\0\0\0\0\x02\x08\x01", 0),
        b"down" => (b"\0\0\0\0\x02\x08\x02", 0),
        b"unset" => (b"\0\0\0\0\0", 0),
        b"cut" => (b"\0\0\0\0\x03\x08\x01", 0),
        b"large" => (&[0; 100_000], 0),
        b"late-error" => (b"\0\0\0\0\x02\x08\x01", 13),
        b"silent" => std::future::pending().await,
        _ => (b"", 5),
    };
    let mut stream = respond.send_response(Response::new(()), false).unwrap();
    stream.send_data(Bytes::from_static(body), false).unwrap();
    stream
        .send_trailers(HeaderMap::from_iter([("grpc-status".parse().unwrap(), status.into())]))
        .unwrap();
}

pub(crate) async fn server(tls: Option<TlsAcceptor>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Some(tls) = &tls else {
                tokio::spawn(answer(stream));
                continue;
            };
            if let Ok(stream) = tls.accept(stream).await
                && stream.get_ref().1.alpn_protocol() == Some(b"h2")
            {
                tokio::spawn(answer(stream));
            }
        }
    });
    address
}

#[tokio::test]
async fn only_serving_passes() {
    let address = server(None).await;
    assert_eq!(result(Check::grpc(&address)).await, (true, "SERVING".to_owned()));
    for (service, why) in [
        ("down", "NOT_SERVING"),
        ("unset", "UNKNOWN"),
        ("cut", "no state"),
        ("large", "more than 16384 bytes"),
        ("late-error", "status 13"),
        ("other", "does not know this service"),
        ("silent", "no result within"),
    ] {
        let mut check = Check::grpc(format!("{address}/{service}"));
        check.timeout = (service == "silent").then_some(SECOND / 10);
        let (passed, output) = result(check).await;
        assert!(!passed && output.contains(why), "{service}: {output}");
    }
}

#[tokio::test]
async fn tls_verifies_the_name_of_the_server() {
    let made = rcgen::generate_simple_self_signed(["orders".to_owned()]).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, made.cert.pem()).unwrap();
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let mut config = ServerConfig::builder_with_provider(crypto::ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![made.cert.into()],
            made.signing_key.serialize_der().try_into().unwrap(),
        )
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let mut check = Check::grpc(server(Some(Arc::new(config).into())).await);
    assert!(!result(check.clone()).await.0, "without TLS");
    (check.grpc_use_tls, check.tls_ca_file) = (true, Some(file.path().into()));
    assert!(result(check.clone()).await.1.contains("not valid for name"));
    check.tls_server_name = Some("orders".to_owned());
    assert_eq!(result(check.clone()).await, (true, "SERVING".to_owned()));

    for (name, host) in [("orders", "orders"), ("10.0.0.1", "10.0.0.1"), ("::1", "[::1]")] {
        let mut named = Check::grpc(format!("{}/{host}", check.grpc.as_ref().unwrap()));
        (named.grpc_use_tls, named.tls_skip_verify) = (true, true);
        named.tls_server_name = Some(name.to_owned());
        assert!(result(named).await.0, "the authority of the call is {host}");
    }

    check.tcp = check.grpc.take();
    (check.tcp_use_tls, check.grpc_use_tls) = (true, false);
    assert_eq!(result(check.clone()).await, (true, "connected".to_owned()));
    check.tls_server_name = None;
    assert!(result(check).await.1.contains("not valid for name"));
}

#[test]
fn target_needs_a_host_and_a_port() {
    for target in ["orders", "a:0", ":1", "grpc://a:1", "user@a:1", "a:1?b", "a/b:1"] {
        let mut service = Service::new("web", 80);
        service.checks.push(Check::grpc(target));
        assert!(service.validate().unwrap_err().to_string().contains("HOST:PORT"), "{target}");
    }
}
