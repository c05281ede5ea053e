//! Timeouts and limits as pure functions; `docs/internals/protocol.md` lists them with their
//! sources.

use std::time::Duration;

/// Number of nodes that probe a suspect at once: three for the confirmations, and three in case
/// some are lost.
const FIRST_LOOKERS: f64 = 6.0;
/// Minimum of the learned ping timeout, so that a short scheduling delay is not taken for a
/// failure.
pub(crate) const PING_TIMEOUT_FLOOR: Duration = Duration::from_millis(25);
/// One ack in eight carries the sender's network coordinate. That adds 2 bytes to an ack on
/// average.
pub(crate) const ACKS_PER_COORDINATE: u8 = 8;
/// Highest local health score; 0 is healthy (Lifeguard, section 4.1: S = 8).
pub(crate) const LOCAL_HEALTH_MAX: u8 = 8;

/// Returns the length of an unconfirmed suspicion: `probe_timeout * multiplier * max(1, log10 n)`.
pub(crate) fn suspicion_max(probe_timeout: Duration, multiplier: u32, n: usize) -> Duration {
    probe_timeout.mul_f64(f64::from(multiplier) * log10(n).max(1.0))
}

/// Returns how many of the `wanted` confirmations a cluster of `n` live members can give
/// (Lifeguard, section 4.2: K = 3). The suspect and its first accuser give none.
pub(crate) fn confirmations_possible(n: usize, wanted: u32) -> u32 {
    u32::try_from(n.saturating_sub(2)).unwrap_or(u32::MAX).min(wanted)
}

/// Returns the length of a suspicion with `confirmed` confirmations (Lifeguard, section 4.2). The
/// length falls from `max` without confirmations to `min` with `possible` confirmations:
/// `max - ln(c + 1) / ln(k + 1) * (max - min)`.
pub(crate) fn suspicion_timeout(
    max: Duration,
    min: Duration,
    confirmed: u32,
    possible: u32,
) -> Duration {
    if possible == 0 || confirmed == 0 {
        return max;
    }
    if confirmed >= possible {
        return min;
    }
    let share = f64::from(confirmed + 1).ln() / f64::from(possible + 1).ln();
    max - (max - min).mul_f64(share)
}

/// Returns how long a node waits for another node to act first, as a share of the longest wait.
///
/// `uniform` is a random number from 0 to 1. Of `n` nodes, about [`FIRST_LOOKERS`] act at once. The
/// others act later, in numbers that grow exponentially.
pub(crate) fn feedback_share(uniform: f64, n: usize) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "member counts are far below 2^52")]
    let rest = n as f64 / FIRST_LOOKERS;
    if rest <= 1.0 {
        return uniform / 4.0;
    }
    (1.0 + uniform.max(f64::MIN_POSITIVE).ln() / rest.ln()).max(0.0)
}

/// Returns how often one member sends one update: `multiplier * ceil(log10(n + 1))`. The logarithm
/// counts the decimal digits of `n`.
pub(crate) fn retransmit_limit(multiplier: u32, n: usize) -> u32 {
    multiplier.saturating_mul(n.max(1).ilog10() + 1)
}

/// Returns when a relay without an answer sends a nack: after 80 % of the time that the origin of
/// the request waits (Lifeguard, section 4.1).
pub(crate) fn nack_delay(indirect_timeout: Duration) -> Duration {
    indirect_timeout * 4 / 5
}

/// Scales a duration by the local health. A node that misses answers suspects others more slowly.
#[inline]
pub(crate) fn scaled(duration: Duration, local_health: u8) -> Duration {
    if local_health == 0 { duration } else { duration * (u32::from(local_health) + 1) }
}

#[expect(clippy::cast_precision_loss, reason = "member counts are far below 2^52")]
fn log10(n: usize) -> f64 {
    (n.max(1) as f64).log10()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: Duration = Duration::from_secs(8);

    #[test]
    fn suspicion_grows_with_logarithm_of_cluster_size() {
        for (n, expected) in [(1, 2500), (10, 2500), (100, 5000), (1000, 7500)] {
            let max = suspicion_max(Duration::from_millis(500), 5, n);
            assert_eq!(max.as_millis(), expected, "n = {n}");
        }
    }

    #[test]
    fn confirmations_shorten_suspicion_down_to_its_minimum() {
        let steps: Vec<_> = (0..=5).map(|c| suspicion_timeout(MAX, MAX / 2, c, 3)).collect();
        assert_eq!(steps[0], MAX);
        assert!(steps.windows(2).all(|pair| pair[1] <= pair[0]));
        assert_eq!(steps[3], MAX / 2);
        assert_eq!(steps[5], MAX / 2);
    }

    #[test]
    fn suspicion_without_possible_confirmations_lasts_longest() {
        assert_eq!(confirmations_possible(2, 3), 0);
        assert_eq!(suspicion_timeout(MAX, MAX / 2, 0, 0), MAX);
    }

    /// Returns the shares of many nodes whose random numbers are spread evenly from 0 to 1.
    fn shares(n: usize) -> Vec<f64> {
        const DRAWS: u32 = 60_000;
        (0..=DRAWS).map(|i| feedback_share(f64::from(i) / f64::from(DRAWS), n)).collect()
    }

    #[test]
    fn about_six_nodes_act_at_once() {
        for n in [12, 100, 1_000, 10_000] {
            let shares = shares(n);
            let at_once = shares.iter().filter(|share| **share == 0.0).count();
            let expected = at_once as f64 / shares.len() as f64 * n as f64;
            assert!((5.5..=6.5).contains(&expected), "{expected} of {n}");
        }
    }

    #[test]
    fn number_of_later_nodes_grows_exponentially() {
        let shares = shares(10_000);
        assert!(shares.is_sorted() && shares.iter().all(|share| (0.0..=1.0).contains(share)));
        let until = |end: f64| shares.iter().filter(|share| **share <= end).count() as f64;
        for end in [0.25, 0.5, 0.75] {
            let growth = until(end + 0.25) / until(end);
            assert!((6.0..=6.8).contains(&growth), "{growth}: the fourth root of 10,000 / 6");
        }
    }

    #[test]
    fn all_nodes_of_a_small_cluster_act_soon() {
        for n in [0, 1, 3, 6] {
            assert!(shares(n).iter().all(|share| (0.0..=0.25).contains(share)), "n = {n}");
        }
    }

    #[test]
    fn retransmit_limit_counts_decimal_digits() {
        for (n, digits) in [(0, 1), (1, 1), (9, 1), (10, 2), (99, 2), (100, 3), (999, 3), (1000, 4)]
        {
            assert_eq!(retransmit_limit(4, n), 4 * digits, "n = {n}");
        }
    }
}
