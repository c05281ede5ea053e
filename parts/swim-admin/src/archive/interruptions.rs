//! The times in which the agent could not see its cluster.

use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::diagnostics::Info;

use super::completeness::{GapBody, Moment};

/// Most interruptions that are listed. Older ones become one.
const MAX_LISTED: usize = 8;
/// A shorter join is a part of each start, and a smaller step of the clock is no sleep.
const NOTABLE: Duration = Duration::from_secs(2);

/// The state of the node at one moment.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sample {
    is_joining: bool,
    isolated_for: Option<Duration>,
    /// The time for which its answers have been stale, as in a partition.
    stale_for: Option<Duration>,
    /// The number of the last pause, its duration, and the time since its end.
    pause: Option<(u32, Duration, Duration)>,
}

impl Sample {
    pub(super) fn new(node: &Node, info: &Info) -> Self {
        Self {
            is_joining: !info.joined,
            isolated_for: info.isolation.map(|it| it.lasted),
            stale_for: stale_for(node),
            pause: info.standstill.map(|it| (it.count, it.lasted, it.ago)),
        }
    }
}

#[cfg(feature = "kv")]
fn stale_for(node: &Node) -> Option<Duration> {
    /// The keys of a member count as stale after 10 s, and a sample can be 5 s late.
    const STALE_KEYS_TIME: Duration = Duration::from_secs(15);

    let kv = node.kv();
    let in_doubt_for = kv.views().borrow().progress.doubt.as_ref().map(|it| it.since.elapsed());
    in_doubt_for.or_else(|| (!kv.stale_members().is_empty()).then_some(STALE_KEYS_TIME))
}

#[cfg(not(feature = "kv"))]
fn stale_for(_: &Node) -> Option<Duration> {
    None
}

#[derive(Debug, Clone, Copy)]
struct Interruption {
    cause: &'static str,
    from: Moment,
    until: Moment,
}

#[derive(Debug)]
pub(super) struct Interruptions {
    /// In the order in which they were seen to end.
    ended: Vec<Interruption>,
    /// The cause and the start of the one that lasts.
    current: Option<(&'static str, Moment)>,
    last_sample: Moment,
    pause_count: u32,
    start: Moment,
}

impl Interruptions {
    pub(super) fn new(start: Moment) -> Self {
        Self { ended: Vec::new(), current: None, last_sample: start, pause_count: 0, start }
    }

    /// Returns true if the gaps have changed.
    pub(super) fn observe(&mut self, sample: Sample, now: Moment) -> bool {
        let mut ended = Vec::new();
        // The monotonic clock stops while the host sleeps.
        let before = std::mem::replace(&mut self.last_sample, now);
        if now.time.duration_since(before.time).is_ok_and(|it| it > before.age(now) + NOTABLE) {
            ended.push(Interruption { cause: "suspended", from: before, until: now });
        }
        if let Some((count, lasted, ago)) = sample.pause
            && count > self.pause_count
        {
            let until = now.earlier(ago);
            // The node keeps only its last pause.
            let is_only_one = count == self.pause_count + 1;
            let from = if is_only_one { until.earlier(lasted) } else { before };
            self.pause_count = count;
            ended.push(Interruption { cause: "paused", from, until });
        }
        let current = match sample.isolated_for {
            Some(lasted) => Some(("isolated", now.earlier(lasted))),
            None if sample.is_joining && self.start.age(now) > NOTABLE => {
                Some(("joining", self.start))
            }
            None => {
                let lasted = sample.stale_for.filter(|it| *it > NOTABLE);
                lasted.map(|lasted| ("stale", now.earlier(lasted)))
            }
        };
        let is_new = current.map(|it| it.0) != self.current.map(|it| it.0);
        if is_new && let Some((cause, from)) = std::mem::replace(&mut self.current, current) {
            ended.push(Interruption { cause, from, until: now });
        }
        let has_changed = is_new || !ended.is_empty();
        self.ended.extend(ended);
        while self.ended.len() > MAX_LISTED {
            let (first, second) = (self.ended.remove(0), &mut self.ended[0]);
            if first.cause != second.cause {
                second.cause = "interrupted";
            }
            second.from = std::cmp::min_by_key(first.from, second.from, |it| it.instant);
            second.until = std::cmp::max_by_key(first.until, second.until, |it| it.instant);
        }
        has_changed
    }

