//! Turns the instances of a service into as many records as the client accepts.
//!
//! A load balancer drops each server that an answer lacks. So a client always gets the same subset,
//! and only its order is random. Each client ranks the instances by a hash (rendezvous hashing).
//! Clients then spread over all instances, and a change of one instance moves at most one other.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};

use hickory_proto::rr::RecordType;
use rand::seq::SliceRandom as _;
use rand_pcg::Pcg64;

use super::names::Domain;
use super::reply::{POINTER_RANGE, QUESTION, RECORD, Reply, Section, pointer};
use crate::listing::Listing;
use crate::selection::Family;

/// Bytes of the priority, the weight and the port in an SRV record.
const SRV_NUMBERS: usize = 6;

/// Writes the records for one client.
pub(super) struct Records<'a> {
    /// A hasher that has read the identity of the client. It has no secret, so that all agents and
    /// all their runs give the same subset.
    pub(super) client: DefaultHasher,
    pub(super) random: &'a mut Pcg64,
}

/// An SRV record.
struct Target<'a> {
    instance: &'a Listing,
    /// Uncompressed, as RFC 2782 demands.
    name: Vec<u8>,
    /// The place of the name in the message.
    offset: usize,
}

impl Records<'_> {
    /// Adds the addresses of instances of one family. Returns false if some do not fit.
    pub(super) fn add_addresses(
        &mut self,
        reply: &mut Reply,
        found: &[&Listing],
        family: Family,
    ) -> bool {
        let mut ranked = self.ranked(found, |it| it.address().ip());
        let size = QUESTION.len() + RECORD + if family == Family::V4 { 4 } else { 16 };
        let (count, most) = (ranked.len(), reply.room() / size);
        ranked.truncate(most);
        ranked.shuffle(self.random);
        for instance in ranked {
            reply.add_address(Section::Answer, &QUESTION, instance.address().ip());
        }
        count <= most
    }

    /// Adds the SRV records, and then the addresses of their targets. Returns false if some SRV
    /// records do not fit. A client asks for the addresses that are missing.
    pub(super) fn add_targets(
        &mut self,
        reply: &mut Reply,
        found: &[&Listing],
        domain: &Domain,
    ) -> bool {
        let ranked = self.ranked(found, Listing::address);
        let (mut targets, mut room) = (Vec::new(), reply.room());
        for instance in &ranked {
            let name = domain.target(instance);
            let size = QUESTION.len() + RECORD + SRV_NUMBERS + name.len();
            let Some(rest) = room.checked_sub(size) else { break };
            room = rest;
            targets.push(Target { instance, name, offset: 0 });
        }
        let mut shuffled: Vec<_> = targets.iter_mut().collect();
        shuffled.shuffle(self.random);
        for Target { instance, name, offset } in shuffled {
            let numbers = [1, instance.weight, instance.address().port()].map(u16::to_be_bytes);
            let data = [numbers.as_flattened(), name].concat();
            reply.add(Section::Answer, &QUESTION, RecordType::SRV, &data);
            *offset = reply.len() - name.len();
        }
        add_additional_addresses(reply, &targets);
        targets.len() == ranked.len()
    }

    /// Returns one instance for each key, in the client's order.
    fn ranked<'a, K: Hash>(
        &self,
        found: &[&'a Listing],
        key: impl Fn(&Listing) -> K,
    ) -> Vec<&'a Listing> {
        let mut ranked = Vec::with_capacity(found.len());
        for (at, instance) in found.iter().enumerate() {
            let mut hasher = self.client.clone();
            key(instance).hash(&mut hasher);
            ranked.push((hasher.finish(), at));
        }
        ranked.sort_unstable();
        ranked.dedup_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, at)| found[at]).collect()
    }
}

fn add_additional_addresses(reply: &mut Reply, targets: &[Target<'_>]) {
    // All names are pointers or none, because the random order must not decide how many fit.
    let uses_pointers = reply.len() <= POINTER_RANGE;
    // HAProxy uses an address for one SRV record only, and by default leaves the other instances
    // of that host without one. So the address is repeated for each, if there is room.
    let mut names = HashSet::new();
    let (firsts, repeats): (Vec<_>, Vec<_>) = targets.iter().partition(|it| names.insert(&it.name));
    for target in firsts.into_iter().chain(repeats) {
        let name = if uses_pointers { &pointer(target.offset)[..] } else { &target.name };
        if !reply.add_address(Section::Additional, name, target.instance.address().ip()) {
            return;
        }
    }
}
