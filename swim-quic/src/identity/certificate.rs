//! The fields of certificates that the transport uses.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::prelude::{X509Certificate, X509Name};
use x509_parser::time::ASN1Time;

use super::serial::Serial;
use crate::error::length;

/// A renewal is due this long before a certificate expires, or in the last third of a shorter
/// validity. Programs that issue short certificates renew them before that.
const RENEWAL: Duration = Duration::from_secs(14 * 86_400);
/// Number of characters of a name that messages show.
const SHOWN: usize = 100;

/// An authority as certificates and revocation lists name it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AuthorityId {
    /// The distinguished name, in DER.
    pub(super) name: Vec<u8>,
    /// A new authority often has the name of the old one, and another key.
    pub(super) key_id: Option<Vec<u8>>,
}

impl AuthorityId {
    pub(super) fn of_issuer(name: &[u8], extensions: &[X509Extension<'_>]) -> Self {
        let key_id = extensions.iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0),
            _ => None,
        });
        Self { name: name.to_vec(), key_id: key_id.map(<[u8]>::to_vec) }
    }

    /// Returns false if the two are known to be different authorities.
    pub(super) fn may_be(&self, other: &Self) -> bool {
        let key_ids = self.key_id.as_ref().zip(other.key_id.as_ref());
        self.name == other.name && key_ids.is_none_or(|(one, other)| one == other)
    }
}

/// One certificate of a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Link {
    /// The subject as messages show it, or the first name if there is none.
    pub(super) label: String,
    pub(super) subject: AuthorityId,
    pub(super) issuer: AuthorityId,
    /// The issuer's name as revocation lists are compared with it.
    pub(super) issuer_text: String,
    pub(super) serial: Serial,
    /// Whether it says `CA:FALSE`.
    pub(super) is_end_entity: bool,
    /// Whether it has a key usage without `keyCertSign` (RFC 5280, section 4.2.1.3).
    pub(super) lacks_cert_sign: bool,
    /// Start and end of the validity, as Unix time.
    pub(super) start: Duration,
    pub(super) end: Duration,
}

/// Certificates with their fields.
pub(super) type Certificates = Vec<(CertificateDer<'static>, Link)>;

pub(super) fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

/// Returns all DNS names and URIs of a certificate.
pub(super) fn full_names(der: &CertificateDer<'_>) -> Vec<String> {
    let Ok(certificate) = EndEntityCert::try_from(der) else { return Vec::new() };
    certificate.valid_dns_names().chain(certificate.valid_uri_names()).map(str::to_owned).collect()
}

/// Returns a name from a certificate in quotes, without control characters.
pub(super) fn quoted(name: &impl ToString) -> String {
    format!("{:?}", name.to_string().chars().take(SHOWN).collect::<String>())
}

/// Returns a name without its case and the encoding of its parts.
pub(super) fn normalized(name: &X509Name<'_>) -> String {
    name.to_string().to_lowercase()
}

pub(super) fn since_epoch(time: ASN1Time) -> Duration {
    Duration::from_secs(time.timestamp().try_into().unwrap_or_default())
}

pub(crate) fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

impl Link {
    pub(super) fn read(der: &CertificateDer<'_>) -> Option<Self> {
        let certificate = parse(der)?;
        let extensions = certificate.extensions();
        let key_id = extensions.iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        });
        let label = match certificate.subject().to_string() {
            subject if subject.is_empty() => full_names(der).into_iter().next().unwrap_or(subject),
            subject => subject,
        };
        Some(Self {
            label: quoted(&label),
            subject: AuthorityId { name: certificate.subject().as_raw().to_vec(), key_id },
            issuer: AuthorityId::of_issuer(certificate.issuer().as_raw(), extensions),
            issuer_text: normalized(certificate.issuer()),
            is_end_entity: matches!(certificate.basic_constraints(), Ok(Some(it)) if !it.value.ca),
            lacks_cert_sign: match certificate.key_usage() {
                Ok(usage) => usage.is_some_and(|it| !it.value.key_cert_sign()),
                Err(_) => true,
            },
            serial: Serial::from_bytes(certificate.raw_serial()),
            start: since_epoch(certificate.validity().not_before),
            end: since_epoch(certificate.validity().not_after),
        })
    }

    pub(super) fn can_issue(&self) -> bool {
        !self.is_end_entity && !self.lacks_cert_sign
    }

    pub(super) fn is_root(&self) -> bool {
        self.subject.may_be(&self.issuer)
    }

    /// Returns when the certificate should have been renewed, as Unix time.
    pub(super) fn renewal(&self) -> Duration {
        self.end - RENEWAL.min(self.end.saturating_sub(self.start) / 3)
    }

    /// Names this link in a message about the chain that begins with `first`.
    pub(super) fn describe(&self, first: Option<&Self>) -> String {
        match first {
            Some(first) if first != self => {
                format!("the authority {} of the certificate {}", self.label, first.label)
            }
            _ => format!("the certificate {}", self.label),
        }
    }

    /// Describes the end of the validity, such as `expires in 3 days`.
    pub(super) fn expiry(&self, now: Duration) -> String {
        match self.end.checked_sub(now) {
            Some(left) => format!("expires in {}", length(left)),
            None => format!("expired {} ago", length(now - self.end)),
        }
    }
}

/// The certificate of a member, with the chain by which it was accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Certificate {
    /// Names of members, or patterns for them.
    pub(crate) names: Arc<[String]>,
    /// All DNS names and URIs.
    pub(super) full_names: Vec<String>,
    /// The certificate itself first, and the root last.
    pub(super) path: Vec<Link>,
}

impl Certificate {
    /// Returns the earliest end in the chain, as Unix time.
    pub(super) fn end(&self) -> Duration {
        self.path.iter().map(|link| link.end).min().unwrap_or_default()
    }

    /// Returns how long the whole chain is still valid.
    pub(crate) fn time_left(&self) -> Duration {
        self.end().saturating_sub(unix_time())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_is_due_two_weeks_before_the_end() {
        let id = AuthorityId { name: Vec::new(), key_id: None };
        let link = |minutes: u64| Link {
            label: String::new(),
            subject: id.clone(),
            issuer: id.clone(),
            issuer_text: String::new(),
            is_end_entity: true,
            lacks_cert_sign: false,
            serial: Serial::from_bytes(&[1]),
            start: Duration::ZERO,
            end: Duration::from_secs(60 * minutes),
        };
        for (minutes, text) in [(525_600, "14 days"), (2_880, "16 hours"), (60, "20 minutes")] {
            let link = link(minutes);
            assert_eq!(link.expiry(link.renewal()), format!("expires in {text}"));
        }
    }
}
