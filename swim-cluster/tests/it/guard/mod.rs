//! The checks of received packets, and the limits on peers.

mod admission;
mod allowed_networks;
mod amplification;
mod forged_updates;
mod insider_powers;
mod rate_limits;
mod signatures;
mod transport_identity;
mod unknown_peers;
