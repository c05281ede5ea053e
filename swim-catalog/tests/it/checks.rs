//! Checks against servers on loopback.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};
use swim_catalog::{Check, Service, Status};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{DEFAULT_VERSIONS, ServerConfig, SupportedProtocolVersion, crypto};

use crate::support::{SECOND, alone, until};

/// Returns the first result of a check.
pub(crate) async fn result(check: Check) -> (bool, String) {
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

/// Starts a server that answers each request with the parts that `respond` returns for it, and
/// waits between them. Returns its URL, and the requests to which it has sent all parts.
pub(crate) async fn scripted(
    respond: impl Fn(&str) -> Vec<String> + Send + 'static,
) -> (String, UnboundedReceiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (answered, requests) = unbounded_channel();
    tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = vec![0; 10_000];
            let len = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..len]).into_owned();
            let mut is_complete = true;
            for (number, part) in respond(&request).into_iter().enumerate() {
                if number > 0 {
                    sleep(SECOND / 50).await;
                }
                is_complete &= stream.write_all(part.as_bytes()).await.is_ok();
            }
            let _ = is_complete.then(|| answered.send(request));
            open.push(stream);
        }
    });
    (url, requests)
}

pub(crate) fn head(status: u16, length: usize) -> String {
    format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n")
}

fn redirect(status: u16, location: &str) -> Vec<String> {
    vec![format!("HTTP/1.1 {status} X\r\nlocation: {location}\r\ncontent-length: 0\r\n\r\n")]
}

fn with_token(url: String) -> Check {
    let mut check = Check::http(url);
    check.headers.insert("Authorization".to_owned(), "Bearer s3cr3t".to_owned());
    check
}

#[tokio::test]
async fn http_check_lets_the_server_finish() {
    let parts = [head(200, 3), "a".to_owned(), "b".to_owned(), "c".to_owned()];
    let (url, mut requests) = scripted(move |_| parts.to_vec()).await;
    assert_eq!(result(Check::http(url)).await, (true, "HTTP 200 OK".to_owned()));
    let request = timeout(30 * SECOND, requests.recv()).await.unwrap().unwrap();
    assert!(request.starts_with("GET / ") && request.contains("Accept: */*\r\n"), "{request}");
}

#[tokio::test]
async fn status_decides_if_the_body_never_ends() {
    for (sent, limit) in [(1, SECOND / 2), (2 << 20, 3_600 * SECOND)] {
        let (url, _) = scripted(move |_| vec![head(200, 1 << 30) + &"x".repeat(sent)]).await;
        let mut check = Check::http(url);
        check.timeout = Some(limit);
        // On a busy machine, even the status can miss the short limit once.
        let mut outcome = result(check.clone()).await;
        if outcome.1.starts_with("no result within") {
            outcome = result(check).await;
        }
        assert_eq!(outcome, (true, "HTTP 200 OK".to_owned()));
    }
}

#[tokio::test]
async fn failure_shows_the_body_without_secrets() {
    let body = format!("no database\n  for s3cr3t {}", "x".repeat(20_000));
    let (url, _) = scripted(move |_| vec![head(503, body.len()), body.clone()]).await;
    assert!(!format!("{:?}", with_token(url.clone())).contains("s3cr3t"));
    let (passed, output) = result(with_token(url)).await;
    assert!(output.starts_with("HTTP 503 Service Unavailable: no database for *** xx"), "{output}");
    assert!(!passed && output.len() == 512);
}

#[tokio::test]
async fn failure_hides_cookies_and_the_query() {
    let body = "bad session c00kie in /?key=s3cr3t-key&all=true";
    let (url, _) = scripted(move |_| vec![head(403, body.len()) + body]).await;
    let mut check = with_token(format!("{url}/?key=s3cr3t-key&all=true"));
    check.headers.insert("Cookie".to_owned(), "id=c00kie; a=b".to_owned());
    assert_eq!(result(check).await.1, "HTTP 403 Forbidden: bad session *** in /?key=***&all=true");
}

#[tokio::test]
async fn redirect_with_an_endless_body_is_followed() {
    let (url, _) = scripted(|request| match request.starts_with("GET / ") {
        true => vec!["HTTP/1.1 302 X\r\nlocation: /next\r\n\r\n".to_owned()],
        false => vec![head(200, 0)],
    })
    .await;
    let mut check = Check::http(url);
    (check.follow_redirects, check.timeout) = (true, Some(30 * SECOND));
    assert_eq!(result(check).await, (true, "HTTP 200 OK".to_owned()));
}

