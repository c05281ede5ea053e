//! Reads the certificate that a check presents to its server, and the key.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::sign::{CertifiedKey, SigningKey};
use x509_parser::parse_x509_certificate;

use super::failure::Failure;
use super::tls_files::{Read, read_certificates, read_pem};
use crate::check::Check;

/// The files of a client certificate. One file may have both parts.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct CertificateFiles {
    chain: PathBuf,
    key: PathBuf,
}

impl CertificateFiles {
    pub(super) fn new(chain: Option<PathBuf>, key: Option<PathBuf>) -> Option<Self> {
        Some(Self { chain: chain?, key: key? })
    }

    /// This blocks. The errors show nothing of the files, because other members get them.
    pub(super) fn read(&self) -> Read<CertifiedKey> {
        let in_chain = |it: Failure| it.within(&format!("tls_cert_file {}", self.chain.display()));
        let in_key = |it: Failure| it.within(&format!("tls_key_file {}", self.key.display()));
        let chain = read_certificates(&self.chain).map_err(in_chain)?;
        let key = read_key(&self.key).map_err(in_key)?;
        verify(&chain[0], &*key).map_err(|why| in_chain(Failure::Failed(why.to_owned())))?;
        Ok(Arc::new(CertifiedKey::new(chain, key)))
    }
}

fn read_key(path: &Path) -> Result<Arc<dyn SigningKey>, Failure> {
    let failed = |why: &str| Failure::Failed(why.to_owned());
    let key = PrivateKeyDer::from_pem_slice(read_pem(path)?.as_bytes())
        .map_err(|_| failed("expected a private key in PEM format, without a password"))?;
    any_supported_type(&key).map_err(|_| {
        failed("expected a key of P-256, P-384, Ed25519, or RSA with 2048 to 4096 bits")
    })
}

/// Finds the faults that a server would not explain. rustls can compare the keys too, but refuses a
/// certificate of version 1.
fn verify(certificate: &[u8], key: &dyn SigningKey) -> Result<(), &'static str> {
    let (_, fields) =
        parse_x509_certificate(certificate).map_err(|_| "the first certificate is damaged")?;
    let now = i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX);
    if key.public_key().is_some_and(|public| *public != *fields.public_key().raw) {
        Err("the first certificate does not belong to tls_key_file")
    } else if now > fields.validity().not_after.timestamp() {
        Err("the certificate has expired")
    } else {
        Ok(())
    }
}

impl Check {
    /// Returns why a valid check could not use its client certificate now, for the warnings of the
    /// program. This blocks.
    #[doc(hidden)]
    pub fn client_certificate_problem(&self) -> Option<String> {
        self.validate().ok()?;
        let files = CertificateFiles::new(self.tls_cert_file.clone(), self.tls_key_file.clone())?;
        let (Failure::Failed(why) | Failure::NotRun(why)) = files.read().err()?;
        Some(why)
    }
}
