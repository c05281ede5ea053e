//! [`Timing`]: the settings of failure detection that all members should share.

use std::time::Duration;

/// The configured times of a member, which it sends as its answer to [`Timing::QUESTION`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timing {
    /// Without the changes of local health and automatic tuning.
    pub probe_interval: Duration,
    /// The same.
    pub probe_timeout: Duration,
    /// The given time, or its default.
    pub tolerate_pause: Duration,
}

impl Timing {
    /// The payload of a ping query that members answer with their timing. It is a question of its
    /// own, because 0.12.0 takes the whole answer to `swim.version` for the version.
    pub const QUESTION: &str = "swim.timing";

    /// Returns the answer: pairs of a name and milliseconds.
    pub(crate) fn encode(self) -> String {
        let [interval, timeout, pause] =
            [self.probe_interval, self.probe_timeout, self.tolerate_pause].map(|it| it.as_millis());
        format!("probe_interval={interval} probe_timeout={timeout} tolerate_pause={pause}")
    }

    /// Reads an answer, and skips the pairs of later releases.
    pub fn decode(answer: &str) -> Option<Self> {
        let time = |name| {
            let mut pairs = answer.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|pair| pair.0 == name)?.1.parse().ok().map(Duration::from_millis)
        };
        Some(Self {
            probe_interval: time("probe_interval")?,
            probe_timeout: time("probe_timeout")?,
            tolerate_pause: time("tolerate_pause")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_may_have_further_pairs() {
        let [probe_interval, probe_timeout, tolerate_pause] = [1, 2, 3].map(Duration::from_secs);
        let timing = Timing { probe_interval, probe_timeout, tolerate_pause };
        assert_eq!(Timing::decode(&format!("later=x {} more", timing.encode())), Some(timing));
        for wrong in ["", "0.13.0", &timing.encode().replace("3000", "-1")] {
            assert_eq!(Timing::decode(wrong), None);
        }
    }
}
