//! The time in which this node was cut off with a group. It does not count against any suspect.
//!
//! Relays within the group still answer, so the [listening clock](super::receive_clock) runs on.
//! Until the others return, the outage looks like their failure, and ends in verdicts if it lasts.

use std::time::Duration;

use crate::config::Config;
use crate::engine::detection::Suspector;
use crate::engine::detection::suspicion::state::Suspicion;
use crate::engine::message::MemberIdx;
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// A node counts as cut off while more than `1 / SILENT_SHARE` of the others are silent. That is
/// below a half, because both sides of an even split are cut off. If a member is cut off with a
/// smaller group and then pauses, the others therefore count both outages as one.
const SILENT_SHARE: usize = 3;
/// Number of probe intervals in which a group finds all silent members.
const SEARCH_INTERVALS: u32 = 4;

/// The last outage, on the listening clock.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct OwnOutage {
    start: Time,
    end: Time,
    /// Number of members that were silent at its end.
    silent: usize,
}

impl OwnOutage {
    /// The part of the outage after this time.
    pub(crate) fn after(&self, time: Time) -> Duration {
        self.end.since(self.start.max(time))
    }
}

impl<P: Profile, O: Output<P>> Suspector<'_, P, O> {
    /// Call it when a suspect turns out to be alive. If many members were silent with it, this node
    /// was the one that was cut off, and the outage is recorded.
    pub(crate) fn detect_own_outage(&mut self, now: Time, returned: MemberIdx) {
        let Config { probe_interval, probe_timeout, .. } = self.cx.config;
        let suspects = &self.detection.suspicions.suspects;
        // A group that returns gossips its suspicions, which are refuted at once. Such short
        // suspicions show no silence.
        let is_silent = |it: &Suspicion| now.since(it.started) > probe_timeout;
        let Some(suspicion) = suspects.get(&returned).filter(|it| is_silent(it)) else { return };
        let suspected_for = now.since(suspicion.started);
        let end = self.listening_time(now);
        // The silence began about one probe timeout before the suspicion.
        let start = end.before(suspected_for + probe_timeout);
        let threshold = self.outage_threshold(suspected_for);
        let last = &mut self.detection.own_outage;
        // Members that return within one probe interval belong to the same outage.
        if end < last.end + probe_interval {
            if last.silent > threshold {
                last.start = last.start.min(start);
            }
        } else if suspects.len() > threshold {
            let silent = suspects.values().filter(|it| is_silent(it)).count();
            if silent > threshold {
                *last = OwnOutage { start, end, silent };
            }
        }
    }

    /// Returns the number of silent members above which this node counts as cut off. The number
    /// grows with the time that the silence has `lasted`, because finding them takes time.
    fn outage_threshold(&self, lasted: Duration) -> usize {
        let full_share = self.cx.table.others() / SILENT_SHARE;
        let search_time = self.cx.config.probe_interval * SEARCH_INTERVALS;
        let search_progress = lasted.div_duration_f64(search_time);
        let found_share = ((full_share as f64 * search_progress).ceil() as usize).min(full_share);
        // One more, for the member whose pause is in question.
        found_share + 1
    }
}
