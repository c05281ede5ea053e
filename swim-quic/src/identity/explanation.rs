//! Finds out why the library has refused a key or a chain, and what the operator can do.
//!
//! The errors of the library name neither the certificate nor the algorithm.

use std::time::{Duration, UNIX_EPOCH};

use webpki::Error;
use x509_parser::prelude::X509Certificate;
use x509_parser::public_key::PublicKey;

use super::certificate::{self, Certificates, Link, quoted};
use super::flaw::{IdentityFlaw, IdentityPart};
use super::pem::Block;
use super::trust::{MAX_CHAIN, Usage};
use crate::error::{IdentityError, length, problem};

const SUPPORTED_KEYS: &str = "P-256, P-384, Ed25519, or RSA with 2,048, 3,072 or 4,096 bits";

/// Kinds of keys that are not supported, by their object identifiers in DER.
const KEYS: [(&[u8], &str); 6] = [
    (b"\x06\x05\x2b\x81\x04\x00\x23", "the curve P-521"),
    (b"\x06\x05\x2b\x81\x04\x00\x0a", "the curve secp256k1"),
    (b"\x06\x09\x2b\x24\x03\x03\x02\x08\x01\x01", "a Brainpool curve"),
    (b"\x06\x03\x2b\x65\x71", "the algorithm Ed448"),
    (b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a", "the algorithm RSA-PSS"),
    (b"\x06\x07\x2a\x86\x48\xce\x38\x04\x01", "the algorithm DSA"),
];
/// Algorithms of signatures that are not supported.
const SIGNATURES: [(&str, &str); 6] = [
    ("1.2.840.113549.1.1.4", "RSA with MD5"),
    ("1.2.840.113549.1.1.5", "RSA with SHA-1"),
    ("1.2.840.10045.4.1", "ECDSA with SHA-1"),
    ("1.2.840.10045.4.3.1", "ECDSA with SHA-224"),
    ("1.2.840.10045.4.3.4", "ECDSA with SHA-512"),
    ("1.3.101.113", "Ed448"),
];
const RSA_PSS: &str = "1.2.840.113549.1.1.10";
/// Extensions that may be critical: key usage, names, constraints, distribution points and
/// purposes.
const KNOWN_EXTENSIONS: [&str; 6] =
    ["2.5.29.15", "2.5.29.17", "2.5.29.19", "2.5.29.30", "2.5.29.31", "2.5.29.37"];
const POLICIES: &str = "2.5.29.32";
const NO_CERT_SIGN: &str = "has a key usage without keyCertSign";

fn unsupported_key(der: &[u8]) -> Option<&'static str> {
    let has = |id: &[u8]| der.windows(id.len()).any(|bytes| bytes == id);
    KEYS.iter().find(|(id, _)| has(id)).map(|(_, kind)| *kind)
}

/// Explains why a private key cannot be loaded.
pub(super) fn of_key(block: &Block, subject: &str) -> String {
    let kind = match unsupported_key(&block.der) {
        _ if block.label.starts_with("OPENSSH") => "the format of OpenSSH",
        Some(kind) => kind,
        None => {
            // `ring` needs the public point, which is optional in the file.
            return format!(
                "the key of {subject} has a size, curve or algorithm that is not supported: use \
                 {SUPPORTED_KEYS}; if it is P-256 or P-384, rewrite it with `openssl ec`"
            );
        }
    };
    format!("the key of {subject} has {kind} that is not supported: use {SUPPORTED_KEYS}")
}

/// Returns a warning for each of the authorities that may not issue certificates. The certificate
/// of a member may be among them, and is trusted as itself.
pub(super) fn of_authorities(authorities: &Certificates) -> Vec<String> {
    let useless = authorities.iter().filter(|(der, link)| {
        link.lacks_cert_sign && certificate::parse(der).is_some_and(|it| it.is_ca())
    });
    let warning = |(_, link): &(_, Link)| {
        format!("the authority {} {NO_CERT_SIGN}, so its certificates are rejected", link.label)
    };
    useless.map(warning).collect()
}

/// The certificates of a node and of its authorities.
struct Chain<'a> {
    own: Vec<(X509Certificate<'a>, &'a Link)>,
    authorities: Vec<(X509Certificate<'a>, &'a Link)>,
}

/// Explains why the own chain is not accepted for this usage.
pub(super) fn of_chain(
    error: Error,
    usage: Usage,
    own: &Certificates,
    authorities: &Certificates,
    now: Duration,
) -> IdentityFlaw {
    fn parse(all: &Certificates) -> Vec<(X509Certificate<'_>, &Link)> {
        all.iter().filter_map(|(der, link)| Some((certificate::parse(der)?, link))).collect()
    }
    let chain = Chain { own: parse(own), authorities: parse(authorities) };
    if let Some(flaw) = chain.of_time(&error, now).or_else(|| chain.of_non_issuer(&error)) {
        return flaw;
    }
    let text = match &error {
        Error::RequiredEkuNotFoundContext(_) => chain.of_purpose(usage),
        Error::UnsupportedCriticalExtension => chain.of_extension(),
        Error::UnknownIssuer => chain.of_issuer(),
        _ => chain.of_algorithm(),
    };
    let subject = own.first().map_or("", |(_, link)| &link.label);
    let text = text.unwrap_or_else(|| format!("the certificate {subject} {}", problem(&error)));
    IdentityFlaw::new(IdentityPart::Certificate, text).of_kind(IdentityError::Unverified(error))
}