#[tokio::test]
async fn request_has_the_method_and_the_headers() {
    let (url, mut requests) = scripted(|_| vec![head(204, 0)]).await;
    let mut check = with_token(url.replace("127.0.0.1", "localhost"));
    check.method = Some("POST".to_owned());
    check.headers.insert("Host".to_owned(), "shop".to_owned());
    assert!(result(check).await.0);
    let request = requests.recv().await.unwrap();
    for part in ["POST / ", "Authorization: Bearer s3cr3t", "Host: shop", "Content-Length: 0"] {
        assert!(request.contains(part) && !request.contains("localhost"), "{request}");
    }
}

#[tokio::test]
async fn request_line_is_ascii_and_headers_are_utf8() {
    let (url, mut requests) = scripted(|_| vec![head(200, 0)]).await;
    for (given, sent) in [
        ("/größe/%C3%A4%2F/100%?q=日&r=%20#ü", "/gr%C3%B6%C3%9Fe/%C3%A4%2F/100%?q=%E6%97%A5&r=%20"),
        ("?ü", "/?%C3%BC"),
    ] {
        let mut check = Check::http(format!("{url}{given}"));
        check.headers.insert("X-Site".to_owned(), "Zürich\t€".to_owned());
        assert!(result(check).await.0);
        let request = requests.recv().await.unwrap();
        assert!(request.starts_with(&format!("GET {sent} HTTP/1.1\r\n")), "{request}");
        assert!(request.contains("X-Site: Zürich\t€\r\n"), "{request}");
    }
}

#[tokio::test]
async fn redirect_keeps_the_bytes_of_its_location() {
    let (target, mut requests) = scripted(|_| vec![head(200, 0)]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut check = Check::http(format!("http://{}/ä", listener.local_addr().unwrap()));
    check.follow_redirects = true;
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.read_buf(&mut Vec::with_capacity(1_000)).await.unwrap();
        // The path is UTF-8, and the query is Latin-1.
        let start = format!("HTTP/1.1 302 X\r\ncontent-length: 0\r\nlocation: {target}/ü%20?");
        stream.write_all(&[start.as_bytes(), b"\xFC\r\n\r\n"].concat()).await.unwrap();
    });
    assert_eq!(result(check).await, (true, "HTTP 200 OK".to_owned()));
    let request = requests.recv().await.unwrap();
    assert!(request.starts_with("GET /%C3%BC%20?%FC "), "{request}");
}

#[tokio::test]
async fn failure_hides_secrets_outside_ascii() {
    let (url, _) = scripted(|request| {
        let body = format!("{} schlüssel zürich", request.split(' ').nth(1).unwrap());
        vec![head(404, body.len()) + &body]
    })
    .await;
    let mut check = Check::http(format!("{url}/größtes-geheimnis?key=schlüssel"));
    check.headers.insert("X-Key".to_owned(), "zürich".to_owned());
    assert_eq!(result(check).await.1, "HTTP 404 Not Found: /***?key=*** *** ***");
}

#[tokio::test]
async fn request_has_its_body() {
    let (url, mut requests) = scripted(|_| vec![head(200, 0)]).await;
    let mut check = Check::http(url);
    (check.method, check.body) = (Some("POST".to_owned()), Some("ping".to_owned()));
    assert!(result(check).await.0);
    let request = timeout(30 * SECOND, requests.recv()).await.unwrap().unwrap();
    assert!(request.contains("Content-Length: 4\r\n") && request.ends_with("ping"), "{request}");
}

#[tokio::test]
async fn listed_http_status_is_a_warning() {
    let (catalog, port) = (alone().await, server(None).await);
    let mut web = Service::new("web", 80);
    for status in [200, 429, 500] {
        let mut check = Check::http(format!("http://127.0.0.1:{port}/{status}"));
        check.warning_statuses.push(429);
        web.checks.push(check);
    }
    catalog.register(web).await.unwrap();
    let statuses = || catalog.checks("web").into_iter().map(|it| it.status);
    until(|| statuses().eq([Status::Passing, Status::Warning, Status::Critical])).await;
}

#[tokio::test]
async fn certificate_needs_the_server_name() {
    let key = KeyPair::generate().unwrap();
    let certificate = self_signed(&["shop.example"]).self_signed(&key).unwrap();
    let (mut check, file) = (https_check(&certificate, &key).await, temporary_file("server-name"));
    fs::write(&file, certificate.pem()).unwrap();
    check.tls_ca_file = Some(file);
    assert!(!result(check.clone()).await.0);
    check.tls_server_name = Some("shop.example".to_owned());
    assert!(result(check).await.0);
}

