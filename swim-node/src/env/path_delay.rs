//! Learns how long results take on a long or congested path, so that repetitions do not flood it.
//!
//! A late result alone proves nothing, because a datagram may have been lost. A second result shows
//! that the repetition was needless, like a duplicate in TCP (RFC 3708).

use std::collections::VecDeque;
use std::time::Duration;

const MAX_DELAY: Duration = Duration::from_secs(2);
/// Number of repeated requests whose second result counts.
const REMEMBERED: usize = 64;

#[derive(Default)]
pub(crate) struct PathDelay {
    delay: Duration,
    /// The IDs of the latest repeated requests, each with the time until its first result.
    repeated: VecDeque<(u64, Duration)>,
}

impl PathDelay {
    /// Returns the further time that the first repetition of a request waits.
    pub(crate) fn get(&self) -> Duration {
        self.delay
    }

    /// Remembers how long a repeated request took. A quick result of another one lowers the delay.
    pub(crate) fn record_result(&mut self, id: u64, took: Duration, was_repeated: bool) {
        if was_repeated {
            // The path is slow, or a datagram was lost. Only a second result can show which.
            self.repeated.truncate(REMEMBERED - 1);
            self.repeated.push_front((id, took));
        } else if 2 * took < self.delay {
            // The path has become faster, so the delay shrinks slowly.
            self.delay -= self.delay / 8;
        }
    }

    /// Handles a second result: raises the delay to twice the time that the first result took.
    pub(crate) fn record_duplicate(&mut self, id: u64) {
        if let Some((_, took)) = self.repeated.iter().find(|(repeated, _)| *repeated == id) {
            self.delay = (2 * *took).clamp(self.delay, MAX_DELAY);
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables<'a>(
        paths: impl Iterator<Item = &'a Self>,
        visit: &mut dyn FnMut(&'static str, usize, usize),
    ) {
        let repeated = paths.map(|it| it.repeated.len());
        visit("repeated requests per member", repeated.max().unwrap_or(0), REMEMBERED);
    }
}
