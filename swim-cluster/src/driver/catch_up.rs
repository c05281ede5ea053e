//! Reads the packets that wait in the sockets after a wake-up, before any timer fires.
//!
//! A process that was paused (a suspended laptop, a stopped process, a starved container) finds all
//! its deadlines passed. The answers that would have met them are still in its sockets. If the
//! timers fired first, the node would suspect every member.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use swim_transport::Transport;
use tokio::time::{Instant, sleep, sleep_until};

use crate::driver::{Driver, Sources};

/// A sleep that ends this late means that the process was paused or starved.
const LATE_WAKEUP: Duration = Duration::from_millis(100);
/// Delays of at least this length are logged and shown as a standstill. Other members begin to
/// suspect a node that does not answer for a second.
const MIN_STANDSTILL: Duration = Duration::from_secs(1);
/// Maximum datagrams handled in a row before other inputs get their turn. Handling that many takes
/// a fraction of a millisecond, but much longer than a check of the other inputs.
pub(crate) const MAX_DATAGRAMS: usize = 64;
/// Maximum datagrams handled before late timers fire: as many as a socket buffer holds.
const MAX_DATAGRAMS_LATE: usize = 8_192;
/// Maximum further delay of late timers.
const MAX_DELAY: Duration = Duration::from_millis(200);
/// Number and length of the pauses in which the runtime finds out which sockets have data.
const PAUSES_LATE: u32 = 4;
const PAUSE: Duration = Duration::from_millis(2);
/// First and longest pause after an error of the transport itself.
const ERROR_PAUSES: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(1)];

/// Receives datagrams, with pauses while the transport fails.
pub(crate) struct DatagramReceiver<T> {
    transport: Arc<T>,
    pause: Duration,
    resume_at: Option<Instant>,
}

impl<T: Transport> DatagramReceiver<T> {
    pub(crate) fn new(transport: Arc<T>) -> Self {
        Self { transport, pause: ERROR_PAUSES[0], resume_at: None }
    }

    /// Waits for the next datagram. Cancel safe.
    pub(crate) async fn next(&mut self, datagram: &mut BytesMut) -> io::Result<SocketAddr> {
        if let Some(resume_at) = self.resume_at {
            sleep_until(resume_at).await;
        }
        let received = self.transport.recv_from(datagram).await;
        if received.is_ok() {
            self.pause = ERROR_PAUSES[0];
            self.resume_at = None;
        } else {
            self.resume_at = Some(Instant::now() + self.pause);
            self.pause = (self.pause * 2).min(ERROR_PAUSES[1]);
        }
        received
    }

    /// Returns the next datagram if it is there already.
    async fn try_next(&mut self, datagram: &mut BytesMut) -> Option<io::Result<SocketAddr>> {
        let mut next = pin!(self.next(datagram));
        poll_fn(|cx| match next.as_mut().poll(cx) {
            Poll::Ready(received) => Poll::Ready(Some(received)),
            Poll::Pending => Poll::Ready(None),
        })
        .await
    }
}

fn log_standstill(lasted: Duration, was_suspected: bool) {
    let meanwhile =
        if was_suspected { "; other members suspected it or marked it dead" } else { "" };
    tracing::warn!(
        "this agent stood still for {:.1} s (paused, starved or suspended){meanwhile}",
        lasted.as_secs_f64()
    );
}

impl Driver {
    /// Handles the waiting inputs, then the timers. `timeout` is when the node should have woken
    /// up.
    pub(crate) async fn wake_up<T: Transport>(
        &mut self,
        timeout: Instant,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) {
        let delay = Instant::now().saturating_duration_since(timeout);
        let is_late = delay > LATE_WAKEUP;
        if is_late {
            self.meter.late_wakeups.one();
            tracing::debug!(
                late_ms = delay.as_millis(),
                "woke up late, handling received packets before timers"
            );
        }
        if delay >= MIN_STANDSTILL {
            // Before any input is handled, because silence during a standstill is not isolation.
            self.view.record_standstill(delay);
        }
        let refutations = self.protocol.stats().own_refutations;
        self.handle_waiting_inputs(is_late, sources, datagram).await;
        if delay >= MIN_STANDSTILL {
            let was_suspected = self.protocol.stats().own_refutations > refutations;
            log_standstill(delay, was_suspected);
        }
        self.handle_timeouts();
    }

    /// Handles the inputs that have already arrived. After a late wake-up, the runtime first needs
    /// time to find them.
    async fn handle_waiting_inputs<T: Transport>(
        &mut self,
        is_late: bool,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) {
        let latest_end = Instant::now() + MAX_DELAY;
        let mut pauses_left = if is_late { PAUSES_LATE } else { 0 };
        let mut datagrams_left = if is_late { MAX_DATAGRAMS_LATE } else { MAX_DATAGRAMS };
        loop {
            let handled = self.handle_waiting_datagrams(datagrams_left, sources, datagram).await;
            datagrams_left -= handled;
            let mut was_idle = handled == 0;
            while let Ok(input) = sources.channels.inputs.try_recv() {
                self.handle_input(input);
                was_idle = false;
            }
            let is_done = pauses_left == 0 || datagrams_left == 0 || self.shutdown.is_over;
            if is_done || Instant::now() >= latest_end {
                return;
            }
            // More input may follow, so only rounds without input count.
            if was_idle {
                pauses_left -= 1;
            }
            sleep(PAUSE).await;
        }
    }

    /// Handles at most `most` datagrams that have already arrived. Returns their number.
    pub(crate) async fn handle_waiting_datagrams<T: Transport>(
        &mut self,
        most: usize,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) -> usize {
        for handled in 0..most {
            if self.shutdown.is_over {
                return handled;
            }
            let Some(received) = sources.receiver.try_next(datagram).await else { return handled };
            self.handle_received(received, datagram);
        }
        most
    }
}
