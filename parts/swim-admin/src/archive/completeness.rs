//! The statement of each view of history: from when it is complete, and which gaps it has.

use std::time::{Duration, Instant, SystemTime};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::{millis, rfc3339};

/// A history has all that the agent has seen from `since` on, except in its gaps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Completeness")]
pub struct CompletenessBody {
    pub since: MomentBody,
    /// Whether `since` is the start of the agent. Only its log has earlier events then.
    pub is_start: bool,
    pub gaps: Vec<GapBody>,
}

/// A time from which events may be missing, or in which the agent has learned of them late.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HistoryGap")]
pub struct GapBody {
    /// `dropped` if events exceed a limit, and `stale` if the agent's answers were marked so, as in
    /// a partition. Otherwise the agent was `joining`, `isolated`, `paused` or `suspended`, or was
    /// `interrupted` in several of these ways. A clock that is set forward looks like a suspended
    /// host.
    pub cause: String,
    /// The type of the dropped events. `null` if the gap is in all types.
    pub event_type: Option<String>,
    /// `null` for dropped events, which may be missing from the beginning.
    pub from: Option<MomentBody>,
    /// `null` if the gap has not ended.
    pub until: Option<MomentBody>,
}

impl GapBody {
    /// The cause of a gap that a limit has made.
    pub const DROPPED: &str = "dropped";

    pub fn dropped(event_type: Option<&str>, until: MomentBody) -> Self {
        let (cause, event_type) = (Self::DROPPED.to_owned(), event_type.map(str::to_owned));
        Self { cause, event_type, from: None, until: Some(until) }
    }
}

/// A time in the past.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Moment")]
pub struct MomentBody {
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// Milliseconds since `time`. A change of the host's clock has no effect on it.
    pub age_ms: u64,
}

/// A time on both clocks. The monotonic one selects events, and the other is for people.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Moment {
    pub(super) instant: Instant,
    pub(super) time: SystemTime,
}

impl Moment {
    pub(crate) fn now() -> Self {
        Self { instant: Instant::now(), time: SystemTime::now() }
    }

    pub(crate) fn earlier(self, age: Duration) -> Self {
        Self {
            instant: self.instant.checked_sub(age).unwrap_or(self.instant),
            time: self.time.checked_sub(age).unwrap_or(self.time),
        }
    }

    pub(crate) fn age(self, now: Self) -> Duration {
        now.instant.saturating_duration_since(self.instant)
    }

    pub(crate) fn body(self, now: Self) -> MomentBody {
        MomentBody { time: rfc3339(self.time), age_ms: millis(self.age(now)) }
    }

    #[cfg(test)]
    pub(super) fn later(self, seconds: u64) -> Self {
        let time = Duration::from_secs(seconds);
        Self { instant: self.instant + time, time: self.time + time }
    }
}