#[tokio::test]
async fn redirects_are_followed_only_on_request() {
    let (other, mut other_requests) = scripted(|_| vec![head(500, 0)]).await;
    let (url, mut requests) = scripted(move |request| match request.split(' ').nth(1).unwrap() {
        "/a/first" => redirect(307, "second"),
        "/a/second" => redirect(303, &other),
        "/ftp" => redirect(302, "ftp://127.0.0.1/"),
        _ => redirect(302, "/circle"),
    })
    .await;
    let mut check = with_token(format!("{url}/a/first"));
    check.method = Some("POST".to_owned());
    assert!(result(check.clone()).await.0);
    requests.recv().await;

    check.follow_redirects = true;
    assert_eq!(result(check.clone()).await, (false, "HTTP 500 Internal Server Error".to_owned()));
    requests.recv().await;
    let (second, third) = (requests.recv().await.unwrap(), other_requests.recv().await.unwrap());
    assert!(second.starts_with("POST /a/second ") && second.contains("s3cr3t"), "{second}");
    assert!(third.starts_with("GET / ") && !third.contains("s3cr3t"), "{third}");
    for (path, why) in [("circle", "more than 10 redirects"), ("ftp", "to an invalid URL")] {
        check.http = Some(format!("{url}/{path}"));
        let (passed, output) = result(check.clone()).await;
        assert!(!passed && output.ends_with(why), "{output}");
    }
}

