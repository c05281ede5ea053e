//! Decides whether a chain of certificates is accepted.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ring::digest::{Context, SHA256};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage, VerifiedPath};

use super::certificate::{Certificate, Link, full_names};
use super::names::Names;
use super::revocation::Revocations;
use crate::provider::algorithms;

/// Maximum number of certificates in a chain.
pub(super) const MAX_CHAIN: usize = 8;
/// Maximum number of intermediates with one name. The library tries each order of them.
pub(super) const MAX_NAMESAKES: usize = 2;
/// A certificate counts this long before its validity begins, because clocks differ.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(120);
/// Number of accepted chains that are remembered. Each event brings the chain of its origin.
const MAX_REMEMBERED: usize = 1_024;

/// The side of a connection that a certificate must be made for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Usage {
    Client,
    Server,
}

/// Why a chain is not accepted.
#[derive(Debug)]
pub(crate) enum Rejection {
    Invalid(Error),
    /// The certificate is valid, and has these names.
    NotAllowed(Vec<String>),
}

/// The trusted authorities.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Authorities {
    anchors: Vec<TrustAnchor<'static>>,
    pub(super) links: Vec<Link>,
    /// The place of each one's issuer. The library would not check an anchor's issuer or its time.
    parents: Vec<Option<usize>>,
}

impl Authorities {
    pub(super) fn new(anchors: Vec<TrustAnchor<'static>>, links: Vec<Link>) -> Self {
        let mut by_name: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
        for (at, link) in links.iter().enumerate() {
            by_name.entry(&link.subject.name).or_default().push(at);
        }
        let parent = |link: &Link| {
            let named = by_name.get(&*link.issuer.name).filter(|_| !link.is_root())?;
            let issuers = named.iter().filter(|at| links[**at].subject.may_be(&link.issuer));
            issuers.copied().max_by_key(|at| (links[*at].can_issue(), links[*at].end))
        };
        let parents = links.iter().map(parent).collect();
        Self { anchors, links, parents }
    }

    /// Returns an anchor and its issuers.
    fn lineage(&self, anchor: &TrustAnchor<'_>) -> impl Iterator<Item = &Link> {
        let first = self.anchors.iter().position(|it| std::ptr::eq(it, anchor));
        // Two authorities may have signed each other.
        let places = std::iter::successors(first, |at| self.parents[*at]).take(MAX_CHAIN);
        places.map(|at| &self.links[at])
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        self == other || other.anchors.iter().all(|anchor| self.anchors.contains(anchor))
    }
}

/// Everything that decides about a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rules {
    pub(super) authorities: Arc<Authorities>,
    pub(super) revocations: Revocations,
    pub(super) names: Names,
}

/// Accepted chains by their hashes.
type Accepted = HashMap<(Vec<u8>, Usage), Arc<Certificate>>;

/// Rules, and the chains that they have accepted.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) rules: Rules,
    accepted: Mutex<Accepted>,
}

impl Trust {
    pub(super) fn new(rules: Rules) -> Self {
        Self { rules, accepted: Mutex::default() }
    }

