//! Measures round trips, and leaves out the acks that a pause may have delayed.

use std::collections::BTreeMap;
#[cfg(feature = "model")]
use std::time::Duration;

use super::probe_state::Ack;
use crate::engine::detection::Prober;
use crate::engine::message::MemberIdx;
use crate::engine::output::{Output, Profile};
use crate::engine::table::rtt::Rtt;
use crate::time::Time;

/// The members whose latest acks were late, each with the arrival of the first such ack.
///
/// A late ack has either waited for the end of a pause, or its link has become slow. A pause delays
/// only the pings that were sent before its end, so the next ping shows which it was.
#[derive(Debug, Clone, Default)]
pub(crate) struct LateAcks {
    members: BTreeMap<MemberIdx, Time>,
}

impl LateAcks {
    /// Records the ack of a ping that was `sent` then. Returns true if the round trip measures the
    /// link, and false if a pause of the member may have delayed the ack.
    #[inline]
    pub(crate) fn record(&mut self, now: Time, member: MemberIdx, sent: Time, rtt: Rtt) -> bool {
        if rtt.is_late(now.since(sent)) {
            // A ping from after the first late ack has not waited for the same pause.
            let first_late_ack = *self.members.entry(member).or_insert(now);
            return sent >= first_late_ack;
        }
        self.members.remove(&member);
        true
    }

    /// The state as a model checker compares it, with ages in place of times.
    #[cfg(feature = "model")]
    pub(crate) fn fingerprint(&self, now: Time) -> Vec<(MemberIdx, Duration)> {
        self.members.iter().map(|(&member, &at)| (member, now.since(at))).collect()
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Records the round trip of a ping that was `sent` then, and the coordinate that came with its
    /// ack. Both count only if the ack came directly from the member's own address.
    pub(crate) fn record_round_trip(&mut self, now: Time, ack: &Ack<P::Address>, sent: Time) {
        let member = ack.member;
        if !self.cx.table.lives_at(member, ack.from) {
            return;
        }
        self.cx.stats.round_trips += 1;
        let rtt = self.cx.table.rtt(member);
        let round_trip = now.since(sent);
        self.detection.throttle.record_round_trip(now, round_trip, &self.cx.config);
        // A delayed packet must not move the coordinates.
        let usual = rtt.usual().map_or(round_trip, |usual| round_trip.min(usual));
        // An ack that may have waited for a pause of the member must not lengthen the timeouts.
        let measures_link = self.detection.probes.late_acks.record(now, member, sent, *rtt);
        if measures_link {
            rtt.sample(round_trip);
            self.detection.probes.typical.sample(round_trip);
        }
        if let Some(coordinates) = self.coordinates {
            coordinates.update_own(self.cx, member, usual, ack.coordinate);
        }
    }
}
