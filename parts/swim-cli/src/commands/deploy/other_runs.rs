//! [`OtherRuns`]: decides how long a run waits for the steps of other runs on its hosts.

use std::time::{Duration, Instant};

use swim_catalog::internal::deploy::Step;

use super::steps;

/// A run publishes nothing between two steps, which takes over 5 s on an overloaded machine. It
/// counts as ended after this time without a step.
const QUIET_TIME: Duration = Duration::from_secs(15);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Go,
    Wait,
    /// The wait is for this host from now on.
    WaitFor(String),
    /// The step of this host has exceeded its limit.
    Stuck(String),
}

struct Awaited {
    host: String,
    step: Step,
    deadline: Instant,
    last_seen: Instant,
}

#[derive(Default)]
pub(super) struct OtherRuns {
    awaited: Option<Awaited>,
}

impl OtherRuns {
    /// Takes the first host that is in a step now.
    pub(super) fn observe(&mut self, now: Instant, running: Option<(&str, &Step)>) -> Verdict {
        let Some((host, step)) = running else {
            let may_go_on = |it: &Awaited| !it.step.is_last && now < it.last_seen + QUIET_TIME;
            let is_between_steps = self.awaited.as_ref().is_some_and(may_go_on);
            return if is_between_steps { Verdict::Wait } else { Verdict::Go };
        };
        let former = self.awaited.take().filter(|it| it.host == host);
        let deadline = match &former {
            Some(it) if it.step == *step => it.deadline,
            _ => steps::deadline(now, step),
        };
        let host = host.to_owned();
        self.awaited =
            Some(Awaited { host: host.clone(), step: step.clone(), deadline, last_seen: now });
        match former {
            None => Verdict::WaitFor(host),
            Some(_) if now >= deadline => Verdict::Stuck(host),
            Some(_) => Verdict::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use swim_catalog::internal::deploy::Phase;

    use super::*;

    #[test]
    fn wait_outlasts_the_pause_between_steps() {
        let (mut runs, start) = (OtherRuns::default(), Instant::now());
        let step = Step { run: Some(1), phase: Phase::Draining, limit_ms: 10_000, is_last: false };
        for (second, host, expected) in [
            (0, None, Verdict::Go),
            (1, Some("a"), Verdict::WaitFor("a".to_owned())),
            (9, Some("a"), Verdict::Wait),
            (11, None, Verdict::Wait),
            (12, Some("b"), Verdict::WaitFor("b".to_owned())),
            (51, Some("b"), Verdict::Wait),
            (52, Some("b"), Verdict::Stuck("b".to_owned())),
            (66, None, Verdict::Wait),
            (67, None, Verdict::Go),
        ] {
            let now = start + Duration::from_secs(second);
            assert_eq!(runs.observe(now, host.map(|it| (it, &step))), expected, "{second}");
        }
    }

    #[test]
    fn stopped_run_delays_no_undo() {
        let (mut runs, now) = (OtherRuns::default(), Instant::now());
        let step = Step { run: Some(1), phase: Phase::Watching, limit_ms: 10_000, is_last: true };
        assert_eq!(runs.observe(now, Some(("a", &step))), Verdict::WaitFor("a".to_owned()));
        assert_eq!(runs.observe(now, None), Verdict::Go);
    }
}
