//! Waits for the next input or timer. After a pause of the process, it reads the sockets first.

use std::time::Duration;

use bytes::BytesMut;
use swim_transport::Transport;
use tokio::time::{Instant, sleep};

use super::sources::{Channels, Sources, Wake};
use super::timer::Timer;
use super::{Driver, MAX_INPUTS};
use crate::util::panics::catch_future;

/// Sleep time when no timer is set.
const IDLE_SLEEP: Duration = Duration::from_secs(3600);
/// Maximum datagrams handled in a row before other inputs get their turn. Handling that many takes
/// a fraction of a millisecond, but much longer than a check of the other inputs.
const MAX_DATAGRAMS: usize = 64;
/// A sleep that ends this late means that the process was paused or starved.
const LATE_WAKEUP: Duration = Duration::from_millis(100);
/// Maximum datagrams handled before late timers fire: as many as a socket buffer holds.
const MAX_DATAGRAMS_LATE: usize = 8_192;
/// Maximum further delay of late timers.
const MAX_DELAY: Duration = Duration::from_millis(200);
/// Number and length of the pauses in which the runtime finds out which sockets have data.
const PAUSES_LATE: u32 = 4;
const PAUSE: Duration = Duration::from_millis(2);

impl Driver {
    pub(super) async fn run<T: Transport>(
        mut self: Box<Self>,
        mut sources: Sources<T>,
    ) -> (Box<Self>, Channels) {
        if catch_future(self.handle_inputs(&mut sources)).await.is_none() {
            self.stop_after_panic();
        }
        (self, sources.channels)
    }

    async fn handle_inputs<T: Transport>(&mut self, sources: &mut Sources<T>) {
        self.pass_on_outputs();
        let mut datagram = BytesMut::new();
        let mut timer = Timer::new();
        while !self.is_over() && self.next_run.is_none() {
            let timeout = self
                .core
                .next_timeout()
                .map_or_else(|| Instant::now() + IDLE_SLEEP, Instant::from_std);
            let wake = sources.next(&mut datagram, &mut timer, timeout).await;
            let is_datagram = matches!(wake, Wake::Datagram(_));
            if matches!(wake, Wake::Timeout) {
                self.catch_up(timeout, sources, &mut datagram).await;
            }
            self.handle(wake, &mut datagram);
            if is_datagram {
                self.handle_waiting_datagrams(MAX_DATAGRAMS, sources, &mut datagram).await;
            }
        }
    }

    /// Handles the inputs that have arrived, before the timers that were due at `timeout` fire.
    ///
    /// A process that was paused (a suspended laptop, a stopped process, a starved container) finds
    /// all its deadlines passed. The answers that would have met them are still in its sockets, and
    /// the runtime needs time to find them.
    async fn catch_up<T: Transport>(
        &mut self,
        timeout: Instant,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) {
        let woken = Instant::now();
        let (mut pauses_left, mut datagrams_left) = (0, MAX_DATAGRAMS);
        if woken > timeout + LATE_WAKEUP {
            self.meter.late_wakeups.one();
            let late_ms = (woken - timeout).as_millis();
            tracing::debug!(late_ms, "woke up late, handling received packets before timers");
            (pauses_left, datagrams_left) = (PAUSES_LATE, MAX_DATAGRAMS_LATE);
        }
        loop {
            let handled = self.handle_waiting_datagrams(datagrams_left, sources, datagram).await;
            datagrams_left -= handled;
            let mut was_idle = handled == 0;
            for _ in 0..MAX_INPUTS {
                let Ok(input) = sources.channels.inputs.try_recv() else { break };
                self.handle(Wake::Input(input), datagram);
                was_idle = false;
            }
            let is_done = pauses_left == 0 || datagrams_left == 0 || self.is_over();
            if is_done || Instant::now() >= woken + MAX_DELAY {
                return;
            }
            // More input may follow, so only rounds without input count.
            pauses_left -= u32::from(was_idle);
            sleep(PAUSE).await;
        }
    }

    /// Handles at most `most` datagrams that have already arrived. Returns their number.
    async fn handle_waiting_datagrams<T: Transport>(
        &mut self,
        most: usize,
        sources: &mut Sources<T>,
        datagram: &mut BytesMut,
    ) -> usize {
        for handled in 0..most {
            if self.is_over() {
                return handled;
            }
            let Some(received) = sources.receiver.try_next(datagram).await else { return handled };
            self.handle(Wake::Datagram(received), datagram);
        }
        most
    }
}
