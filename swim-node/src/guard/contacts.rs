//! The contact with each address: when datagrams and streams last got through, and its rate limit.
//!
//! Operators take a failed stream to a live member for a firewall. Streams are rare, so no success
//! may follow. Therefore a failure is dropped when the outage that explains it has ended.

use std::net::SocketAddr;
use std::time::Instant;

use hashbrown::HashTable;
use swim_core::internal::TableHasher;

use crate::diagnostics::contact::{Contact, StreamContact};
use crate::guard::rate_limit::{Bucket, Rate};

/// Number of addresses without a member that are tolerated before a clean-up.
const SLACK: usize = 64;

/// The latest contacts with each address. They cost one hash lookup per datagram and about 100
/// bytes per member.
#[derive(Debug, Default)]
pub(crate) struct Contacts {
    by_address: HashTable<(SocketAddr, AddressContact)>,
    hasher: TableHasher,
}

#[derive(Debug, Default)]
struct AddressContact {
    last_datagram: Option<Instant>,
    /// Most members have had none.
    last_stream: Option<Box<LastStream>>,
    /// Limits the datagrams of a member.
    bucket: Bucket,
}

/// The result of the latest stream to an address.
#[derive(Debug)]
pub(crate) struct LastStream {
    pub(crate) ended: Instant,
    pub(crate) failure: Option<String>,
    /// Whether datagrams got no answer either.
    pub(crate) is_fallback: bool,
}

impl AddressContact {
    fn forget_failure(&mut self) {
        self.last_stream.take_if(|it| it.failure.is_some());
    }
}

impl Contacts {
    fn get_mut(&mut self, address: &SocketAddr) -> Option<&mut AddressContact> {
        let found = self.by_address.find_mut(self.hasher.address(address), |(at, _)| at == address);
        found.map(|(_, contact)| contact)
    }

    /// Returns the contact with an address, and adds it if there was none.
    #[inline]
    fn entry(&mut self, address: &SocketAddr) -> &mut AddressContact {
        let Self { by_address, hasher } = self;
        let hash = hasher.address(address);
        let entry = by_address.find_entry(hash, |(at, _)| at == address).unwrap_or_else(|absent| {
            let new = (*address, AddressContact::default());
            absent.into_table().insert_unique(hash, new, |(at, _)| hasher.address(at))
        });
        &mut entry.into_mut().1
    }

    /// Returns whether the rate limit of a member allows one more datagram.
    pub(crate) fn take_datagram(&mut self, from: &SocketAddr, rate: Rate, now: Instant) -> bool {
        self.entry(from).bucket.take(rate, now)
    }

    /// Takes back the last datagram from an address, because it counts against another limit.
    pub(crate) fn put_back_datagram(&mut self, from: SocketAddr, rate: Rate) {
        if let Some(contact) = self.get_mut(&from) {
            contact.bucket.put_back(rate);
        }
    }

    pub(crate) fn record_datagram(&mut self, from: &SocketAddr, now: Instant) {
        self.entry(from).last_datagram = Some(now);
    }

    /// Records that a stream worked, or why it failed.
    pub(crate) fn record_stream(&mut self, to: SocketAddr, stream: LastStream) {
        self.entry(&to).last_stream = Some(Box::new(stream));
    }

    /// Drops the failure from an outage of the member at an address. With `None`, the outage was
    /// this node's own, which takes O(n).
    pub(crate) fn handle_return(&mut self, address: Option<SocketAddr>) {
        match address {
            Some(address) => self.get_mut(&address).into_iter().for_each(|it| it.forget_failure()),
            None => self.by_address.iter_mut().for_each(|(_, it)| it.forget_failure()),
        }
    }

    /// Drops the failure of a fallback if datagrams have arrived since. An outage of one path
    /// causes no suspicion, so nothing else shows its end.
    pub(crate) fn forget_outdated_fallback(&mut self, address: &SocketAddr) {
        if let Some(contact) = self.get_mut(address)
            && let Some(last) = &contact.last_stream
            && last.is_fallback
            && contact.last_datagram > Some(last.ended)
        {
            contact.forget_failure();
        }
    }

    /// Removes the addresses without a member, when there are many. O(1) amortized.
    pub(crate) fn tidy(&mut self, members: usize, is_member: impl Fn(&SocketAddr) -> bool) {
        if self.by_address.len() > 2 * members + SLACK {
            self.by_address.retain(|(address, _)| is_member(address));
        }
    }

    /// Returns the contact with an address, without its round-trip time.
    pub(crate) fn of(&self, address: &SocketAddr, now: Instant) -> Contact {
        let found = self.by_address.find(self.hasher.address(address), |(at, _)| at == address);
        let Some((_, contact)) = found else { return Contact::default() };
        let stream = contact.last_stream.as_deref().map(|last| StreamContact {
            ago: now.saturating_duration_since(last.ended),
            failure: last.failure.clone(),
        });
        let last_datagram = contact.last_datagram.map(|at| now.saturating_duration_since(at));
        Contact { heard: last_datagram, stream, ..Contact::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(failure: Option<&str>, ended: Instant) -> LastStream {
        LastStream { ended, failure: failure.map(str::to_owned), is_fallback: false }
    }

    #[test]
    fn later_datagram_outdates_only_a_failed_fallback() {
        let (now, address) = (Instant::now(), SocketAddr::from(([127, 0, 0, 1], 1)));
        for is_fallback in [false, true] {
            let mut contacts = Contacts::default();
            contacts
                .record_stream(address, LastStream { is_fallback, ..stream(Some("refused"), now) });
            contacts.record_datagram(&address, now + std::time::Duration::from_secs(1));
            contacts.forget_outdated_fallback(&address);
            assert_eq!(contacts.of(&address, now).stream.is_none(), is_fallback);
        }
    }

    #[test]
    fn only_failures_are_forgotten_after_restart() {
        let now = Instant::now();
        let mut contacts = Contacts::default();
        let [down, up] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        contacts.record_stream(down, stream(Some("refused"), now));
        contacts.record_stream(up, stream(None, now));
        [down, up].iter().for_each(|at| contacts.handle_return(Some(*at)));
        assert_eq!(contacts.of(&down, now).stream, None);
        assert!(contacts.of(&up, now).stream.is_some_and(|stream| stream.failure.is_none()));
    }

    #[test]
    fn addresses_without_member_are_removed() {
        let now = Instant::now();
        let mut contacts = Contacts::default();
        let member: SocketAddr = ([127, 0, 0, 1], 1).into();
        contacts.record_datagram(&member, now);
        for port in 2..=100 {
            contacts.record_stream(([127, 0, 0, 1], port).into(), stream(None, now));
            contacts.tidy(1, |address| *address == member);
            assert!(contacts.by_address.len() <= 2 + SLACK);
        }
        assert!(contacts.of(&member, now).heard.is_some());
    }
}
