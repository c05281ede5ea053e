//! The one timer of the driver.
//!
//! Tokio's timer wakes the thread twice for most deadlines: first at the start of their 64 ms slot
//! in its wheel. Setting an earlier deadline also costs a further round of the reactor. A timer of
//! the kernel does neither, but it ignores paused time. So a node uses one only in the program
//! `swim`, or on its own thread.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::{Instant, Sleep, sleep_until};

pub(super) enum Timer {
    Runtime(Pin<Box<Sleep>>),
    #[cfg(target_os = "linux")]
    Kernel(kernel::KernelTimer),
}

impl Timer {
    /// Takes the timer of the kernel if the time is known to be real, and a sandbox allows it.
    pub(super) fn new(has_real_time: bool) -> Self {
        #[cfg(target_os = "linux")]
        if has_real_time && let Ok(timer) = kernel::KernelTimer::new() {
            return Self::Kernel(timer);
        }
        let _ = has_real_time;
        Self::Runtime(Box::pin(sleep_until(Instant::now())))
    }

    /// Returns whether the deadline has come, and otherwise arranges a wake-up for it.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        match self {
            Self::Runtime(sleep) => {
                if sleep.deadline() != deadline {
                    // After a `reset` to a later time, the runtime would still wake up at the
                    // former one, such as the timeout of each answered ping.
                    sleep.set(sleep_until(deadline));
                }
                sleep.as_mut().poll(cx)
            }
            #[cfg(target_os = "linux")]
            Self::Kernel(timer) => timer.poll(cx, deadline.into_std()),
        }
    }
}

#[cfg(target_os = "linux")]
mod kernel {
    use std::io;
    use std::os::fd::OwnedFd;
    use std::task::{Context, Poll, ready};
    use std::time::{Duration, Instant};

    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    /// Lets close deadlines share one wake-up. Tokio's timer also fires about this late.
    const SLACK: Duration = Duration::from_millis(1);
    /// A deadline that has passed goes through the reactor too, which then finds the datagrams.
    const MIN_DELAY: Duration = Duration::from_nanos(1);

    pub(in crate::driver) struct KernelTimer {
        fd: AsyncFd<OwnedFd>,
        /// The deadline at which `fd` becomes readable.
        armed: Option<Instant>,
    }

    impl KernelTimer {
        #[allow(
            deprecated,
            reason = "the successor is `unsafe`, and `OwnedFd` meets its condition"
        )]
        pub(super) fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
            let fd = timerfd_create(TimerfdClockId::Monotonic, flags)?;
            let timer = Self { fd: AsyncFd::with_interest(fd, Interest::READABLE)?, armed: None };
            timer.arm(Duration::ZERO)?;
            Ok(timer)
        }

        /// A delay of zero stops the timer.
        fn arm(&self, delay: Duration) -> io::Result<()> {
            let it_value = delay.try_into().map_err(io::Error::other)?;
            let time = Itimerspec { it_value, it_interval: Timespec::default() };
            timerfd_settime(&self.fd, TimerfdTimerFlags::empty(), &time)?;
            Ok(())
        }

        pub(super) fn poll(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
            loop {
                if self.armed != Some(deadline) {
                    let delay = (deadline + SLACK).saturating_duration_since(Instant::now());
                    self.arm(delay.max(MIN_DELAY)).expect("the same call has worked in `new`");
                    self.armed = Some(deadline);
                }
                // An error means that the runtime ends, and the driver with it.
                let Ok(mut readiness) = ready!(self.fd.poll_read_ready(cx)) else {
                    return Poll::Pending;
                };
                readiness.clear_ready();
                self.armed = None;
                // The readiness may be that of a former deadline.
                if Instant::now() >= deadline {
                    return Poll::Ready(());
                }
            }
        }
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

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn only_real_time_gets_the_kernel_timer() {
        assert!(matches!([true, false].map(Timer::new), [Timer::Kernel(_), Timer::Runtime(_)]));
    }

    #[tokio::test]
    async fn earlier_and_passed_deadlines_fire() {
        for mut timer in [true, false].map(Timer::new) {
            assert!(set(&mut timer, Instant::now() + LONG).is_pending());
            let deadline = Instant::now() + SHORT;
            wait(&mut timer, deadline).await;
            wait(&mut timer, deadline).await;
            wait(&mut timer, deadline - SHORT).await;
        }
    }

    #[tokio::test]
    async fn replaced_deadline_does_not_fire() {
        for mut timer in [true, false].map(Timer::new) {
            let _ = set(&mut timer, Instant::now() + SHORT);
            sleep(2 * SHORT).await;
            assert!(set(&mut timer, Instant::now() + LONG).is_pending());
            wait(&mut timer, Instant::now() + SHORT).await;
        }
    }
}
