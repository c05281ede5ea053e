//! Limits on the work that other members can cause at this node in one protocol period.

/// Maximum number of corrections in a period. A correction is a record that a member can refute, a
/// refutation that answers an accuser, or a view hash for a member that reconnects.
const CORRECTIONS: u32 = 64;
/// Maximum number of answers in a period to suspicions that this node has already refuted.
const REPEATED_REFUTATIONS: u32 = 128;
/// Maximum number of immediate probes in a period of members that others report as failed.
const REPORTED_PROBES: u32 = 4;
/// Maximum number of immediate probes in a period after a gossiped death or a lost connection.
const CHECKS: u32 = 64;
/// Maximum number of failures in a period that start a search for further ones.
const SEARCHES: u32 = 8;
/// Maximum number of streams in a period that this node opens as a relay.
const RELAY_STREAMS: u32 = 32;

/// The unused limits of this period. Each `take_*` uses one unit, or returns false if none is left.
#[derive(Debug, Clone)]
pub(crate) struct Budget {
    corrections: u32,
    repeated_refutations: u32,
    reported_probes: u32,
    checks: u32,
    searches: u32,
    relay_streams: u32,
}

impl Budget {
    /// Returns the limits of a whole period.
    pub(crate) fn new() -> Self {
        Self {
            corrections: CORRECTIONS,
            repeated_refutations: REPEATED_REFUTATIONS,
            reported_probes: REPORTED_PROBES,
            checks: CHECKS,
            searches: SEARCHES,
            relay_streams: RELAY_STREAMS,
        }
    }

    pub(crate) fn take_correction(&mut self) -> bool {
        take(&mut self.corrections)
    }

    pub(crate) fn take_reported_probe(&mut self) -> bool {
        take(&mut self.reported_probes)
    }

    pub(crate) fn take_repeated_refutation(&mut self) -> bool {
        take(&mut self.repeated_refutations)
    }

    pub(crate) fn take_check(&mut self) -> bool {
        take(&mut self.checks)
    }

    pub(crate) fn take_search(&mut self) -> bool {
        take(&mut self.searches)
    }

    pub(crate) fn take_relay_stream(&mut self) -> bool {
        take(&mut self.relay_streams)
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        let mut used =
            |name, left: u32, limit: u32| visit(name, (limit - left) as usize, limit as usize);
        used("corrections per period", self.corrections, CORRECTIONS);
        used("repeated refutations per period", self.repeated_refutations, REPEATED_REFUTATIONS);
        used("reported probes per period", self.reported_probes, REPORTED_PROBES);
        used("checks per period", self.checks, CHECKS);
        used("searches per period", self.searches, SEARCHES);
        used("relay streams per period", self.relay_streams, RELAY_STREAMS);
    }
}

fn take(left: &mut u32) -> bool {
    let available = *left > 0;
    *left = left.saturating_sub(1);
    available
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_independent() {
        let mut budget = Budget::new();
        let probes = (0..100).filter(|_| budget.take_reported_probe()).count();
        assert_eq!(probes, REPORTED_PROBES as usize);
        let corrections = (0..100).filter(|_| budget.take_correction()).count();
        assert_eq!(corrections, CORRECTIONS as usize);
    }
}
