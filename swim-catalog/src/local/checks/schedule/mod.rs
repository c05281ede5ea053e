//! Decides when a check by HTTP, TCP or command runs, and what happens if the agent cannot run it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Outcome;
use super::capacity::{Capacity, NotRunMark};
use super::failure::Failure;
use super::plan::Plan;
use super::slots::{Rank, Slot};

/// Intervals for which a check that cannot run keeps its status.
const KEPT_INTERVALS: u32 = 4;
/// Least time for which it does so.
const MIN_KEPT_TIME: Duration = Duration::from_secs(4);
/// Longest pause before the agent tries again to run a check.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// A run is overdue after twice the time of the last one, but not before a sixteenth of its timeout
/// or this time.
const OVERDUE_TIME: Duration = Duration::from_millis(250);
/// A timer that is later than this, and than half of the timeout, shows that the agent stood still.
const MAX_TIMER_DELAY: Duration = Duration::from_millis(250);
const NO_SLOT: &str = "too many checks run at once for the limit of open files";

/// The work of a check.
pub(super) trait Run {
    /// Does the part of a run that needs no descriptor of the slots.
    async fn prepare(&mut self, plan: &Plan) -> Result<(), Failure>;

    /// Does the rest of the run.
    async fn run(&mut self, plan: &Plan) -> Result<String, Failure>;

    /// Returns the result of a run that was dropped, if it had one already.
    fn early_result(&mut self, plan: &Plan) -> Option<Result<String, Failure>>;

    /// Returns why a run that was dropped has no result after `limit`.
    fn timeout_failure(&self, limit: Duration) -> Failure;
}

/// The runs of one check.
pub(super) struct Schedule<R> {
    capacity: Arc<Capacity>,
    pub(super) runs: R,
    /// Later runs start at this time plus a multiple of the interval.
    phase: Option<Instant>,
    next_start: Instant,
    pub(super) last: LastRun,
    /// Set while the check is due and has no result.
    delay: Option<Delay>,
}

/// How the last run has ended. It decides which checks wait if descriptors are scarce.
#[derive(Clone, Copy, Default)]
pub(crate) struct LastRun {
    rank: Rank,
    duration: Duration,
}

struct Delay {
    due: Instant,
    /// The time at which the lack of a result counts as a failure.
    fails_at: Instant,
    _mark: NotRunMark,
}

impl<R: Run> Schedule<R> {
    pub(super) fn new(capacity: Arc<Capacity>, runs: R, last: LastRun) -> Self {
        Self { capacity, runs, phase: None, next_start: Instant::now(), last, delay: None }
    }

    /// Returns true if the check is due, and the agent could not run it.
    pub(super) fn is_delayed(&self) -> bool {
        self.delay.is_some()
    }

    pub(super) fn repeat_soon(&mut self) {
        self.next_start = self.next_start.min(Instant::now() + RETRY_PAUSE);
    }

    /// Waits for the next result.
    pub(super) async fn next(&mut self, plan: &Plan) -> Outcome {
        let interval = plan.timing.interval();
        loop {
            // A timer would wait for its next tick.
            if self.next_start > Instant::now() {
                sleep_until(self.next_start).await;
            }
            let (due, mut fails_at) = match &self.delay {
                Some(delay) => (delay.due, delay.fails_at),
                None => {
                    let now = Instant::now();
                    (now, now + MIN_KEPT_TIME.max(KEPT_INTERVALS * interval))
                }
            };
            // An idle task should not have the memory of a connection.
            let result = Box::pin(self.try_run(plan, interval, due)).await;
            self.delay = None;
            let why = match result {
                Ok(output) => return Ok(output),
                Err(Failure::Failed(why)) => return Err(why),
                Err(Failure::NotRun(why)) => why,
            };
            let has_failed = Instant::now() >= fails_at;
            if has_failed {
                fails_at = Instant::now() + interval;
            }
            self.delay = Some(Delay { due, fails_at, _mark: self.capacity.report_not_run(&why) });
            if has_failed {
                return Err(format!("the agent cannot run this check: {why}"));
            }
        }
    }

