//! Names, addresses, incarnations and the key of simulated members.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use swim_core::Incarnation;
use swim_core::engine::MemberIdx;
use swim_node::swim_wire::seal::{Algorithm, Key, Keyring, Mode, Seal};

/// Address of the first member. Each member has a host of its own.
const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
const PORT: u16 = 7946;
const NAME_PREFIX: &str = "node-";

pub(crate) fn name(member: MemberIdx) -> String {
    format!("{NAME_PREFIX}{:06}", member.0)
}

/// Returns the host of a member. The name of a successor at its address has a suffix.
pub(crate) fn member_named(name: &str) -> MemberIdx {
    let number = name.strip_prefix(NAME_PREFIX).and_then(|rest| rest.get(..6)?.parse().ok());
    MemberIdx(number.expect("only simulated members send packets"))
}

pub(crate) fn address(member: MemberIdx) -> SocketAddr {
    (Ipv4Addr::from_bits(FIRST_HOST.to_bits() + member.0), PORT).into()
}

/// Returns false for the source of a stream, at which nothing listens.
pub(super) fn is_listening(address: SocketAddr) -> bool {
    address.port() == PORT && !address.ip().is_loopback()
}

pub(crate) fn member_at(address: SocketAddr) -> MemberIdx {
    let IpAddr::V4(host) = address.ip() else { panic!("{address} is no simulated member") };
    MemberIdx(host.to_bits() - FIRST_HOST.to_bits())
}

/// Returns a realistic boot epoch: nodes start at different seconds of a year.
pub(super) fn epoch(member: MemberIdx, boot: u32) -> u32 {
    1_790_000_000 + member.0.wrapping_mul(7_919) % 30_000_000 + boot
}

/// Returns the first incarnation of a run.
pub(super) fn incarnation(member: MemberIdx, boot: u32) -> Incarnation {
    u64::from(epoch(member, boot)) << 32
}

/// Returns the encryption of one process, with the key that all members share.
pub(crate) fn shared_seal(cluster: &str) -> Arc<Seal> {
    let secret: [u8; 32] = std::array::from_fn(|byte| byte as u8);
    let key = Key::new(Algorithm::Aes256Gcm, secret.into()).expect("a valid key");
    let seal = Seal::new(cluster, Keyring::new(key), Mode::Require);
    Arc::new(seal.expect("the system has random numbers"))
}
