//! Limits the unacknowledged bytes of a link to what its path carries in a fraction of a second.
//!
//! The buffers of a socket hold megabytes. On a slow path, a small frame would wait there for
//! minutes.

use std::time::Duration;

const INITIAL: usize = 8 << 10;
/// A quarter of a second at 64 kbit/s. Probes share the path, and fail behind a longer queue.
const MIN: usize = 2 << 10;
/// Half of what a QUIC connection may have in flight, so that its other streams pass.
const MAX: usize = 512 << 10;
/// Time that packets may spend in queues, beyond one further round trip.
const QUEUE_DELAY: Duration = Duration::from_millis(300);
/// About the number of acknowledgements in which the shortest delay follows a longer path.
const DRIFT_ACKS: u32 = 64;
const PACKETS_PER_WINDOW: usize = 8;
const MIN_PACKET: usize = 1 << 10;
const MAX_PACKET: usize = 32 << 10;

#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    in_flight: usize,
    /// The most bytes that were in flight. A window that is not used does not grow.
    peak: usize,
    shortest_delay: Duration,
    /// Bytes in flight that were sent with a window above the minimum.
    surplus: usize,
}

impl Default for Window {
    fn default() -> Self {
        Self { size: INITIAL, in_flight: 0, peak: 0, shortest_delay: Duration::MAX, surplus: 0 }
    }
}

impl Window {
    /// Returns the bytes that the next packet may have, or `None` if the window is full.
    pub(super) fn room(&self) -> Option<usize> {
        (self.in_flight < self.size)
            .then(|| (self.size / PACKETS_PER_WINDOW).clamp(MIN_PACKET, MAX_PACKET))
    }

    pub(super) fn record_sent(&mut self, len: usize) {
        self.in_flight += len;
        self.peak = self.peak.max(self.in_flight);
        if self.size > MIN {
            self.surplus = self.in_flight;
        }
    }

    /// Handles an acknowledged packet. A slow one shrinks the window by half its bytes, which
    /// halves it in a round trip. Any other adds its bytes, if more than half of the window was
    /// ever used.
    pub(super) fn record_ack(&mut self, len: usize, delay: Duration) {
        self.shortest_delay = self.shortest_delay.min(delay);
        let is_slow = delay > 2 * self.shortest_delay + QUEUE_DELAY;
        if is_slow {
            if self.surplus == 0 {
                // Only packets of the smallest window are in flight, and even these are slow. So
                // the path has probably become longer, and the shortest delay drifts up.
                self.shortest_delay += (delay - self.shortest_delay) / DRIFT_ACKS;
            }
            self.size = self.size.saturating_sub(len / 2).max(MIN);
        } else if self.size < 2 * self.peak {
            self.size = MAX.min(self.size + len);
        }
        self.in_flight -= len;
        self.surplus = self.surplus.saturating_sub(len);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    #[test]
    fn window_recovers_on_a_longer_path() {
        let mut window = Window::default();
        window.record_ack(0, Duration::from_millis(20));
        for _ in 0..20 {
            let packets = window.size / MIN_PACKET;
            window.record_sent(packets * MIN_PACKET);
            (0..packets).for_each(|_| window.record_ack(MIN_PACKET, Duration::from_millis(400)));
        }
        assert_eq!(window.size, MAX);
    }

    #[test]
    fn queue_of_a_slow_path_becomes_short() {
        let time_of = |bytes: usize| Duration::from_secs_f64(bytes as f64 * 8.0 / 64_000.0);
        let (mut window, mut queue) = (Window::default(), VecDeque::new());
        window.record_ack(0, time_of(100));
        for _ in 0..50 {
            while let Some(len) = window.room() {
                window.record_sent(len);
                queue.push_back((len, time_of(window.in_flight)));
            }
            let (len, delay) = queue.pop_front().unwrap();
            window.record_ack(len, delay);
        }
        assert!(queue.iter().all(|(_, delay)| *delay < Duration::from_millis(700)), "{queue:?}");
    }
}
