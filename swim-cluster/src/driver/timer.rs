//! The one timer of the driver.
//!
//! A timer of the kernel would wake the thread less often. But it saves only 5 % of the CPU time of
//! an idle agent and 3 % in a mass start, and tests on virtual time cannot use it.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::{Instant, Sleep, sleep_until};

pub(super) struct Timer(Pin<Box<Sleep>>);

impl Timer {
    pub(super) fn new() -> Self {
        Self(Box::pin(sleep_until(Instant::now())))
    }

    /// Returns whether the deadline has come, and otherwise arranges a wake-up for it.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        if self.0.deadline() != deadline {
            // After a `reset` to a later time, the runtime would still wake up at the former one,
            // such as the timeout of each answered ping.
            self.0.set(sleep_until(deadline));
        }
        self.0.as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Waker;
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    const SHORT: Duration = Duration::from_millis(5);
    const LONG: Duration = Duration::from_secs(3600);

    async fn wait(timer: &mut Timer, deadline: Instant) {
        tokio::select! {
            // The limit comes first, or its wake-up would hide a lost one.
            biased;
            () = sleep(Duration::from_secs(60)) => panic!("the timer has not fired"),
            () = poll_fn(|cx| timer.poll(cx, deadline)) => assert!(Instant::now() >= deadline),
        }
    }

    fn set(timer: &mut Timer, deadline: Instant) -> Poll<()> {
        timer.poll(&mut Context::from_waker(Waker::noop()), deadline)
    }

    #[tokio::test(start_paused = true)]
    async fn earlier_and_passed_deadlines_fire() {
        let mut timer = Timer::new();
        assert!(set(&mut timer, Instant::now() + LONG).is_pending());
        let deadline = Instant::now() + SHORT;
        wait(&mut timer, deadline).await;
        wait(&mut timer, deadline).await;
        wait(&mut timer, deadline - SHORT).await;
    }

    #[tokio::test(start_paused = true)]
    async fn replaced_deadline_does_not_fire() {
        let mut timer = Timer::new();
        let _ = set(&mut timer, Instant::now() + SHORT);
        sleep(2 * SHORT).await;
        assert!(set(&mut timer, Instant::now() + LONG).is_pending());
        wait(&mut timer, Instant::now() + SHORT).await;
    }
}
