//! A member's profile: the name, address and metadata that the engine keeps for its index, and
//! hashes of them that are the same on every node.

use std::cmp::Ordering;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use crate::engine::{MemberIdx, Profile};
use crate::hash::{FNV_BASIS, fnv, mix};
use crate::member::Member;
use crate::record::MemberRecord;
use crate::user_event::UserNotice;
use crate::wire_size;

/// The profile of a member, or an index that is not in use.
#[derive(Debug, Default)]
pub(super) struct MemberProfile(pub(super) Option<MemberRecord>);

/// The address of an index that is not in use.
pub(super) const NOWHERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

impl MemberProfile {
    /// Returns the profile of this node.
    pub(super) fn own(member: &Member) -> Self {
        Self(Some(MemberRecord::from_member(member)))
    }

    pub(super) fn member(&self) -> Option<&MemberRecord> {
        self.0.as_ref()
    }
}

/// Returns the name of a member, if it has a profile.
pub(super) fn name(profiles: &[MemberProfile], member: MemberIdx) -> Option<&str> {
    profiles.get(member.0 as usize).and_then(MemberProfile::member).map(|member| member.id.as_str())
}

/// Profiles are equal if address and metadata are. State and incarnation do not belong to them.
impl PartialEq for MemberProfile {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(a), Some(b)) => place(a) == place(b) && a.metadata == b.metadata,
            (None, None) => true,
            _ => false,
        }
    }
}

impl Profile for MemberProfile {
    type Address = SocketAddr;
    type Body = UserNotice;

    fn address(&self, _of: MemberIdx) -> SocketAddr {
        self.0.as_ref().map_or(NOWHERE, |member| member.address)
    }

    fn identity(&self, _of: MemberIdx) -> u64 {
        self.0.as_ref().map_or(0, MemberRecord::identity)
    }

    fn content(&self) -> u64 {
        let Some(member) = &self.0 else { return 0 };
        mix(hash_address(&member.address)).wrapping_add(member.metadata.hash())
    }

    fn wire_len(&self, with_profile: bool) -> usize {
        let Some(member) = &self.0 else { return 0 };
        let name = wire_size::text(member.id.0.len());
        if !with_profile {
            return name;
        }
        name + wire_size::address(&member.address) + member.metadata.wire_len()
    }

    fn is_degraded(&self) -> bool {
        self.member().is_some_and(MemberRecord::is_degraded)
    }

    fn zone(&self) -> u32 {
        let zone = self.member().and_then(|member| member.metadata.get("zone"));
        zone.map_or(0, |zone| mix(fnv(FNV_BASIS, zone.as_bytes())) as u32)
    }

    fn marked(&self, degraded: bool) -> Option<Self> {
        let mut member = self.member()?.member().clone();
        if degraded {
            member.metadata.insert(Member::DEGRADED.into(), "1".into());
        } else {
            member.metadata.remove(Member::DEGRADED);
        }
        Some(Self::own(&member))
    }

    fn outranks(&self, other: &Self) -> bool {
        let (Some(a), Some(b)) = (&self.0, &other.0) else { return self.0.is_some() };
        let metadata = || a.metadata.iter().cmp(b.metadata.iter());
        place(a).cmp(&place(b)).then_with(metadata) == Ordering::Greater
    }
}

/// Returns the address as it is sent. The scope of an IPv6 address means something only on its
/// host.
fn place(member: &MemberRecord) -> (IpAddr, u16) {
    (member.address.ip(), member.address.port())
}

fn hash_address(address: &SocketAddr) -> u64 {
    let hash = match address.ip() {
        IpAddr::V4(ip) => fnv(FNV_BASIS, &ip.octets()),
        IpAddr::V6(ip) => fnv(FNV_BASIS, &ip.octets()),
    };
    fnv(hash, &address.port().to_be_bytes())
}