impl Chain<'_> {
    /// Names a certificate in a sentence.
    fn name(&self, link: &Link) -> String {
        link.describe(self.own.first().map(|(_, own)| *own))
    }

    fn of_time(&self, error: &Error, now: Duration) -> Option<IdentityFlaw> {
        const CLOCK: &str = "is the clock of this host right?";
        let own = self.own.iter().map(|(_, link)| (IdentityPart::Certificate, *link));
        let above = self.authorities.iter().map(|(_, link)| (IdentityPart::Authorities, *link));
        let mut links = own.chain(above);
        let (part, text, kind) = match error {
            Error::CertExpired { not_after, .. } => {
                let (part, link) = links.find(|it| it.1.end.as_secs() == not_after.as_secs())?;
                let text = format!("{} {}: renew it ({CLOCK})", self.name(link), link.expiry(now));
                (part, text, IdentityError::Expired { end: UNIX_EPOCH + link.end })
            }
            // Tools make an expired certificate by an end before its start.
            Error::InvalidCertValidity => {
                let (part, link) = links.find(|(_, link)| link.end < now.min(link.start))?;
                let text = format!("{} {}: renew it", self.name(link), link.expiry(now));
                (part, text, IdentityError::Expired { end: UNIX_EPOCH + link.end })
            }
            Error::CertNotValidYet { not_before, .. } => {
                let (part, link) = links.find(|it| it.1.start.as_secs() == not_before.as_secs())?;
                let (name, wait) = (self.name(link), length(link.start.saturating_sub(now)));
                let text = format!("{name} is not valid yet, only in {wait} ({CLOCK})");
                (part, text, IdentityError::NotYetValid { start: UNIX_EPOCH + link.start })
            }
            _ => return None,
        };
        Some(IdentityFlaw::new(part, text).of_kind(kind))
    }

    /// Finds the issuer that may not issue certificates.
    fn of_non_issuer(&self, error: &Error) -> Option<IdentityFlaw> {
        if *error != Error::EndEntityUsedAsCa {
            return None;
        }
        let own = self.own.iter().map(|(_, link)| (IdentityPart::Certificate, *link));
        let above = self.authorities.iter().map(|(_, link)| (IdentityPart::Authorities, *link));
        let links = own.chain(above);
        let issuer_of = |(_, link): &(IdentityPart, &Link)| {
            links.clone().find(|(_, it)| it != link && it.subject.may_be(&link.issuer))
        };
        let path = std::iter::successors(links.clone().next(), issuer_of);
        let (part, link) = path.skip(1).take(2 * MAX_CHAIN).find(|(_, it)| !it.can_issue())?;
        let why = if link.is_end_entity { "says CA:FALSE" } else { NO_CERT_SIGN };
        let text = format!(
            "{} {why}, so it may not issue certificates: get one with CA:TRUE and keyCertSign",
            self.name(link)
        );
        Some(IdentityFlaw::new(part, text).of_kind(IdentityError::Unverified(error.clone())))
    }

    fn of_purpose(&self, usage: Usage) -> Option<String> {
        let (_, link) = self.own.iter().find(|(certificate, _)| {
            let purposes = certificate.extended_key_usage().ok().flatten().map(|it| it.value);
            let is_client = usage == Usage::Client;
            purposes.is_some_and(|it| if is_client { !it.client_auth } else { !it.server_auth })
        })?;
        let missing = if usage == Usage::Client { "client" } else { "server" };
        Some(format!(
            "{} does not allow {missing} authentication, and members need both: get one with the \
             extended key usages serverAuth and clientAuth",
            self.name(link)
        ))
    }

    fn of_extension(&self) -> Option<String> {
        self.own.iter().find_map(|(certificate, link)| {
            let critical = certificate.extensions().iter().filter(|extension| extension.critical);
            let mut ids = critical.map(|extension| extension.oid.to_id_string());
            let id = ids.find(|id| !KNOWN_EXTENSIONS.contains(&id.as_str()))?;
            let meaning = if id == POLICIES { " (certificate policies)" } else { "" };
            Some(format!(
                "{} has the unknown critical extension {id}{meaning}: get one in which it is not \
                 critical",
                self.name(link)
            ))
        })
    }

    fn of_issuer(&self) -> Option<String> {
        let all = || self.own.iter().chain(&self.authorities);
        let has_issuer = |link: &Link| all().any(|(_, it)| it.subject.name == link.issuer.name);
        let (top, link) = self.own.iter().find(|(_, link)| !has_issuer(link))?;
        Some(format!(
            "{} is from {}, which is in none of the files: append that intermediate to this file, \
             or add that root to the authorities",
            self.name(link),
            quoted(top.issuer())
        ))
    }

    fn of_algorithm(&self) -> Option<String> {
        self.own.iter().find_map(|(certificate, link)| {
            let mut all = self.own.iter().chain(&self.authorities);
            let (issuer, issuer_link) = all.find(|(_, it)| it.subject.may_be(&link.issuer))?;
            let key = issuer.public_key();
            let is_short = matches!(key.parsed(), Ok(PublicKey::RSA(it)) if it.key_size() < 2_048);
            let short = is_short.then_some("RSA with less than 2,048 bits");
            if let Some(kind) = unsupported_key(key.raw).or(short) {
                let name = self.name(issuer_link);
                return Some(format!(
                    "{name} has {kind}, which is not supported: use {SUPPORTED_KEYS}"
                ));
            }
            let id = certificate.signature_algorithm.algorithm.to_id_string();
            let known = SIGNATURES.iter().find(|(known, _)| *known == id).map(|(_, name)| *name);
            let pss =
                (id == RSA_PSS).then_some("RSA-PSS, with a salt of another length than its hash");
            Some(format!(
                "{} is signed with the algorithm {}, which is not supported: have it signed with \
                 SHA-256 or SHA-384",
                self.name(link),
                known.or(pss)?
            ))
        })
    }
}
