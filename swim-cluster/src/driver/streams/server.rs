//! Serves streams that other nodes open. Each stream is a task with a timeout.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::{self, JoinError, JoinSet};
use tokio::time::{Instant, sleep, timeout};
use tracing::Instrument as _;

use crate::driver::dyn_transport::{BoxStream, DynTransport};
use crate::driver::encryption::is_own_packet;
use crate::driver::packet::{Carrier, PacketError};
use crate::driver::streams::exchange::{EXCHANGE_TIMEOUT, Exchange, Failure, Input};
use crate::driver::streams::fair_queue::StreamQueue;
use crate::driver::streams::frame;

/// Timeout for the first byte of an inbound stream. The first byte of an honest peer usually
/// arrives before the stream is accepted. After a loss, it is retransmitted within this time.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the whole request on an inbound stream.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which waiting streams are checked when nothing else happens.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// First and longest wait after an error of the transport itself.
const ERROR_PAUSES: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(1)];

impl Exchange {
    /// Serves one inbound stream: reads a packet, and writes the driver's answer.
    async fn serve(&self, mut stream: BoxStream, from: SocketAddr) -> Result<(), Failure> {
        let read = frame::read(&mut stream, &self.large_requests, FIRST_BYTE_TIMEOUT);
        let request = timeout(REQUEST_TIMEOUT, read).await;
        let request = request.map_err(|_| Failure::Timeout(REQUEST_TIMEOUT))??;
        let Some(request) = request else { return Ok(()) };
        let carrier = Carrier::answer_to(&request);
        let decoded = self.decode(Carrier::Stream, request, from);
        if let Err(Failure::Rejected(PacketError::Decrypt(error))) = &decoded
            && is_own_packet(error)
        {
            // The driver must know before the stream ends, because that looks like a rejection.
            let _ = self.inputs.send(Input::OwnPacket).await;
        }
        let messages = decoded?;
        let (reply, answer) = oneshot::channel();
        // An error means that the driver has ended, which drops `reply` too.
        let _ = self.inputs.send(Input::StreamPacket { from, messages, reply: Some(reply) }).await;
        // The driver drops the sender if it has no answer.
        if let Ok(packet) = answer.await {
            self.write(carrier, &mut stream, packet).await?;
        }
        Ok(())
    }

    /// Serves a stream with a timeout, and counts and logs a failure.
    async fn serve_with_timeout(self: Arc<Self>, stream: BoxStream, from: SocketAddr) {
        let served = timeout(EXCHANGE_TIMEOUT, self.serve(stream, from)).await;
        if let Err(failure) = served.unwrap_or(Err(Failure::Timeout(EXCHANGE_TIMEOUT))) {
            self.meter.streams_failed.one();
            if let Failure::Rejected(error) = &failure
                && error.is_refusal()
            {
                self.log_refused(from, || error.to_string());
            }
            tracing::debug!(%from, %failure, "an inbound stream failed");
        }
    }
}

/// Returns the ID of a task that has ended or panicked.
fn task_id(ended: Result<(task::Id, ()), JoinError>) -> task::Id {
    ended.map_or_else(|error| error.id(), |(id, ())| id)
}

/// Accepts streams until it is aborted. Each stream gets a task of its own once a slot is free.
pub(crate) async fn accept(
    transport: Arc<dyn DynTransport>,
    exchange: Arc<Exchange>,
    mut queue: StreamQueue<BoxStream>,
) {
    let mut tasks = JoinSet::new();
    let [first, longest] = ERROR_PAUSES;
    let mut pause = first;
    loop {
        tokio::select! {
            accepted = transport.accept(), if queue.has_room(Instant::now()) => match accepted {
                Ok((stream, from)) => {
                    pause = first;
                    exchange.meter.streams_accepted.one();
                    if exchange.wire.check_source(&from) {
                        queue.add(stream, from, Instant::now());
                    } else {
                        let why = || format!("its address is {}", exchange.wire.outside());
                        exchange.log_refused(from, why);
                    }
                }
                Err(error) => {
                    exchange.meter.transport_errors.one();
                    tracing::warn!(%error, "cannot accept streams, trying again");
                    sleep(pause).await;
                    pause = (pause * 2).min(longest);
                }
            },
            Some(ended) = tasks.join_next_with_id() => queue.finish(task_id(ended)),
            // A served stream may have reached its minimum time, or a waiting one its timeout.
            () = sleep(CHECK_INTERVAL), if queue.has_waiting() => {}
        }
        // Finished tasks take no slots.
        while let Some(ended) = tasks.try_join_next_with_id() {
            queue.finish(task_id(ended));
        }
        let now = Instant::now();
        while let Some((stream, from)) = queue.next(now) {
            let served = Arc::clone(&exchange).serve_with_timeout(stream, from);
            queue.serve(tasks.spawn(served.in_current_span()), from, now);
        }
        queue.trim();
        exchange.meter.streams_dropped.add(queue.take_closed());
    }
}
