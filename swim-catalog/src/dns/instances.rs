//! Turns the instances of a service into as many records as the client accepts.
//!
//! A load balancer drops each server that an answer lacks. So a client always gets the same subset,
//! and only its order is random. Each client ranks the instances by a hash (rendezvous hashing).
//! Clients then spread over all instances, and a change of one instance moves at most one other.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::rc::Rc;

use foldhash::fast::RandomState;
use hickory_proto::rr::RecordType;
use rand::seq::SliceRandom as _;
use rand_pcg::Pcg64;

use super::names::{Domain, MAX_NAME, encode};
use super::reply::{POINTER_RANGE, QUESTION, RECORD, Reply, Section, pointer};
use crate::view::listing::Listing;
use crate::view::selection::Family;

/// Bytes of the priority, the weight and the port in an SRV record.
const SRV_NUMBERS: usize = 6;

/// Writes the records for one client.
pub(super) struct Records<'a> {
    /// A hasher that has read the identity of the client. It has no secret, so that all agents and
    /// all their runs give the same subset.
    pub(super) client: DefaultHasher,
    pub(super) random: &'a mut Pcg64,
}

/// An instance with the addresses that it has for one client.
pub(super) struct Resolved<'a> {
    pub(super) listing: &'a Listing,
    /// Few instances have one, and a large service has thousands of these.
    pub(super) host: Option<Box<HostName>>,
}

/// The host name of an instance, and the known addresses of that.
pub(super) struct HostName {
    pub(super) name: String,
    pub(super) addresses: Rc<[IpAddr]>,
}

impl Resolved<'_> {
    pub(super) fn addresses(&self) -> &[IpAddr] {
        self.host.as_ref().map_or(self.listing.ip.as_slice(), |host| &host.addresses)
    }

    fn host_name(&self) -> Option<&str> {
        self.host.as_ref().map(|host| host.name.as_str())
    }

    /// Returns the name that leads to its addresses.
    fn target(&self, domain: &Domain, datacenter: &str) -> Vec<u8> {
        match self.listing.ip {
            Some(ip) => domain.target(self.listing, ip, datacenter),
            None => encode(self.host_name().as_slice()),
        }
    }
}

