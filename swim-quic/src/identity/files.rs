//! Reads the files of an identity as authorities hand them out.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::SigningKey;

use super::certificate::{self, Certificates, Link};
use super::explanation;
use super::flaw::{IdentityFlaw, IdentityPart};
use super::pem::{self, Block};
use super::trust::{Authorities, MAX_CHAIN, MAX_NAMESAKES};
use crate::error::IdentityError;
use crate::provider::provider;

const LIST: &str = "X509 CRL";

/// Returns the certificates and the revocation lists in a file.
pub(super) fn certificates(
    bytes: &[u8],
    part: IdentityPart,
) -> Result<(Certificates, Vec<Block>), IdentityFlaw> {
    let flaw = |why| IdentityFlaw::new(part, why);
    let (mut certificates, mut lists) = (Vec::new(), Vec::new());
    for block in pem::blocks(bytes, "x509").map_err(flaw)? {
        match block.label.as_str() {
            "CERTIFICATE" => {
                let der = CertificateDer::from(block.der);
                let damaged = || flaw(format!("line {}: this is no valid certificate", block.line));
                let link = Link::read(&der).ok_or_else(damaged)?;
                certificates.push((der, link));
            }
            LIST => lists.push(block),
            _ if block.is_key() => {}
            _ => return Err(flaw(block.unexpected())),
        }
    }
    if certificates.is_empty() {
        return Err(flaw("no valid certificate in PEM format".to_owned()));
    }
    Ok((certificates, lists))
}

/// Returns the revocation lists in a file of their own, which may be DER.
pub(super) fn revocation_lists(bytes: &[u8]) -> Result<Vec<Vec<u8>>, IdentityFlaw> {
    let flaw = |why| IdentityFlaw::new(IdentityPart::RevocationLists, why);
    if pem::is_der(bytes) {
        return Ok(vec![bytes.to_vec()]);
    }
    let blocks = pem::blocks(bytes, "crl").map_err(flaw)?;
    match blocks.iter().find(|block| block.label != LIST) {
        Some(other) => Err(flaw(other.unexpected())),
        None if blocks.is_empty() => Err(flaw("no revocation list in PEM or DER".to_owned())),
        None => Ok(blocks.into_iter().map(|block| block.der).collect()),
    }
}

pub(super) fn authorities(certificates: &Certificates) -> Result<Authorities, IdentityFlaw> {
    // The first path counts, and a renewed root has the name and the key of the old one.
    let mut certificates = certificates.clone();
    certificates.sort_by_key(|(_, link)| std::cmp::Reverse(link.end));
    let anchor = |(der, link): &(CertificateDer<'_>, Link)| {
        let anchor = webpki::anchor_from_trusted_cert(der).map(|anchor| anchor.to_owned());
        let why = format!("the certificate {} is malformed: remove it", link.label);
        anchor.map_err(|_| IdentityFlaw::new(IdentityPart::Authorities, why))
    };
    let anchors = certificates.iter().map(anchor).collect::<Result<_, _>>()?;
    Ok(Authorities::new(anchors, certificates.iter().map(|(_, link)| link.clone()).collect()))
}

/// A private key, and its bytes.
pub(super) type Key = (Arc<dyn SigningKey>, Arc<[u8]>);

/// Returns the first private key in a file. `subject` names its certificate in errors.
pub(super) fn key(bytes: &[u8], subject: &str) -> Result<Key, IdentityFlaw> {
    let flaw = |why| IdentityFlaw::new(IdentityPart::Key, why);
    let blocks = pem::blocks(bytes, "pkey").map_err(flaw)?;
    let Some(block) = blocks.into_iter().find(|it| it.label.ends_with("PRIVATE KEY")) else {
        return Err(flaw("no supported private key in PEM format".to_owned()));
    };
    if block.is_encrypted {
        return Err(flaw(format!(
            "the key of {subject} is encrypted: remove its passphrase with `openssl pkey -in FILE \
             -out NEW`"
        )));
    }
    let der = block.der.clone();
    let key = match block.label.as_str() {
        "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(der.into()),
        "EC PRIVATE KEY" => PrivateKeyDer::Sec1(der.into()),
        _ => PrivateKeyDer::Pkcs8(der.into()),
    };
    match provider().key_provider.load_private_key(key) {
        Ok(key) => Ok((key, block.der.into())),
        Err(_) => Err(flaw(explanation::of_key(&block, subject))),
    }
}

/// Returns the label of the certificate that is most likely the member's.
pub(super) fn likely_subject(certificates: &Certificates) -> &str {
    let is_member = |der| certificate::parse(der).is_some_and(|it| !it.is_ca());
    let member = certificates.iter().find(|(der, _)| is_member(der)).or(certificates.first());
    member.map_or("", |(_, link)| &link.label)
}

/// Returns the chain that peers get: the certificate of the key, and then its issuers, each once.
/// Roots are left out, because peers have them and each signed event would carry them.
pub(super) fn chain(
    all: &Certificates,
    key: &dyn SigningKey,
    now: Duration,
) -> Result<Certificates, IdentityFlaw> {
    let public_key = key.public_key();
    let has_key = |der| {
        let own = certificate::parse(der).map(|it| it.tbs_certificate.subject_pki.raw);
        own.is_some() && own == public_key.as_ref().map(AsRef::as_ref)
    };
    // A file may have a certificate and its renewal.
    let rank = |link: &Link| (link.start <= now && now <= link.end, link.end);
    let own = all.iter().filter(|(der, _)| has_key(der)).max_by_key(|(_, link)| rank(link));
    let Some(own) = own else {
        let subject = likely_subject(all);
        let why = format!("the private key does not belong to the certificate {subject}");
        return Err(IdentityFlaw::new(IdentityPart::Key, why).of_kind(IdentityError::OtherKey));
    };
    let mut others: Vec<_> = all.iter().filter(|it| !it.1.is_root() && *it != own).collect();
    others.sort_by_key(|(der, link)| (std::cmp::Reverse(rank(link)), der.as_ref()));
    others.dedup();
    let (mut chain, mut next) = (vec![own], 0);
    while let Some((_, link)) = chain.get(next).copied() {
        for issuer in others.extract_if(.., |(_, it)| it.subject.may_be(&link.issuer)) {
            let namesakes = chain[1..].iter().filter(|it| it.1.subject.name == link.issuer.name);
            if chain.len() < MAX_CHAIN && namesakes.count() < MAX_NAMESAKES {
                chain.push(issuer);
            }
        }
        next += 1;
    }
    Ok(chain.into_iter().cloned().collect())
}
