//! The time in which this node was cut off with a group. It does not count against any suspect.
//!
//! Relays within the group still answer, so the listening clock runs on. Until the others return,
//! the outage looks like their failure, and must end in verdicts if it lasts.

use std::time::Duration;

use crate::engine::detection::Suspector;
use crate::engine::detection::suspicion::Suspicion;
use crate::engine::message::MemberIdx;
use crate::engine::output::{Output, Profile};
use crate::time::Time;

/// A node counts as cut off while more than `1 / SILENT_SHARE` of the others are silent. That is
/// below a half, because both sides of an even split are cut off. If a member is cut off with a
/// smaller group and then pauses, the others therefore count both outages as one.
const SILENT_SHARE: usize = 3;
/// Number of probe intervals in which a group finds the silent members. Fewer suffice before.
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
    /// Handles the return of a suspect. If many were silent with it, its silence was an own outage.
    pub(crate) fn handle_return(&mut self, now: Time, member: MemberIdx) {
        let (listened, config) = (self.listening_time(now), &self.cx.config);
        let suspects = &self.detection.suspicions.suspects;
        // A group that returns gossips its suspicions, which are refuted at once.
        let is_silent = |it: &&Suspicion| now.since(it.started) > config.probe_timeout;
        let Some(returned) = suspects.get(&member).filter(is_silent) else { return };
        let lasted = now.since(returned.started);
        let share = self.cx.table.others() / SILENT_SHARE;
        let found = lasted.div_duration_f64(config.probe_interval * SEARCH_INTERVALS);
        // One more, for the member whose pause is in question.
        let bearable = 1 + ((share as f64 * found).ceil() as usize).min(share);
        let mut outage = self.detection.own_outage;
        if listened >= outage.end + config.probe_interval {
            if suspects.len() <= bearable {
                return;
            }
            let silent = suspects.values().filter(is_silent).count();
            outage = OwnOutage { start: listened, end: listened, silent };
        }
        if outage.silent > bearable {
            outage.start = outage.start.min(listened.before(lasted + config.probe_timeout));
            self.detection.own_outage = outage;
        }
    }
}
