//! The TLS client of checks, and the server certificates that it accepts.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, PeerMisbehaved, RootCertStore,
    SignatureScheme,
};
use x509_parser::parse_x509_certificate;

use super::client_certificate::CertificateFiles;

/// The settings of TLS in a check.
#[derive(Clone, Default, PartialEq, Hash)]
pub(super) struct Tls {
    pub(super) skip_verify: bool,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) server_name: Option<String>,
    pub(super) certificate: Option<CertificateFiles>,
}

impl Tls {
    /// Returns the name that the certificate of this host must have.
    pub(super) fn name_of<'a>(&'a self, host: &'a str) -> &'a str {
        self.server_name.as_deref().unwrap_or(host)
    }
}

/// Certificates that are trusted as authorities, and as those of servers.
#[derive(Debug)]
pub(super) struct Trusted {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
}

impl Default for Trusted {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl Trusted {
    pub(super) fn new(certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(issuers(&certificates));
        Self { certificates, roots }
    }
}

/// Leaves out the certificates that may not issue others (RFC 5280). rustls reads no key usage, and
/// takes each trusted certificate for an authority.
fn issuers<'a>(all: &'a [CertificateDer<'_>]) -> impl Iterator<Item = CertificateDer<'a>> {
    let is_ruled_out = |der: &CertificateDer<'_>| {
        parse_x509_certificate(der).is_ok_and(|(_, fields)| {
            matches!(fields.basic_constraints(), Ok(Some(it)) if !it.value.ca)
                || matches!(fields.key_usage(), Ok(Some(it)) if !it.value.key_cert_sign())
        })
    };
    all.iter().filter(move |der| !is_ruled_out(der)).map(|der| der.as_ref().into())
}

/// The certificates for one handshake.
pub(super) struct Credentials {
    /// Without these, the server may have any certificate.
    pub(super) trusted: Option<Arc<Trusted>>,
    /// The client's own.
    pub(super) certificate: Option<Arc<CertifiedKey>>,
}

/// Returns the settings of a client.
pub(super) fn config(credentials: Credentials) -> Result<ClientConfig, String> {
    let Credentials { trusted, certificate } = credentials;
    #[allow(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let provider = Arc::new(ring::default_provider());
    let verifier = Verifier { trusted, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    Ok(match certificate {
        Some(it) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(it))),
        None => builder.with_no_client_auth(),
    })
}

/// Runs the handshake, and offers the server these protocols.
pub(super) async fn connect(
    stream: TcpStream,
    host: &str,
    credentials: Credentials,
    protocols: &[&[u8]],
) -> Result<TlsStream<TcpStream>, String> {
    let mut config = config(credentials)?;
    config.alpn_protocols = protocols.iter().map(|it| it.to_vec()).collect();
    let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
    let connected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    connected.map_err(|error| error.to_string())
}

/// Waits until the server sends or closes, and returns its alert. In TLS 1.3, a server refuses a
/// certificate only after the client has finished its handshake.
pub(super) async fn read_alert(stream: &mut TlsStream<TcpStream>) -> Option<io::Error> {
    let error = stream.read_u8().await.err()?;
    let is_alert = matches!(error.get_ref()?.downcast_ref(), Some(Error::AlertReceived(_)));
    is_alert.then_some(error)
}

#[derive(Debug)]
struct Verifier {
    trusted: Option<Arc<Trusted>>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// Verifies a server's certificate that is trusted itself, as OpenSSL does. rustls would refuse the
/// usual self-signed one, which calls itself an authority and may have only a common name.
fn verify_trusted(
    der: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), Error> {
    let (_, fields) = parse_x509_certificate(der).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < fields.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > fields.validity().not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    let usage = fields.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    if usage.is_some_and(|usage| !usage.value.server_auth) {
        return Err(CertificateError::InvalidPurpose.into());
    }
    let mut common_names = fields.subject().iter_common_name().filter_map(|it| it.as_str().ok());
    if matches!(fields.subject_alternative_name(), Ok(None))
        && common_names.any(|common| common.eq_ignore_ascii_case(&name.to_str()))
    {
        return Ok(());
    }
    verify_server_name(&ParsedCertificate::try_from(der)?, name)
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match &self.trusted {
            None => {}
            Some(trusted) if trusted.certificates.contains(der) => verify_trusted(der, name, now)?,
            Some(trusted) => {
                let (parsed, algorithms) = (ParsedCertificate::try_from(der)?, self.algorithms.all);
                let intermediates: Vec<_> = issuers(intermediates).collect();
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &trusted.roots,
                    &intermediates,
                    now,
                    algorithms,
                )?;
                verify_server_name(&parsed, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        // rustls refuses a certificate of version 1, and takes no raw key for TLS 1.2.
        let (_, fields) = parse_x509_certificate(der).map_err(|_| CertificateError::BadEncoding)?;
        let key = fields.public_key().raw.into();
        let key = webpki::RawPublicKeyEntity::try_from(&key)
            .map_err(|_| CertificateError::BadEncoding)?;
        let offered = self.algorithms.mapping.iter().find(|it| it.0 == signature.scheme);
        let (_, algorithms) =
            offered.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        // In TLS 1.2, a scheme does not name the curve.
        let signature = signature.signature();
        if !algorithms.iter().any(|it| key.verify_signature(*it, message, signature).is_ok()) {
            return Err(CertificateError::BadSignature.into());
        }
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.trusted.is_none() {
            return Ok(HandshakeSignatureValid::assertion());
        }
        // rustls finds no key in a certificate of version 1, which `openssl x509 -req` makes.
        let (_, fields) = parse_x509_certificate(der).map_err(|_| CertificateError::BadEncoding)?;
        let key = fields.public_key().raw.into();
        verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.algorithms.supported_schemes();
        if self.trusted.is_none() {
            // ring cannot verify these. The numbers are `rsa_pss_pss_*` of RFC 8446.
            schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448]);
            schemes.extend([0x0809, 0x080a, 0x080b].map(SignatureScheme::from));
        }
        schemes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unverified_server_may_have_any_key() {
        let algorithms = WebPkiSupportedAlgorithms { all: &[], mapping: &[] };
        let schemes = |trusted| Verifier { trusted, algorithms }.supported_verify_schemes();
        assert!(schemes(None).contains(&SignatureScheme::ECDSA_NISTP521_SHA512));
        assert!(schemes(Some(Arc::default())).is_empty());
    }
}
