//! Revoked certificates: the entries of the configuration, and the lists of authorities.
//!
//! A list comes from the operator, like the authorities. So it counts even if it is outdated, or if
//! only the peers have the certificate of its issuer.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::{
    OID_X509_EXT_DELTA_CRL_INDICATOR, OID_X509_EXT_ISSUER, OID_X509_EXT_ISSUER_DISTRIBUTION_POINT,
};
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::x509::ReasonCode;

use super::certificate::{
    self, AuthorityId, Certificate, Link, normalized, quoted, since_epoch, unix_time,
};
use super::names::covers;
use super::serial::{Entry, Serial};
use crate::error::length;
use crate::provider::algorithms;

/// All revoked certificates. These are sets, because a difference replaces all connections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Revocations {
    /// In lower case.
    names: BTreeSet<String>,
    patterns: BTreeSet<String>,
    serials: BTreeSet<Serial>,
    /// By the name of the issuer. A list covers all keys of its authority (RFC 5280, section 5).
    lists: BTreeSet<(String, BTreeSet<Serial>)>,
}

impl Revocations {
    pub(super) fn add_entry(&mut self, entry: Entry) {
        match entry.name {
            Some(pattern) if pattern.contains('*') => _ = self.patterns.insert(pattern),
            name => self.names.extend(name),
        }
        self.serials.extend(entry.serials);
    }

    /// Adds the entries of the lists, but for the holds that a later delta list has released.
    pub(super) fn add_lists(&mut self, Lists(lists): &Lists) {
        for list in lists {
            let mut revoked = list.revoked.clone();
            for later in lists.iter().filter(|it| it.can_release(list)) {
                for serial in later.released.intersection(&list.on_hold) {
                    revoked.remove(serial);
                }
            }
            self.lists.insert((list.issuer.clone(), revoked));
        }
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        self.names.contains(&name) || self.patterns.iter().any(|pattern| covers(pattern, &name))
    }

    /// Returns the first link of a chain that is revoked.
    pub(super) fn find<'a>(&self, certificate: &'a Certificate) -> Option<&'a Link> {
        let mut names = certificate.full_names.iter().chain(certificate.names.iter());
        if names.any(|name| self.has_name(name)) {
            return certificate.path.first();
        }
        let mut links = certificate.path.iter().enumerate();
        links.find(|(at, link)| self.has_link(link, *at > 0)).map(|(_, link)| link)
    }

    fn has_link(&self, link: &Link, is_authority: bool) -> bool {
        // Many roots have the serial number 1, and so has the first certificate that they issue.
        let is_distinct = !(is_authority && link.is_root()) || link.serial.is_unique();
        let is_listed = |(issuer, serials): &(String, BTreeSet<Serial>)| {
            *issuer == link.issuer_text && serials.contains(&link.serial)
        };
        is_distinct && (self.serials.contains(&link.serial) || self.lists.iter().any(is_listed))
    }

    /// Returns the number of revocation lists, and of their entries.
    pub(super) fn count_lists(&self) -> (usize, usize) {
        (self.lists.len(), self.lists.iter().map(|(_, serials)| serials.len()).sum())
    }
}

/// The revocation lists of all files, in any order.
#[derive(Default)]
pub(super) struct Lists(Vec<List>);

struct List {
    issuer: String,
    /// The public key that has verified the signature. Anybody can claim a name or a key ID.
    key: Option<Vec<u8>>,
    scope: Option<Vec<u8>>,
    is_delta: bool,
    number: Option<BigUint>,
    revoked: BTreeSet<Serial>,
    /// The revoked certificates that can be released.
    on_hold: BTreeSet<Serial>,
    released: BTreeSet<Serial>,
}

impl List {
    /// Only a later delta list of the same series releases holds (RFC 5280, section 5.3.1).
    ///
    /// One key must have signed both lists. That is known only if its certificate is among the
    /// authorities or in the own chain. Otherwise the hold stays.
    fn can_release(&self, other: &Self) -> bool {
        let is_same_key = self.key.is_some() && self.key == other.key;
        let is_same_series = self.issuer == other.issuer && self.scope == other.scope;
        let is_later = other.number.is_some() && self.number > other.number;
        self.is_delta && is_same_key && is_same_series && is_later
    }
}

impl Lists {
    /// Adds a revocation list in DER. Its signature is checked if its issuer is `known`. Returns
    /// warnings about it.
    pub(super) fn add(
        &mut self,
        der: &[u8],
        known: &[(CertificateDer<'static>, Link)],
    ) -> Result<Vec<String>, String> {
        let Ok(([], list)) = x509_parser::parse_x509_crl(der) else {
            return Err("this is no valid revocation list: get it from the authority again".into());
        };
        let name = format!("the revocation list of {}", quoted(list.issuer()));
        let entries = || list.iter_revoked_certificates();
        if entries().any(|entry| entry.find_extension(&OID_X509_EXT_ISSUER).is_some()) {
            return Err(format!("{name} is indirect: use one list for each authority"));
        }
        let issuer = AuthorityId::of_issuer(list.issuer().as_raw(), list.extensions());
        let mut signers = known.iter().filter(|(_, link)| link.subject.may_be(&issuer)).peekable();
        let mut warnings = Vec::new();
        let is_unknown = signers.peek().is_none();
        let key = signers.find_map(|(signer, _)| verifying_key(&list, signer));
        if is_unknown {
            warnings.push(format!(
                "{name} is from no authority in these files; it is used without a check of its \
                 signature"
            ));
        } else if key.is_none() {
            return Err(format!(
                "{name} has no valid signature of that authority: get a list that is signed with \
                 its key and SHA-256"
            ));
        }
        let due = list.next_update().map(since_epoch);
        if let Some(age) = due.and_then(|due| unix_time().checked_sub(due)) {
            let age = length(age);
            warnings.push(format!("{name} expired {age} ago and is still used: get a new one"));
        }
        let with_reason = |wanted| {
            let found =
                entries().filter(|it| it.reason_code().is_some_and(|(_, code)| code == wanted));
            found.map(|it| Serial::from_bytes(it.raw_serial())).collect()
        };
        let is_released = |reason| matches!(reason, Some((_, ReasonCode::RemoveFromCRL)));
        let revoked = entries().filter(|entry| !is_released(entry.reason_code()));
        let extension = |oid| list.tbs_cert_list.find_extension(&oid);
        self.0.push(List {
            issuer: normalized(list.issuer()),
            key,
            scope: extension(OID_X509_EXT_ISSUER_DISTRIBUTION_POINT).map(|it| it.value.to_vec()),
            is_delta: extension(OID_X509_EXT_DELTA_CRL_INDICATOR).is_some(),
            number: list.crl_number().cloned(),
            revoked: revoked.map(|it| Serial::from_bytes(it.raw_serial())).collect(),
            on_hold: with_reason(ReasonCode::CertificateHold),
            released: with_reason(ReasonCode::RemoveFromCRL),
        });
        Ok(warnings)
    }
}

/// Returns the public key of `signer` if the list has its signature.
fn verifying_key(
    list: &CertificateRevocationList<'_>,
    signer: &CertificateDer<'_>,
) -> Option<Vec<u8>> {
    let signer = certificate::parse(signer)?;
    let key = &signer.public_key().subject_public_key.data;
    let (text, signature) = (list.tbs_cert_list.as_ref(), &list.signature_value.data);
    let is_signed =
        algorithms().all.iter().any(|it| it.verify_signature(key, text, signature).is_ok());
    is_signed.then(|| key.to_vec())
}
