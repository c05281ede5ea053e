//! Checks by HTTP and HTTPS. They use no proxy, follow no redirect and read no body.

use std::fmt::Display;
use std::sync::Arc;

use hyper::header::{CONNECTION, HOST, USER_AGENT};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    self, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};

use super::Outcome;

/// The parts of a URL.
pub(super) struct Target {
    uri: Uri,
    host: String,
    port: u16,
    is_https: bool,
}

impl Target {
    pub(super) fn parse(url: &str) -> Result<Self, String> {
        let invalid = || {
            "an HTTP check needs a URL such as http://127.0.0.1:8080/health, without a user"
                .to_owned()
        };
        let uri: Uri = url.parse().map_err(|_| invalid())?;
        let (is_https, default_port) = match uri.scheme_str() {
            Some("http") => (false, 80),
            Some("https") => (true, 443),
            _ => return Err(invalid()),
        };
        let authority =
            uri.authority().filter(|it| !it.as_str().contains('@')).ok_or_else(invalid)?;
        let has_port = authority.as_str() != authority.host();
        let port = if has_port { authority.port_u16().ok_or_else(invalid)? } else { default_port };
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        if host.is_empty() { Err(invalid()) } else { Ok(Self { uri, host, port, is_https }) }
    }
}

fn text(error: impl Display) -> String {
    error.to_string()
}

pub(super) async fn get(url: &str, skips_verification: bool) -> Outcome {
    let Target { uri, host, port, is_https } = Target::parse(url)?;
    let stream = TcpStream::connect((host.as_str(), port)).await.map_err(text)?;
    if !is_https {
        return request(stream, &uri).await;
    }
    let connector = TlsConnector::from(tls_settings(skips_verification).await?);
    let stream = connector.connect(ServerName::try_from(host).map_err(text)?, stream).await;
    request(stream.map_err(|error| format!("TLS: {error}"))?, &uri).await
}

async fn request(stream: impl AsyncRead + AsyncWrite + Unpin, uri: &Uri) -> Outcome {
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(text)?;
    let query = uri.query().map_or(String::new(), |query| format!("?{query}"));
    let request = Request::get(format!("{}{query}", uri.path()))
        .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
        .header(USER_AGENT, "swim-check")
        .header(CONNECTION, "close");
    let mut answer =
        std::pin::pin!(sender.send_request(request.body(String::new()).map_err(text)?));
    let answer = tokio::select! {
        answer = &mut answer => answer,
        // The answer, or the reason for its lack, is ready then.
        _ = connection => answer.await,
    };
    let status = answer.map_err(text)?.status();
    let output = format!("HTTP {status}");
    if status.is_success() || status.is_redirection() { Ok(output) } else { Err(output) }
}

/// Returns the settings of TLS. The authorities of the system are read at the first use.
async fn tls_settings(skips_verification: bool) -> Result<Arc<ClientConfig>, String> {
    static ROOTS: OnceCell<Arc<RootCertStore>> = OnceCell::const_new();
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_safe_default_protocol_versions().map_err(text)?;
    let builder = if skips_verification {
        builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate(provider)))
    } else {
        let read = || {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            Arc::new(roots)
        };
        let roots = ROOTS.get_or_try_init(|| spawn_blocking(read)).await.map_err(text)?;
        builder.with_root_certificates(Arc::clone(roots))
    };
    Ok(Arc::new(builder.with_no_client_auth()))
}

/// For `tls_skip_verify`: the check only asks whether the server answers.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
