//! Limits of incarnations and of event times: members reject values that no honest member reaches.
//!
//! A fixed limit could be exhausted: after a forged update just below it, the subject has no
//! incarnation left to refute with. Therefore the limit moves with time. Incarnations begin with
//! the time of a boot, and the limit lies some decades ahead of the present. Each second adds room
//! for 2^32 refutations and 2^20 events. Without boot epochs, the limit is fixed.

use super::incarnation::{RESTART, boot_epoch};
use crate::member::Incarnation;
use crate::time::Time;

/// Seconds by which a clock may be ahead: 34 years.
const AHEAD: u64 = 1 << 30;
/// January 2026, the earliest boot time that counts. A host without a battery-backed clock starts
/// in 1970, and must still accept updates from others.
const EARLIEST: u64 = 1_767_225_600;
/// Seconds by which a clock may be behind. A member with such a clock rejects incarnations of the
/// last day before the limit.
const DAY: u64 = 86_400;
/// Normal difference between the limits of two members, in seconds. The limits differ because each
/// member raises its own once a period.
const SKEW: u64 = 5;
/// The highest boot epoch, which no node has.
const LAST: u64 = u32::MAX as u64;
/// Bits by which an incarnation is shifted to give an event time.
const EVENT_SHIFT: u32 = 12;
/// Without boot epochs, other members can advance an event clock freely up to half of its limit.
/// Above that, they can advance it by at most this much at a time.
const STEP: u64 = 1 << 20;

/// Returns true if a node that started at `boot` accepts a member with the boot epoch `other`. Both
/// are seconds since 1970, and 0 means that the node has no boot epoch.
pub fn accepts_boot_epoch(boot: u32, other: u32) -> bool {
    boot == 0 || u64::from(other) < u64::from(boot).max(EARLIEST) + AHEAD
}

/// The highest incarnations that this node accepts.
#[derive(Debug, Clone)]
pub(crate) struct IncarnationLimit {
    boot: u64,
    started: Option<Time>,
    /// Alive updates at this incarnation or above are rejected.
    pub(crate) alive: Incarnation,
    /// Accusations at this incarnation or above do not raise the incarnation of a member that has
    /// died or left, because its refutation needs room above it.
    pub(crate) accused: Incarnation,
    /// The last accusation that this node did not override.
    not_overridden: Option<Incarnation>,
    /// True once a refutation of this node has shown its restart.
    has_shown_restart: bool,
}

impl IncarnationLimit {
    pub(crate) fn new(boot_epoch: u32) -> Self {
        let boot = boot_epoch.into();
        let mut limit = Self {
            boot,
            started: None,
            alive: 0,
            accused: 0,
            not_overridden: None,
            has_shown_restart: false,
        };
        limit.raise(0);
        limit
    }

    /// Raises the limits at the start of a protocol period.
    pub(crate) fn start_period(&mut self, now: Time) {
        let started = *self.started.get_or_insert(now);
        self.raise(now.since(started).as_secs());
    }

    /// Returns the incarnation that a refutation must exceed, for a node at `own` that is accused
    /// at `at`. That is normally `at`.
    ///
    /// Near the limit, other members may reject a refutation that overrides a forged accusation. So
    /// the first refutation overrides only `own`. Members that accepted the accusation repeat it,
    /// and the second refutation overrides `at`. `None` if the accusation is above the limit and
    /// was answered before.
    pub(crate) fn pick_overridden(
        &mut self,
        own: Incarnation,
        at: Incarnation,
    ) -> Option<Incarnation> {
        if at < self.accused {
            return Some(at);
        }
        let is_repeated = self.not_overridden == Some(at);
        self.not_overridden = Some(at);
        // Without a boot epoch, `at` is never overridden, because the limit would not rise again.
        if !is_repeated || self.boot == 0 {
            return Some(own);
        }
        (at < self.alive).then_some(at)
    }

    /// Returns by how much a refutation exceeds `overridden`, for a node at `own`: normally by 1.
    ///
    /// An update above `own` comes from an earlier run of this node, when the clock was ahead. The
    /// step is then [`RESTART`], from which other members see that this node has restarted. That
    /// happens once, or forged updates could make them report restarts without end.
    pub(crate) fn refutation_step(&mut self, own: Incarnation, overridden: Incarnation) -> u64 {
        let is_from_earlier_run = self.boot > 0 && overridden > own;
        // Other members reject a refutation at the limit.
        let has_room = overridden < self.alive - RESTART;
        if !is_from_earlier_run || !has_room || self.has_shown_restart {
            return 1;
        }
        self.has_shown_restart = true;
        RESTART
    }

    /// Returns true if this node and a member at `incarnation` accept each other. If their clocks
    /// are decades apart, one of the two rejects the other.
    pub(crate) fn is_mutual(&self, incarnation: Incarnation) -> bool {
        let [own, other] = [self.boot, boot_epoch(incarnation)].map(|epoch| epoch as u32);
        incarnation < self.alive && accepts_boot_epoch(other, own)
    }

    /// Returns true if `own` is above this node's rising limit, or at most [`SKEW`] seconds below.
    /// The limits of other members may lag that much, so they may have rejected `own` until now.
    pub(crate) fn was_recently_above(&self, own: Incarnation) -> bool {
        let limit_rises = self.boot > 0 && self.alive < LAST << 32;
        // The upper half of an incarnation counts seconds.
        limit_rises && own >= self.alive - (SKEW << 32)
    }

    /// Limit of event times. Events at this time or later are rejected.
    pub(crate) fn event_limit(&self) -> u64 {
        self.alive >> EVENT_SHIFT
    }

    /// Returns the highest time to which received user events may advance this node's Lamport
    /// `clock`. It is below the limit, so that other members still accept this node's next event.
    pub(crate) fn max_event_clock(&self, clock: u64) -> u64 {
        match self.boot {
            // Without a boot epoch, the limit never rises, so its upper half is given out in steps.
            0 => {
                let always_allowed = self.event_limit() / 2;
                let one_step_further = clock.saturating_add(STEP);
                always_allowed.max(one_step_further).min(self.event_limit() - 1)
            }
            _ => self.accused >> EVENT_SHIFT,
        }
    }

    /// Computes both limits for a node that has run for `uptime` seconds.
    fn raise(&mut self, uptime: u64) {
        // Both are in seconds: the limit of boot epochs, and the room below it for refutations.
        let (latest, room) = match self.boot {
            0 => (LAST, 1),
            boot => (boot.max(EARLIEST).saturating_add(uptime).saturating_add(AHEAD), DAY),
        };
        self.alive = latest.min(LAST) << 32;
        self.accused = self.alive - (room << 32);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_decades_apart_are_rejected_on_both_sides() {
        let (present, future) = (1_800_000_000, 3_155_760_000);
        let is_mutual = |own: u32, other: u32| {
            IncarnationLimit::new(own).is_mutual(Incarnation::from(other) << 32)
        };
        for other in [0, 1, present - 1_000_000, present + 1_000_000] {
            assert!(is_mutual(present, other) && is_mutual(other, present), "{other}");
        }
        assert!(!is_mutual(present, future) && !is_mutual(future, present));
        assert!(is_mutual(future, future + 5) && is_mutual(0, future));
    }
}
