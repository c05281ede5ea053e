//! Signatures of texts that other members pass on.
//!
//! ```text
//! signature   scheme (2 bytes) ‖ length (2) ‖ signature ‖ certificates
//! certificate length (2) ‖ DER, the one of the author first
//! ```

use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

use super::Identity;
use super::trust::Usage;
use crate::provider::algorithms;

/// Begins each signed text, so that no signature is valid in another protocol with the same key.
const CONTEXT: &[u8] = b"swim signed text 1\0";

impl Identity {
    /// Signs a text with the private key. Returns `None` if a certificate is too long to be sent.
    pub(crate) fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        let signer = self.certified.key.choose_scheme(&algorithms().supported_schemes())?;
        let signature = signer.sign(&[CONTEXT, text].concat()).ok()?;
        let mut out = Vec::new();
        out.extend_from_slice(&u16::from(signer.scheme()).to_be_bytes());
        put(&mut out, &signature)?;
        for certificate in &self.certified.cert {
            put(&mut out, certificate)?;
        }
        Some(out)
    }

    /// Returns the names of a signature's author, or `None` if the signature or a certificate is
    /// not valid.
    pub(crate) fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        let (scheme, mut rest) = signature.split_first_chunk::<2>()?;
        let scheme = SignatureScheme::from(u16::from_be_bytes(*scheme));
        let signature = take(&mut rest)?;
        let mut chain = Vec::new();
        while !rest.is_empty() {
            chain.push(CertificateDer::from(take(&mut rest)?));
        }
        let (_, algorithms) = algorithms().mapping.iter().find(|(known, _)| *known == scheme)?;
        let author = EndEntityCert::try_from(chain.first()?).ok()?;
        author.verify_signature(*algorithms.first()?, &[CONTEXT, text].concat(), signature).ok()?;
        let certificate = self.verify_chain(&chain, Usage::Client).ok()?;
        Some(Arc::clone(&certificate.names))
    }
}

/// Appends bytes after their length.
fn put(out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    out.extend_from_slice(&u16::try_from(bytes.len()).ok()?.to_be_bytes());
    out.extend_from_slice(bytes);
    Some(())
}

/// Removes bytes that follow their length.
fn take<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (len, after) = rest.split_first_chunk::<2>()?;
    let (bytes, after) = after.split_at_checked(usize::from(u16::from_be_bytes(*len)))?;
    *rest = after;
    Some(bytes)
}