    /// Returns the gaps that reach into the last `window`.
    pub(super) fn gaps(&self, window: Duration, now: Moment) -> impl Iterator<Item = GapBody> {
        let recent = self.ended.iter().filter(move |it| it.until.age(now) <= window);
        let ended = recent.map(|it| (it.cause, it.from, Some(it.until)));
        let current = self.current.map(|(cause, from)| (cause, from, None));
        ended.chain(current).map(move |(cause, from, until)| GapBody {
            cause: cause.to_owned(),
            event_type: None,
            from: Some(from.body(now)),
            until: until.map(|it| it.body(now)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the cause of each gap of the last hour, and the ages of its ends in seconds.
    fn gaps(all: &Interruptions, now: Moment) -> Vec<String> {
        let text = |it: GapBody| {
            let [from, until] = [it.from, it.until].map(|it| it.map(|it| it.age_ms / 1_000));
            format!("{} {} {until:?}", it.cause, from.unwrap())
        };
        all.gaps(3_600 * SECOND, now).map(text).collect()
    }

    #[test]
    fn slow_join_and_isolation_are_gaps() {
        let start = Moment::now();
        let mut all = Interruptions::new(start);
        let joining = Sample { is_joining: true, ..Sample::default() };
        assert!(!all.observe(joining, start.later(1)));
        assert!(all.observe(joining, start.later(5)));
        assert!(all.observe(Sample::default(), start.later(10)));
        let isolated =
            |seconds| Sample { isolated_for: Some(SECOND * seconds), ..Sample::default() };
        assert!(all.observe(isolated(4), start.later(24)));
        assert!(!all.observe(isolated(10), start.later(30)));
        assert_eq!(gaps(&all, start.later(30)), ["joining 30 Some(20)", "isolated 10 None"]);
        all.observe(Sample::default(), start.later(100));
        assert_eq!(gaps(&all, start.later(3_620)), ["isolated 3600 Some(3520)"]);
    }

    #[test]
    fn many_pauses_are_merged_and_stay_covered() {
        let start = Moment::now();
        let mut all = Interruptions::new(start);
        let paused = |count, ago| Sample {
            pause: Some((count, 2 * SECOND, SECOND * ago)),
            ..Sample::default()
        };
        for count in 1..=100 {
            let number = u64::from(count);
            assert!(all.observe(paused(count, 0), start.later(10 * number)));
            assert!(!all.observe(paused(count, 5), start.later(10 * number + 5)));
        }
        let gaps = gaps(&all, start.later(1_005));
        assert_eq!((gaps.len(), &*gaps[0]), (MAX_LISTED, "paused 997 Some(75)"));
    }

    #[test]
    fn partition_is_a_gap() {
        let start = Moment::now();
        let mut all = Interruptions::new(start);
        let stale = |seconds| Sample { stale_for: Some(SECOND * seconds), ..Sample::default() };
        assert!(!all.observe(stale(1), start.later(1)));
        assert!(all.observe(stale(4), start.later(24)));
        all.observe(Sample::default(), start.later(40));
        assert_eq!(gaps(&all, start.later(50)), ["stale 30 Some(10)"]);
    }

    #[test]
    fn unseen_pause_is_covered() {
        let start = Moment::now();
        let mut all = Interruptions::new(start);
        all.observe(Sample::default(), start.later(10));
        all.observe(
            Sample { pause: Some((2, SECOND, SECOND)), ..Sample::default() },
            start.later(16),
        );
        assert_eq!(gaps(&all, start.later(20)), ["paused 10 Some(5)"]);
    }

    #[test]
    fn only_a_forward_jump_is_a_gap() {
        let start = Moment::now();
        let mut all = Interruptions::new(start);
        let now = Moment { time: start.later(7_200).time, ..start.later(5) };
        assert!(all.observe(Sample::default(), now));
        assert!(!all.observe(Sample::default(), start.later(10)));
        assert_eq!(gaps(&all, start.later(10)), ["suspended 10 Some(5)"]);
    }
}
