//! Finds the addresses of instances for one answer.
//!
//! A host name in the zone is resolved from the index. The system's resolver would ask this server,
//! which would then keep its own old answers.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use hickory_proto::rr::Name;

use super::hosts::{Awaited, Hosts};
use super::instances::{HostName, Resolved};
use super::names::{Domain, Subject};
use crate::catalog::Catalog;
use crate::view::listing::Listing;
use crate::view::selection::{Candidates, Family, Selection};

/// Length limit of a chain of services that name each other.
const MAX_DEPTH: usize = 4;
/// The address with which Debian and Ubuntu list the host's own name in `/etc/hosts`.
const OWN_NAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

pub(super) struct Resolver<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) domain: &'a Domain,
    pub(super) hosts: &'a Hosts,
    pub(super) awaited: &'a mut Awaited,
    pub(super) is_client_local: bool,
    /// The names that are being resolved, beginning with that of the question.
    pub(super) chain: Vec<Subject>,
    /// Each host name is resolved once, which limits the work for an answer.
    pub(super) known: HashMap<String, Rc<[IpAddr]>>,
}

impl Resolver<'_> {
    /// Chooses among the instances that have an address of the selected family.
    pub(super) fn choose<'l>(
        &mut self,
        candidates: &'l Candidates,
        selection: &Selection,
    ) -> Vec<Resolved<'l>> {
        let fits = |ip: &IpAddr| selection.family.is_none_or(|it| it == Family::of(*ip));
        let has_address = |it: &Listing| self.resolve(it).addresses().iter().any(fits);
        let found = candidates.choose_among(selection, has_address, |_, _| {});
        self.resolve_all(found)
    }

    /// Chooses among all instances, because a client may resolve more names than this host. If that
    /// gives no address, the instances with one are preferred.
    pub(super) fn choose_targets<'l>(
        &mut self,
        candidates: &'l Candidates,
        selection: &Selection,
    ) -> Vec<Resolved<'l>> {
        let found = self.resolve_all(candidates.choose(selection));
        if found.iter().any(|it| !it.addresses().is_empty()) {
            return found;
        }
        let others = self.choose(candidates, selection);
        if others.is_empty() { found } else { others }
    }

    fn resolve_all<'l>(&mut self, found: Vec<&'l Listing>) -> Vec<Resolved<'l>> {
        found.into_iter().map(|it| self.resolve(it)).collect()
    }

    fn resolve<'l>(&mut self, listing: &'l Listing) -> Resolved<'l> {
        if listing.ip.is_some() {
            return Resolved { listing, host: None };
        }
        let name = listing.info().location.host().to_ascii_lowercase();
        let parse = |name| self.domain.parse(&name, self.catalog.node().cluster());
        let subject = Name::from_ascii(&name).ok().and_then(parse).map(|(subject, _)| subject);
        let addresses = if subject.as_ref().is_some_and(|it| self.chain.contains(it)) {
            self.usable(vec![listing.host.address])
        } else {
            self.addresses(&name, subject)
        };
        Resolved { listing, host: Some(Box::new(HostName { name, addresses })) }
    }

    fn usable(&self, addresses: Vec<IpAddr>) -> Rc<[IpAddr]> {
        addresses.into_iter().filter(|ip| !ip.is_loopback() || self.is_client_local).collect()
    }

    fn look_up(&mut self, host: &str) -> Vec<IpAddr> {
        let mut addresses = self.hosts.addresses(host, self.awaited);
        for ip in addresses.iter_mut().filter(|ip| **ip == OWN_NAME) {
            *ip = self.catalog.node().members().local().address.ip();
        }
        addresses
    }

    fn addresses(&mut self, host: &str, subject: Option<Subject>) -> Rc<[IpAddr]> {
        if let Some(addresses) = self.known.get(host) {
            return Rc::clone(addresses);
        }
        let addresses = match subject {
            None if self.catalog.is_offline() => Vec::new(),
            None => self.look_up(host),
            Some(Subject::Member(it)) => Vec::from_iter(self.catalog.index().address_of(&it)),
            Some(Subject::Address(ip)) => vec![ip],
            Some(Subject::Service { name, tag }) if self.chain.len() < MAX_DEPTH => {
                self.service_addresses(name, tag)
            }
            Some(_) => return Rc::default(),
        };
        let addresses = self.usable(addresses);
        self.known.insert(host.to_owned(), Rc::clone(&addresses));
        addresses
    }

    fn service_addresses(&mut self, name: String, tag: String) -> Vec<IpAddr> {
        let candidates = self.catalog.index().candidates(&name);
        let (mut selection, mut addresses) = (Selection::tagged(&tag), Vec::new());
        self.chain.push(Subject::Service { name, tag });
        for family in [Family::V4, Family::V6] {
            selection.family = Some(family);
            let (mut found, mut seen) = (self.choose(&candidates, &selection), HashSet::new());
            // The instances with one host name share one list.
            found.retain(|it| seen.insert(it.addresses().as_ptr()));
            let all = found.iter().flat_map(Resolved::addresses);
            addresses.extend(all.filter(|ip| Family::of(**ip) == family));
        }
        self.chain.pop();
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }
}