#[test]
fn invalid_requests_are_refused_without_their_secrets() {
    for (keys, why) in [
        (r#""tcp": "a:1", "method": "GET""#, "only an HTTP check"),
        (r#""http": "http://a/?s3cr3t b""#, "%20"),
        (r#""http": "http://a/ü?s3cr3t\n""#, "control character"),
        (r#""http": "http://bücher.example/?s3cr3t""#, "xn--"),
        (r#""http": "http://ü:s3cr3t@a/ü""#, "without a user"),
        (r#""grpc": "bücher.example:1/s3cr3t""#, "xn--"),
        (r#""grpc": "a/bücher""#, "HOST:PORT"),
        (r#""http": "https://a", "tls_server_name": "bücher.example""#, "xn--"),
        (r#""http": "http://a", "headers": {"ü": "s3cr3t"}"#, "ASCII letters"),
        (r#""http": "http://a", "headers": {"a": "üs3cr3t\u007f"}"#, "control character"),
        (r#""http": "http://a", "headers": {"a": "s3cr3t\u0085"}"#, "control character"),
        (r#""http": "http://a", "method": "get""#, "capital letters"),
        (r#""http": "http://a", "method": """#, "capital letters"),
        (r#""http": "http://a", "headers": {"a s3cr3t": ""}"#, "name of a header"),
        (r#""http": "http://a", "headers": {"a": "s3cr3t\r\nb: c"}"#, "control character"),
        (r#""http": "http://a", "headers": {"a": "s3cr3t", "A": ""}"#, "twice"),
        (r#""http": "http://a", "headers": {"Content-Length": "1"}"#, "cannot set"),
        (r#""http": "http://a", "tls_ca_file": "ca""#, "needs a URL with https"),
        (r#""http": "https://a", "tls_ca_file": """#, "is a path"),
        (r#""http": "https://a", "tls_ca_file": "ca", "tls_skip_verify": true"#, "either"),
        (r#""http": "https://a", "tls_cert_file": "a""#, "needs both"),
        (r#""http": "https://a", "tls_key_file": "a""#, "needs both"),
        (r#""http": "http://a", "tls_cert_file": "a", "tls_key_file": "a""#, "with https"),
        (r#""tcp": "a:1", "tls_cert_file": "a", "tls_key_file": "a""#, "one that uses TLS"),
        (
            r#""http": "https://a", "tls_cert_file": "a", "tls_key_file": "-----BEGIN s3cr3t""#,
            "path",
        ),
    ] {
        let mut service = Service::new("web", 80);
        service.checks.push(serde_json::from_str(&format!("{{{keys}}}")).unwrap());
        let error = service.validate().unwrap_err().to_string();
        assert!(error.contains(why) && !error.contains("s3cr3t"), "{keys}: {error}");
    }
}

/// Returns the fields of a certificate as `openssl req -x509` makes it.
fn self_signed(names: &[&str]) -> CertificateParams {
    let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut fields = CertificateParams::new(names).unwrap();
    fields.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fields.distinguished_name.push(DnType::CommonName, "127.0.0.1");
    fields
}

/// Starts an HTTPS server, and returns its check.
async fn https_check(certificate: &Certificate, key: &KeyPair) -> Check {
    https_check_of(vec![certificate.der().clone()], key.serialize_der()).await
}

async fn https_check_of(chain: Vec<CertificateDer<'static>>, key: Vec<u8>) -> Check {
    https_check_with(chain, key, DEFAULT_VERSIONS).await
}

async fn https_check_with(
    chain: Vec<CertificateDer<'static>>,
    key: Vec<u8>,
    versions: &[&'static SupportedProtocolVersion],
) -> Check {
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let provider = Arc::new(crypto::ring::default_provider());
    let key = provider.key_provider.load_private_key(PrivatePkcs8KeyDer::from(key).into()).unwrap();
    let builder = ServerConfig::builder_with_provider(provider);
    let builder = builder.with_protocol_versions(versions).unwrap().with_no_client_auth();
    let config =
        builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))));
    let port = server(Some(Arc::new(config).into())).await;
    Check::http(format!("https://127.0.0.1:{port}/200"))
}

pub(crate) fn temporary_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}.pem", std::process::id()))
}

#[tokio::test]
async fn https_check_verifies_the_certificate_unless_told_not_to() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let mut check = https_check(&made.cert, &made.signing_key).await;
    let (passed, output) = result(check.clone()).await;
    assert!(!passed && output.contains("certificate"), "{output}");
    check.tls_skip_verify = true;
    assert_eq!(result(check).await, (true, "HTTP 200 OK".to_owned()));
}

#[tokio::test]
async fn trusted_self_signed_certificate_needs_name_and_time() {
    let (key, file) = (KeyPair::generate().unwrap(), temporary_file("self-signed"));
    let mut expired = self_signed(&["127.0.0.1"]);
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    for (fields, expected) in [
        (self_signed(&["127.0.0.1"]), "HTTP 200"),
        (self_signed(&[]), "HTTP 200"),
        (self_signed(&["other.example"]), "not valid for name"),
        (expired, "Expired"),
    ] {
        let certificate = fields.self_signed(&key).unwrap();
        fs::write(&file, certificate.pem()).unwrap();
        let mut check = https_check(&certificate, &key).await;
        check.tls_ca_file = Some(file.clone());
        let (_, output) = result(check).await;
        assert!(output.contains(expected), "{output}");
    }
    fs::remove_file(file).unwrap();
}

#[tokio::test]
async fn trusted_certificate_may_have_version_1() {
    // From `openssl x509 -req -signkey`, with the Ed25519 key of 32 sevens.
    const CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIHkMIGXAhRt9FDHfB7v3WrFuZO88A6DZWDapzAFBgMrZXAwFDESMBAGA1UEAwwJ
MTI3LjAuMC4xMCAXDTIwMDEwMTAwMDAwMFoYDzIxODQwNDEwMDAwMDAwWjAUMRIw
EAYDVQQDDAkxMjcuMC4wLjEwKjAFBgMrZXADIQDqSmxj4pxSCr71UHsTLsX5lUd2
rr6+e5JCHuppFEbSLDAFBgMrZXADQQDM7IGRdRPY/hUvbRjmYTDk1wSda9rtUZhH
JxPjNNHpL//vqf/YWsWCQi0fh3GqXZ24q8Txxde4wkYh7Xh4BBYK
-----END CERTIFICATE-----
";
    let file = temporary_file("version-1");
    fs::write(&file, CERTIFICATE).unwrap();
    for (byte, version, passes) in
        [(7, &TLS12, true), (8, &TLS12, false), (7, &TLS13, true), (8, &TLS13, false)]
    {
        let key =
            [&b"\x30\x2e\x02\x01\0\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"[..], &[byte; 32]];
        let chain = vec![CertificateDer::from_pem_slice(CERTIFICATE.as_bytes()).unwrap()];
        let mut check = https_check_with(chain, key.concat(), &[version]).await;
        check.tls_ca_file = Some(file.clone());
        let (passed, output) = result(check).await;
        assert_eq!(passed, passes, "{output}");
    }
    fs::remove_file(file).unwrap();
}

#[tokio::test]
async fn only_authorities_issue_certificates_of_servers() {
    let (key, file) = (|| KeyPair::generate().unwrap(), temporary_file("issuers"));
    let root = CertifiedIssuer::self_signed(self_signed(&[]), key()).unwrap();
    let authority = IsCa::Ca(BasicConstraints::Unconstrained);
    for (is_ca, usage, passes) in [
        (authority, KeyUsagePurpose::KeyCertSign, true),
        (authority, KeyUsagePurpose::DigitalSignature, false),
        (IsCa::ExplicitNoCa, KeyUsagePurpose::KeyCertSign, false),
    ] {
        let mut fields = CertificateParams::default();
        (fields.is_ca, fields.key_usages) = (is_ca, vec![usage]);
        let (issuer, key) = (CertifiedIssuer::signed_by(fields, key(), &root).unwrap(), key());
        let fields = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let chain = vec![fields.signed_by(&key, &issuer).unwrap().into(), issuer.der().clone()];
        let mut check = https_check_of(chain, key.serialize_der()).await;
        check.tls_ca_file = Some(file.clone());
        for trusted in [root.pem(), issuer.pem()] {
            fs::write(&file, trusted).unwrap();
            let (passed, output) = result(check.clone()).await;
            assert_eq!(passed, passes, "{is_ca:?} {usage:?}: {output}");
        }
    }
    fs::remove_file(file).unwrap();
}

#[tokio::test]
async fn changed_authorities_apply_without_a_restart() {
    let authority =
        || CertifiedIssuer::self_signed(self_signed(&[]), KeyPair::generate().unwrap()).unwrap();
    let (right, wrong, key) = (authority(), authority(), KeyPair::generate().unwrap());
    let fields = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let mut check = https_check(&fields.signed_by(&key, &right).unwrap(), &key).await;
    let file = temporary_file("authority");
    (check.tls_ca_file, check.interval) = (Some(file.clone()), Some(SECOND / 10));
    check.timeout = Some(30 * SECOND);
    let (catalog, mut service) = (alone().await, Service::new("web", 80));
    service.checks.push(check);
    catalog.configure(vec![service]).await.unwrap();
    let shows = |text| catalog.checks("web")[0].output.contains(text);
    until(|| shows("tls_ca_file")).await;
    fs::write(&file, right.pem()).unwrap();
    until(|| shows("HTTP 200")).await;
    fs::write(&file, wrong.pem()).unwrap();
    until(|| shows("invalid peer certificate")).await;
    fs::remove_file(file).unwrap();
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

#[tokio::test]
#[cfg(target_os = "linux")]
async fn detached_process_does_not_delay_a_command_check() {
    let mut check = Check::default();
    // The loop ends when its pipe closes.
    let detached = "setsid sh -c 'while echo; do sleep 0.1; done'";
    check.command = Some(format!("{detached} & sleep 0.2; echo fine"));
    assert_eq!(result(check).await, (true, "fine".to_owned()));
}

#[tokio::test]
async fn unusual_headers_do_not_fail_a_check() {
    for headers in ["A: b\r\n c\r\n", "A : b\r\n", "A B: c\r\n", &"A: b\r\n".repeat(200)] {
        let response = format!("HTTP/1.1 204 X\r\n{headers}\r\n");
        let (url, _) = scripted(move |_| vec![response.clone()]).await;
        assert_eq!(result(Check::http(url)).await.1, "HTTP 204 No Content");
    }
}

#[tokio::test]
async fn failure_hides_decoded_values_and_numbers() {
    let body = "s3cr3t+key= s3cr3t key= 1234567890";
    let (url, _) = scripted(move |_| vec![head(403, body.len()) + body]).await;
    let mut check = Check::http(format!("{url}/?key=s3cr3t+key%3D"));
    check.body = Some(r#"{"pin":1234567890}"#.to_owned());
    assert_eq!(result(check).await.1, "HTTP 403 Forbidden: *** *** ***");
}

#[tokio::test]
async fn authorities_may_be_joined_files_with_boms() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let (mut check, pem) = (https_check(&made.cert, &made.signing_key).await, made.cert.pem());
    let file = check.tls_ca_file.insert(temporary_file("joined")).clone();
    for part in [format!("\u{feff}{pem}"), pem.trim().to_owned()] {
        fs::write(&file, part.repeat(2)).unwrap();
        assert_eq!(result(check.clone()).await.1, "HTTP 200 OK");
    }
    fs::remove_file(file).unwrap();
}
