//! A member's profile: the name, address and metadata that the engine keeps for its index, and
//! hashes of them that are the same on every node.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::engine::{MemberIdx, Profile};
use crate::hash::mix;
use crate::member::Member;
use crate::user_event::UserNotice;
use crate::wire_size;

/// The profile of a member, or an index that is not in use.
#[derive(Debug, Default)]
pub(super) struct Card(pub(super) Option<Member>);

/// The address of an index that is not in use.
pub(super) const NOWHERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

impl Card {
    pub(super) fn member(&self) -> Option<&Member> {
        self.0.as_ref()
    }
}

/// Returns the name of a member, if it has a profile.
pub(super) fn name(cards: &[Card], member: MemberIdx) -> Option<&str> {
    cards.get(member.0 as usize).and_then(Card::member).map(|member| member.id.as_str())
}

/// Profiles are equal if address and metadata are. State and incarnation do not belong to them.
impl PartialEq for Card {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(a), Some(b)) => place(a) == place(b) && a.metadata == b.metadata,
            (None, None) => true,
            _ => false,
        }
    }
}

impl Profile for Card {
    type Address = SocketAddr;
    type Body = UserNotice;

    fn address(&self, _of: MemberIdx) -> SocketAddr {
        self.0.as_ref().map_or(NOWHERE, |member| member.address)
    }

    fn identity(&self, _of: MemberIdx) -> u64 {
        self.0.as_ref().map_or(0, |member| mix(fnv(FNV_BASIS, member.id.0.as_bytes())))
    }

    fn content(&self) -> u64 {
        let Some(member) = &self.0 else { return 0 };
        mix(hash_address(&member.address)).wrapping_add(hash_metadata(&member.metadata))
    }

    fn wire_len(&self, with_profile: bool) -> usize {
        let Some(member) = &self.0 else { return 0 };
        let name = wire_size::text(member.id.0.len());
        if !with_profile {
            return name;
        }
        name + wire_size::address(&member.address) + wire_size::metadata(&member.metadata)
    }

    fn is_degraded(&self) -> bool {
        self.member().is_some_and(|member| member.metadata.contains_key(Member::DEGRADED))
    }

    fn marked(&self, degraded: bool) -> Option<Self> {
        let mut member = self.0.clone()?;
        if degraded {
            member.metadata.insert(Member::DEGRADED.into(), "1".into());
        } else {
            member.metadata.remove(Member::DEGRADED);
        }
        Some(Self(Some(member)))
    }

    fn outranks(&self, other: &Self) -> bool {
        let (Some(a), Some(b)) = (&self.0, &other.0) else { return self.0.is_some() };
        let metadata = || sorted(&a.metadata).cmp(&sorted(&b.metadata));
        place(a).cmp(&place(b)).then_with(metadata) == Ordering::Greater
    }
}

/// Returns the address as it is sent. The scope of an IPv6 address means something only on its
/// host.
fn place(member: &Member) -> (IpAddr, u16) {
    (member.address.ip(), member.address.port())
}

fn sorted(metadata: &HashMap<String, String>) -> Vec<(&String, &String)> {
    let mut pairs: Vec<_> = metadata.iter().collect();
    pairs.sort_unstable();
    pairs
}

fn hash_address(address: &SocketAddr) -> u64 {
    let hash = match address.ip() {
        IpAddr::V4(ip) => fnv(FNV_BASIS, &ip.octets()),
        IpAddr::V6(ip) => fnv(FNV_BASIS, &ip.octets()),
    };
    fnv(hash, &address.port().to_be_bytes())
}

/// Sums the hashes of the pairs, because the order of a map is random.
fn hash_metadata(metadata: &HashMap<String, String>) -> u64 {
    let pair = |(key, value): (&String, &String)| {
        let key = fnv(FNV_BASIS, key.as_bytes());
        mix(fnv(fnv(key, &[0xff]), value.as_bytes()))
    };
    metadata.iter().map(pair).fold(0, u64::wrapping_add)
}

const FNV_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// FNV-1a. It is the same on every node and in every release; the standard library's hasher is not.
fn fnv(basis: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(basis, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(FNV_PRIME))
}