    /// Tries to run the check, and sets the time of the next try.
    async fn try_run(
        &mut self,
        plan: &Plan,
        interval: Duration,
        due: Instant,
    ) -> Result<String, Failure> {
        let limit = plan.timing.timeout();
        let mut started = Instant::now();
        let result = match timeout(limit, self.runs.prepare(plan)).await {
            Err(_) => Err(self.timeout_failure(limit, started.elapsed())),
            Ok(Err(failure)) => Err(failure),
            Ok(Ok(())) => {
                let (spent, capacity) = (started.elapsed(), Arc::clone(&self.capacity));
                // Without a slot, the next try begins at once, and has the same place in the queue.
                let no_slot = || Failure::NotRun(NO_SLOT.to_owned());
                // Many new checks may hang, so a first run lets others go first for a while.
                let due = if self.phase.is_none() { due + interval } else { due };
                let slot = capacity.slots.acquire(self.last.rank, due, plan.is_command());
                let slot = timeout(interval.max(RETRY_PAUSE), slot).await.map_err(|_| no_slot())?;
                capacity.wait_for_turn().await;
                started = Instant::now();
                self.run_in(slot, plan, limit, spent).await.ok_or_else(no_slot)?
            }
        };
        self.next_start = match result {
            Err(Failure::NotRun(_)) => started + interval.min(RETRY_PAUSE),
            _ => self.start_after(started, interval),
        };
        result
    }

    /// Runs the check for the part of `limit` that is not `spent`, and ranks it. Returns `None` if
    /// it is interrupted.
    async fn run_in(
        &mut self,
        mut slot: Slot<'_>,
        plan: &Plan,
        limit: Duration,
        spent: Duration,
    ) -> Option<Result<String, Failure>> {
        let started = Instant::now();
        let overdue_after = OVERDUE_TIME.min(limit / 16).max(2 * self.last.duration);
        let interrupted = async {
            sleep(overdue_after).await;
            slot.interrupted().await;
        };
        let ended = tokio::select! {
            biased;
            ended = timeout(limit.saturating_sub(spent), self.runs.run(plan)) => Some(ended),
            () = interrupted => None,
        };
        let duration = started.elapsed();
        match (ended, self.runs.early_result(plan)) {
            (Some(Ok(Err(Failure::NotRun(why)))), _) => Some(Err(Failure::NotRun(why))),
            (Some(Ok(result)), _) => {
                self.last = LastRun { rank: Rank::Answered, duration };
                Some(result)
            }
            // The end of such a run is not worth the descriptors of others.
            (_, Some(result)) => {
                self.last = LastRun::default();
                Some(result)
            }
            (Some(Err(_)), None) => {
                let failure = self.timeout_failure(limit, spent + duration);
                if let Failure::Failed(_) = failure {
                    self.last = LastRun { rank: self.last.rank.after_timeout(), duration: limit };
                }
                Some(Err(failure))
            }
            (None, None) => {
                self.last = LastRun { rank: self.last.rank.after_interruption(), duration };
                None
            }
        }
    }

    fn timeout_failure(&self, limit: Duration, duration: Duration) -> Failure {
        if duration > limit + MAX_TIMER_DELAY.max(limit / 2) {
            return Failure::NotRun("the agent was paused, or lacks CPU time".to_owned());
        }
        self.runs.timeout_failure(limit)
    }

    /// Returns the first regular start after `started`. Checks that were delayed together thus do
    /// not stay together.
    fn start_after(&mut self, started: Instant, interval: Duration) -> Instant {
        let phase = *self.phase.get_or_insert_with(|| started + self.capacity.spread(interval));
        match started.checked_duration_since(phase) {
            Some(passed) => {
                let late = passed.as_nanos() % interval.as_nanos();
                started + interval - Duration::from_nanos(late as u64)
            }
            None => phase,
        }
    }
}

#[cfg(test)]
mod tests;
