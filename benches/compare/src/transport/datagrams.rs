//! The round trip of a datagram.

use std::time::Duration;

use bytes::BytesMut;
use swim_transport::Transport;
use tokio::time::timeout;

use super::workload::{Outcome, Workload, repeat};

/// Size of a ping with two or three updates.
const LEN: usize = 128;
/// Time after which a datagram counts as lost, and is sent again.
const RESEND: Duration = Duration::from_millis(100);

/// Sends a datagram to the second transport, and one back.
pub(super) struct RoundTrip<T> {
    pair: [T; 2],
    /// Makes each round trip's datagram unique, so that a late copy does not pass for the next one.
    seq: u64,
    received: BytesMut,
}

impl<T: Transport> RoundTrip<T> {
    pub(super) fn new(pair: [T; 2]) -> Self {
        Self { pair, seq: 0, received: BytesMut::new() }
    }
}

impl<T: Transport> Workload for RoundTrip<T> {
    async fn run(&mut self, times: u64) -> Outcome<Duration> {
        let Self { pair: [one, other], seq, received } = self;
        let round_trip = async || {
            *seq += 1;
            let mut datagram = [0; LEN];
            datagram[LEN - 8..].copy_from_slice(&seq.to_be_bytes());
            deliver(one, other, &datagram, received).await?;
            deliver(other, one, &datagram, received).await
        };
        repeat(times, round_trip).await
    }
}

async fn deliver<T: Transport>(
    from: &T,
    to: &T,
    datagram: &[u8],
    received: &mut BytesMut,
) -> Outcome<()> {
    loop {
        from.send_to(to.local_addr(), datagram)?;
        while let Ok(source) = timeout(RESEND, to.recv_from(received)).await {
            source?;
            if received == datagram {
                return Ok(());
            }
        }
    }
}
