//! Limits of settings, and sizes that follow from them.

/// Maximum number of relays of one indirect probe.
pub(crate) const MAX_RELAYS: usize = 8;
/// Maximum number of accusers stored for one suspicion: the first accuser, and the members that
/// confirm the suspicion.
pub(crate) const MAX_ACCUSERS: usize = 4;
/// Maximum number of confirmations of one suspicion.
pub(super) const MAX_CONFIRMATIONS: u32 = MAX_ACCUSERS as u32 - 1;
pub(crate) const MAX_FANOUT: usize = 64;
pub(super) const MAX_PIGGYBACK: usize = 255;
/// A member's record stores its place in the broadcast queue in 16 bits.
pub(super) const MAX_QUEUE: usize = 65_534;
pub(super) const MIN_DATAGRAM: usize = 1_024;
pub(super) const MAX_DATAGRAM: usize = 65_000;
/// Bytes of a datagram that metadata leaves free: for the envelope, the longest name, an address,
/// the mark as degraded and the term.
pub(super) const BESIDE_METADATA: usize = 512;
/// Beside an envelope of this size, the smallest datagram still has room for the longest name with
/// the most metadata.
pub(super) const MAX_ENVELOPE: usize = 128;
/// Maximum bytes of a user event or a query. Receivers reject longer ones.
pub(crate) const MAX_EVENT: usize = 1 << 20;
/// Maximum boot epoch. Members reject incarnations of the two epochs above this one.
pub(super) const MAX_EPOCH: u32 = u32::MAX - 2;
/// Seven days in milliseconds.
pub(super) const MAX_MILLIS: u64 = 7 * 24 * 3_600 * 1_000;