    /// Checks the chain of a peer.
    pub(super) fn verify(
        &self,
        chain: &[CertificateDer<'_>],
        usage: Usage,
        now: Duration,
    ) -> Result<Arc<Certificate>, Rejection> {
        let mut hash = Context::new(&SHA256);
        for certificate in chain {
            hash.update(&certificate.len().to_be_bytes());
            hash.update(certificate);
        }
        let key = (hash.finish().as_ref().to_vec(), usage);
        let accepted = || self.accepted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = accepted().get(&key).filter(|known| now < known.end()) {
            return Ok(Arc::clone(known));
        }
        let certificate = self.rules.find_path(chain, usage, now).map_err(Rejection::Invalid)?;
        if !self.rules.names.allows(&certificate.full_names) {
            return Err(Rejection::NotAllowed(certificate.full_names));
        }
        let (certificate, mut accepted) = (Arc::new(certificate), accepted());
        if accepted.len() >= MAX_REMEMBERED {
            accepted.clear();
        }
        accepted.insert(key, Arc::clone(&certificate));
        Ok(certificate)
    }
}

impl Rules {
    /// Finds a path from the first certificate to an authority, on which nothing is revoked or has
    /// expired.
    pub(super) fn find_path(
        &self,
        chain: &[CertificateDer<'_>],
        usage: Usage,
        now: Duration,
    ) -> Result<Certificate, Error> {
        let (first, intermediates) = chain.split_first().ok_or(Error::BadDer)?;
        check_size(intermediates)?;
        let end_entity = EndEntityCert::try_from(first)?;
        let usage = match usage {
            Usage::Client => KeyUsage::client_auth(),
            Usage::Server => KeyUsage::server_auth(),
        };
        let found = RefCell::new(None);
        let accept = |path: &VerifiedPath<'_>| {
            found.replace(Some(self.check_path(first, path, now)?));
            Ok(())
        };
        let verify = |time| {
            let (anchors, time) = (&self.authorities.anchors, UnixTime::since_unix_epoch(time));
            let (all, accept) = (algorithms().all, Some(&accept as _));
            end_entity
                .verify_for_usage(all, anchors, intermediates, time, usage, None, accept)
                .err()
        };
        let mut error = verify(now);
        for _ in chain {
            let Some(Error::CertNotValidYet { not_before, .. }) = error else { break };
            let start = Duration::from_secs(not_before.as_secs());
            if start > now + CLOCK_TOLERANCE {
                break;
            }
            error = verify(start);
        }
        found.take().ok_or(error.unwrap_or(Error::UnknownIssuer))
    }

    /// Checks what the library does not: revocations, key usages, and the authorities themselves.
    fn check_path(
        &self,
        first: &CertificateDer<'_>,
        path: &VerifiedPath<'_>,
        now: Duration,
    ) -> Result<Certificate, Error> {
        let intermediates = path.intermediate_certificates().map(|it| Link::read(&it.der()));
        let anchors = self.authorities.lineage(path.anchor()).cloned().map(Some);
        let links = [Link::read(first)].into_iter().chain(intermediates).chain(anchors);
        let mut path = links.collect::<Option<Vec<_>>>().ok_or(Error::BadDer)?;
        // A self-signed certificate is its own authority.
        path.dedup();
        if path.iter().skip(1).any(|link| !link.can_issue()) {
            return Err(Error::EndEntityUsedAsCa);
        }
        let full_names = full_names(first);
        let names = self.names.proved_by(&full_names).into();
        let certificate = Certificate { names, full_names, path };
        if certificate.end().as_secs() < now.as_secs() {
            let [time, not_after] = [now, certificate.end()].map(UnixTime::since_unix_epoch);
            return Err(Error::CertExpired { time, not_after });
        }
        match self.revocations.find(&certificate) {
            Some(_) => Err(Error::CertRevoked),
            None => Ok(certificate),
        }
    }
}

/// Rejects chains whose check would take long.
fn check_size(intermediates: &[CertificateDer<'_>]) -> Result<(), Error> {
    if intermediates.len() >= MAX_CHAIN {
        return Err(Error::MaximumPathDepthExceeded);
    }
    let mut counts: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
    for certificate in intermediates {
        let count = counts.entry(EndEntityCert::try_from(certificate)?.subject().to_vec());
        let count = count.and_modify(|count| *count += 1).or_insert(1);
        if *count > MAX_NAMESAKES {
            return Err(Error::MaximumSignatureChecksExceeded);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    /// Each order of such authorities would be tried.
    #[test]
    fn authorities_of_one_name_are_rejected_unchecked() {
        let authority = || {
            let mut params = CertificateParams::new(Vec::new()).expect("no names");
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let key = KeyPair::generate().expect("a key");
            params.self_signed(&key).expect("a certificate").der().clone()
        };
        let chain = [authority(), authority(), authority()];
        assert_eq!(check_size(&chain[1..]), Ok(()));
        assert_eq!(check_size(&chain), Err(Error::MaximumSignatureChecksExceeded));
    }
}
