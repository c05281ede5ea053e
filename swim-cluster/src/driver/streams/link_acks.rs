//! Decides when an inbound link acknowledges its packets.
//!
//! An acknowledgement costs both ends about as much as a small request. So a busy link combines
//! those of a millisecond. A packet after a pause is acknowledged at once, and on a slow path each
//! packet comes after a pause.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, sleep_until};

/// Time after an acknowledgement in which the next one waits for further packets.
const PAUSE: Duration = Duration::from_millis(1);
/// Bytes from which nothing waits: a quarter of a sender's largest window.
const MAX_BYTES: usize = 128 << 10;
/// Age from which an acknowledgement goes before further packets. A slow receiver may always find
/// some, and its sender would take the silence for a broken link.
const MAX_DELAY: Duration = Duration::from_millis(5);

/// The packets that the core has accepted, and that are not yet acknowledged.
pub(super) struct PendingAcks {
    packets: usize,
    bytes: usize,
    /// A sender that stops within a frame may have a full window, and then needs the answer.
    is_within_frame: bool,
    pause_end: Instant,
    /// When the first of them was accepted.
    oldest: Instant,
}

impl PendingAcks {
    /// Begins with the packet that has opened the link.
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self { packets: 1, bytes: 0, is_within_frame: false, pause_end: now, oldest: now }
    }

    pub(super) fn add(&mut self, packets: usize, bytes: usize, is_within_frame: bool) {
        if self.packets == 0 {
            self.oldest = Instant::now();
        }
        self.packets += packets;
        self.bytes += bytes;
        self.is_within_frame = is_within_frame;
    }

    /// Returns true if they must be sent before packets that have already arrived are read.
    pub(super) fn is_urgent(&self) -> bool {
        self.bytes >= MAX_BYTES || self.packets > 0 && self.oldest.elapsed() >= MAX_DELAY
    }

    /// Waits until they must be sent, if no further packet arrives.
    pub(super) async fn due(&self) {
        if self.packets == 0 {
            std::future::pending::<()>().await;
        } else if !self.is_within_frame && !self.is_urgent() && Instant::now() < self.pause_end {
            sleep_until(self.pause_end).await;
        }
    }

    pub(super) async fn send(&mut self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        while self.packets > 0 {
            let ack = u8::try_from(self.packets).unwrap_or(u8::MAX);
            stream.write_u8(ack).await?;
            self.packets -= usize::from(ack);
        }
        self.bytes = 0;
        self.pause_end = Instant::now() + PAUSE;
        stream.flush().await
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    /// Returns the time until the acknowledgements are due, and their bytes.
    async fn next(acks: &mut PendingAcks) -> (Duration, Vec<u8>) {
        let (start, mut bytes) = (Instant::now(), Vec::new());
        acks.due().await;
        acks.send(&mut bytes).await.unwrap();
        (start.elapsed(), bytes)
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_link_combines_acks() {
        let mut acks = PendingAcks::new();
        assert_eq!(next(&mut acks).await, (Duration::ZERO, vec![1]));
        (0..300).for_each(|_| acks.add(1, 100, false));
        assert_eq!(next(&mut acks).await, (PAUSE, vec![255, 45]));
        sleep(PAUSE).await;
        acks.add(2, 100, false);
        assert_eq!(next(&mut acks).await, (Duration::ZERO, vec![2]));
        assert!(timeout(Duration::from_secs(60), acks.due()).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn steady_packets_do_not_delay_the_oldest_ack() {
        let mut acks = PendingAcks::new();
        next(&mut acks).await;
        sleep(MAX_DELAY).await;
        for _ in 0..5 {
            acks.add(1, 100, false);
            assert!(!acks.is_urgent());
            sleep(MAX_DELAY / 5).await;
        }
        assert!(acks.is_urgent());
        assert_eq!(next(&mut acks).await, (Duration::ZERO, vec![5]));
        assert!(!acks.is_urgent());
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_frame_or_many_bytes_end_the_pause() {
        let mut acks = PendingAcks::new();
        next(&mut acks).await;
        for (bytes, is_within_frame) in [(1, true), (MAX_BYTES, false)] {
            acks.add(4, bytes, is_within_frame);
            assert_eq!(acks.is_urgent(), !is_within_frame);
            assert_eq!(next(&mut acks).await, (Duration::ZERO, vec![4]));
        }
        assert!(!acks.is_urgent());
    }
}
