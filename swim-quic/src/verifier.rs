//! Checks the certificates of peers, and makes the TLS settings of both sides.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error,
    PeerIncompatible, ServerConfig, SignatureScheme,
};

use crate::error::{REJECTED, problem};
use crate::identity::Identity;
use crate::identity::trust::{Rejection, Usage};
use crate::provider::{algorithms, provider};

/// Name of the protocol in TLS handshakes (RFC 7301).
const PROTOCOL: &[u8] = b"swim";

/// Why the settings of TLS are always valid, also for QUIC.
pub(crate) const SUITE: &str = "the provider has TLS 1.3 with AES-128-GCM";
/// TLS needs the name of the server. It is neither sent nor checked here, because nodes know each
/// other by address only.
pub(crate) const PEER_NAME: &str = "member";

/// Accepts certificates from the authorities of a node. Both sides of a connection are checked in
/// the same way: names are compared later, with those in messages.
#[derive(Debug)]
struct PeerVerifier {
    identity: Identity,
}

impl PeerVerifier {
    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: Usage,
    ) -> Result<(), Error> {
        let mut chain = vec![certificate.clone()];
        chain.extend_from_slice(intermediates);
        self.identity.verify_chain(&chain, usage).map(drop).map_err(tls_error)
    }
}

/// Converts an error to the one whose TLS alert names the problem.
fn tls_error(rejection: Rejection) -> Error {
    use webpki::Error as Why;
    let error = match rejection {
        Rejection::Invalid(error) => error,
        Rejection::NotAllowed(names) => {
            let name = names.first().map_or("", String::as_str).escape_debug();
            return Error::General(format!("{REJECTED}is for {name}, which is no allowed name"));
        }
    };
    match error {
        Why::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }.into()
        }
        Why::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }.into()
        }
        Why::UnknownIssuer | Why::InvalidSignatureForPublicKey => {
            CertificateError::UnknownIssuer.into()
        }
        Why::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose.into(),
        Why::CertRevoked => CertificateError::Revoked.into(),
        error => Error::General(format!("{REJECTED}{}", problem(&error))),
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(certificate, intermediates, Usage::Server)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls13RequiredForQuic.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // A node has one certificate, so peers need no hint to choose.
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(certificate, intermediates, Usage::Client)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(PeerIncompatible::Tls13RequiredForQuic.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

/// Returns the TLS settings for connections that this node opens, and for those that it accepts.
pub(crate) fn tls_settings(identity: &Identity) -> (ClientConfig, ServerConfig) {
    let versions = &[&rustls::version::TLS13];
    let verifier = Arc::new(PeerVerifier { identity: identity.clone() });
    let certificate = Arc::new(SingleCertAndKey::from(Arc::clone(&identity.certified)));

    let builder = ClientConfig::builder_with_provider(provider());
    let mut client = builder
        .with_protocol_versions(versions)
        .expect(SUITE)
        .dangerous()
        .with_custom_certificate_verifier(Arc::clone(&verifier) as _)
        .with_client_cert_resolver(Arc::clone(&certificate) as _);
    client.alpn_protocols = vec![PROTOCOL.to_vec()];
    // The peer has one certificate, whatever the name in the request.
    client.enable_sni = false;
    // Connections stay open instead. A stored session takes 4 kB, and saves half of a handshake.
    client.resumption = Resumption::disabled();

    let builder = ServerConfig::builder_with_provider(provider());
    let mut server = builder
        .with_protocol_versions(versions)
        .expect(SUITE)
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(certificate);
    server.send_tls13_tickets = 0;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.alpn_protocols = vec![PROTOCOL.to_vec()];
    (client, server)
}
