//! Identity of a foca member: an address, a number that each renewal increases, and an optional
//! name.

use std::net::{Ipv4Addr, SocketAddrV4};

use foca::Identity;
use serde::{Deserialize, Serialize};
use swim_core::engine::MemberIdx;

use crate::nodes::identity::name;

/// Port of all members.
const PORT: u16 = 7946;
/// Address of member 0; the others follow.
const FIRST: u32 = Ipv4Addr::new(10, 0, 0, 0).to_bits();
/// Bits for the renewals of one process, below the number of its start.
const RENEWALS_BITS: u32 = 20;

/// Without a name, this is the identity of foca's own example. The tag of the `Option` takes the
/// place of the tag of a `SocketAddr`, so both forms have the encoded size of a plain struct.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FocaId {
    name: Option<String>,
    addr: SocketAddrV4,
    /// Number that each renewal increases, so that others treat the renewed member as the same one.
    pub(super) bump: u64,
}

impl FocaId {
    /// Creates the identity of a member at its `boot`th start, counted from 1. The first has bump 0
    /// and so the smallest encoding. A later start wins against all renewals of an earlier one.
    pub(super) fn new(member: MemberIdx, boot: u32, has_name: bool) -> Self {
        let addr = SocketAddrV4::new(Ipv4Addr::from_bits(FIRST + member.0), PORT);
        let bump = u64::from(boot.saturating_sub(1)) << RENEWALS_BITS;
        Self { name: has_name.then(|| name(member)), addr, bump }
    }

    pub(super) fn has_name(&self) -> bool {
        self.name.is_some()
    }

    /// Returns the index of the member.
    pub(super) fn member(&self) -> MemberIdx {
        MemberIdx(self.addr.ip().to_bits().wrapping_sub(FIRST))
    }
}

impl Identity for FocaId {
    type Addr = SocketAddrV4;

    fn renew(&self) -> Option<Self> {
        Some(Self { bump: self.bump + 1, ..self.clone() })
    }

    fn addr(&self) -> SocketAddrV4 {
        self.addr
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.bump > adversary.bump
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use foca::{Codec as _, Member, PostcardCodec};
    use serde::de::DeserializeOwned;

    use super::*;

    #[test]
    fn restarted_member_wins_against_its_former_identity() {
        let first = FocaId::new(MemberIdx(123), 1, false);
        let renewed = (0..1_000).fold(first.clone(), |id, _| id.renew().expect("always"));
        let restarted = FocaId::new(MemberIdx(123), 2, false);
        assert!(renewed.win_addr_conflict(&first) && restarted.win_addr_conflict(&renewed));
        assert_eq!(restarted.member(), MemberIdx(123));
    }

    fn encoded_len(id: impl Serialize + DeserializeOwned) -> usize {
        let mut bytes = Vec::new();
        PostcardCodec.encode_member(&Member::alive(id), &mut bytes).unwrap();
        bytes.len()
    }

    #[test]
    fn optional_name_costs_no_byte() {
        let id = |has_name| FocaId::new(MemberIdx(123), 1, has_name);
        let addr = SocketAddr::V4(id(false).addr);
        assert_eq!(encoded_len(id(false)), encoded_len((addr, 0_u64)));
        assert_eq!(encoded_len(id(true)), encoded_len((name(MemberIdx(123)), addr, 0_u64)));
    }
}