/// An SRV record.
struct Target<'a> {
    instance: &'a Resolved<'a>,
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
        found: &[Resolved<'_>],
        family: Family,
    ) -> bool {
        let addresses = found.iter().flat_map(Resolved::addresses);
        let addresses = addresses.filter(|ip| Family::of(**ip) == family);
        let size = QUESTION.len() + RECORD + if family == Family::V4 { 4 } else { 16 };
        let most = reply.room() / size;
        let mut ranked = self.ranked(addresses, |ip| *ip, most + 1);
        let is_complete = ranked.len() <= most;
        ranked.truncate(most);
        ranked.shuffle(self.random);
        for ip in ranked {
            debug_assert!(size <= reply.room(), "each chosen address fits");
            reply.add_address(Section::Answer, &QUESTION, *ip);
        }
        is_complete
    }

    /// Adds a CNAME record for one of the host names, which a resolver may know better than we do.
    /// Returns false if it does not fit.
    pub(super) fn add_alias(&self, reply: &mut Reply, found: &[Resolved<'_>]) -> bool {
        let ranked = self.ranked(found.iter().filter_map(Resolved::host_name), |name| *name, 1);
        let add = |name| reply.add(Section::Answer, &QUESTION, RecordType::CNAME, &encode(&[name]));
        ranked.first().copied().is_none_or(add)
    }

    /// Adds the SRV records of instances with a port, and then the addresses of their targets.
    /// Returns false if some SRV records do not fit. A client asks for the missing addresses.
    pub(super) fn add_targets(
        &mut self,
        reply: &mut Reply,
        found: &[Resolved<'_>],
        domain: &Domain,
        datacenter: &str,
    ) -> bool {
        // No record is so short, so at least one of these does not fit.
        let too_many = reply.room() / (QUESTION.len() + RECORD + SRV_NUMBERS) + 1;
        let ranked = self.ranked(
            found.iter(),
            |it| (it.listing.ip, it.host_name(), it.listing.port),
            too_many,
        );
        let (mut targets, mut room) = (Vec::with_capacity(ranked.len()), reply.room());
        for instance in &ranked {
            let name = instance.target(domain, datacenter);
            let size = QUESTION.len() + RECORD + SRV_NUMBERS + name.len();
            let Some(rest) = room.checked_sub(size) else { break };
            room = rest;
            targets.push(Target { instance, name, offset: 0 });
        }
        let mut shuffled: Vec<_> = targets.iter_mut().collect();
        shuffled.shuffle(self.random);
        let mut data = Vec::with_capacity(SRV_NUMBERS + MAX_NAME);
        for Target { instance, name, offset } in shuffled {
            let port = instance.listing.port.map_or(0, NonZeroU16::get);
            let numbers =
                [instance.listing.priority, instance.listing.weight, port].map(u16::to_be_bytes);
            data.clear();
            data.extend_from_slice(numbers.as_flattened());
            data.extend_from_slice(name);
            debug_assert!(
                QUESTION.len() + RECORD + data.len() <= reply.room(),
                "each chosen SRV record fits"
            );
            reply.add(Section::Answer, &QUESTION, RecordType::SRV, &data);
            *offset = reply.len() - name.len();
        }
        add_additional_addresses(reply, &targets);
        targets.len() == ranked.len()
    }

    /// Returns one item for each key in the client's order, but only the first `most`.
    fn ranked<T, K: Hash>(
        &self,
        items: impl Iterator<Item = T>,
        key: impl Fn(&T) -> K,
        most: usize,
    ) -> Vec<T> {
        let with_rank = |item| {
            let mut hasher = self.client.clone();
            key(&item).hash(&mut hasher);
            (hasher.finish(), item)
        };
        lowest(items.map(with_rank), most)
    }
}

/// Returns one item for each of the `most` lowest ranks, in order. An answer has room for few of
/// the instances of a large service, so this does not sort them all.
fn lowest<T>(items: impl Iterator<Item = (u64, T)>, most: usize) -> Vec<T> {
    let keep_lowest = |kept: &mut Vec<(u64, T)>| {
        kept.sort_by_key(|(rank, _)| *rank);
        kept.dedup_by_key(|(rank, _)| *rank);
        kept.truncate(most);
    };
    let (mut kept, mut highest) = (Vec::new(), u64::MAX);
    items.for_each(|(rank, item)| {
        if rank <= highest {
            kept.push((rank, item));
        }
        if kept.len() > 2 * most {
            keep_lowest(&mut kept);
            if kept.len() == most
                && let Some((last_rank, _)) = kept.last()
            {
                highest = *last_rank;
            }
        }
    });
    keep_lowest(&mut kept);
    kept.into_iter().map(|(_, item)| item).collect()
}

fn add_additional_addresses(reply: &mut Reply, targets: &[Target<'_>]) {
    // All names are pointers or none, because the random order must not decide how many fit.
    let uses_pointers = reply.len() <= POINTER_RANGE;
    // HAProxy uses an address for one SRV record only, and by default leaves the other instances
    // of that host without one. So the address is repeated for each, if there is room.
    let mut names = HashSet::with_capacity_and_hasher(targets.len(), RandomState::default());
    let (firsts, repeats): (Vec<_>, Vec<_>) = targets.iter().partition(|it| names.insert(&it.name));
    for target in firsts.into_iter().chain(repeats) {
        let name = if uses_pointers { &pointer(target.offset)[..] } else { &target.name };
        for ip in target.instance.addresses() {
            if !reply.add_address(Section::Additional, name, *ip) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn lowest_ranks_equal_those_of_a_sort() {
        for (count, distinct, most) in
            [(0, 1, 3), (5, 9, 8), (999, 7, 8), (999, 401, 1), (999, 401, 30)]
        {
            let ranks = (0..count).map(|number| number * 7_919 % distinct);
            let sorted = Vec::from_iter(BTreeSet::from_iter(ranks.clone()).into_iter().take(most));
            assert_eq!(lowest(ranks.map(|rank| (rank, rank)), most), sorted);
        }
    }
}
