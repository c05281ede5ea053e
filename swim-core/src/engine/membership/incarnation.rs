//! The parts of an incarnation: the boot epoch in the upper half, and a counter in the lower half.
//!
//! The counter starts at the fraction of a second in the boot time, if the caller sets it. A member
//! that restarts within one second then has a higher incarnation than before.

use crate::member::Incarnation;

/// Number of bits by which the nanoseconds are shifted. The counter then has 20 bits. With the
/// flags beside it, it takes four bytes in each record on the wire, and nanoseconds would take
/// five.
const NANOS_SHIFT: u32 = 10;
/// Least difference between two incarnations that shows a restart: 2 ms. Other members need longer
/// to learn of the first start. A refutation or a metadata change adds one. Others assume a restart
/// if the incarnation rises by this much between two updates that they receive.
pub(crate) const RESTART: u64 = 2_048;

/// Returns the incarnation with which a node starts.
pub(crate) fn first_incarnation(boot_epoch: u32, boot_nanos: u32) -> Incarnation {
    u64::from(boot_epoch) << 32 | u64::from(boot_nanos >> NANOS_SHIFT)
}

/// Returns the boot epoch in an incarnation.
#[inline]
pub fn boot_epoch(incarnation: Incarnation) -> u64 {
    incarnation >> 32
}

/// Returns true if a member restarted between these two incarnations.
pub fn has_restarted(before: Incarnation, now: Incarnation) -> bool {
    boot_epoch(now) > boot_epoch(before) || now.saturating_sub(before) >= RESTART
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire_size;

    #[test]
    fn boot_time_takes_three_more_bytes() {
        let [whole, latest] = [0, 999_999_999].map(|nanos| first_incarnation(9, nanos));
        assert_eq!(wire_size::record(latest + 2_000), wire_size::record(whole) + 3);
    }
}
