//! Opens streams to other nodes. Each stream is a task with a timeout.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use crate::driver::dyn_transport::DynTransport;
use crate::driver::ingress::address_validation::{STREAM_TIMEOUT, Validation};
use crate::driver::packet::Carrier;
use crate::driver::streams::exchange::{
    CONNECT_TIMEOUT, EXCHANGE_TIMEOUT, Exchange, Failure, Input,
};
use crate::driver::streams::frame;

/// Maximum streams that this node opens at a time. Packets beyond that are dropped, except for
/// [`Purpose::Transfer`]. Authors of transports read this number, the timeouts and
/// `MAX_VALIDATION_STREAMS` in the documentation of `swim-transport`.
const MAX_STREAMS: usize = 64;
/// Number of these streams that are reserved for probes, because failure detection depends on them.
const FOR_PROBES: usize = 16;
/// Number of further streams that gossip and transfers must leave free for requests, so that they
/// delay no join. Lost gossip is repeated by the next comparison of views, and transfers wait.
const FOR_REQUESTS: usize = 16;
/// Maximum further streams that validate addresses. They are separate, so that false addresses
/// delay nothing else.
const MAX_VALIDATION_STREAMS: usize = 8;
/// Maximum packets that wait for a stream, and about the most bytes that they take.
const MAX_WAITING: usize = 256;
const MAX_WAITING_BYTES: usize = 4 * 1024 * 1024;
/// Time after which a waiting packet is dropped.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Timeout for the first byte of the answer to a probe or gossip. A later answer is useless. The
/// kernel of a frozen host accepts all data, so only an answer shows that the member runs.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum packets read in answer to one packet.
const MAX_ANSWERS: usize = 4;

/// Purpose of a stream that this node opens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Probes a member.
    Probe,
    /// Requests something. The stream has failed if no answer comes.
    Request,
    /// Sends messages that never go by datagram, or are too long for one. They wait for a stream,
    /// because nothing repeats the answer to a query.
    Transfer,
    /// Sends messages that would go by datagram if datagrams reached the member.
    Gossip,
    /// Pings an unvalidated address. Only the ack is accepted.
    Validate,
}

/// Limits of a stream with one purpose.
struct PurposeLimits {
    /// Number of streams that must stay free for more urgent purposes.
    reserved: usize,
    /// Timeout for the first byte of an answer.
    first_byte: Duration,
    /// Timeout of the whole exchange.
    exchange: Duration,
}

impl Purpose {
    fn limits(self) -> PurposeLimits {
        let (reserved, first_byte, exchange) = match self {
            Self::Probe => (0, FIRST_BYTE_TIMEOUT, EXCHANGE_TIMEOUT),
            Self::Request => (FOR_PROBES, EXCHANGE_TIMEOUT, EXCHANGE_TIMEOUT),
            Self::Transfer => (FOR_PROBES + FOR_REQUESTS, EXCHANGE_TIMEOUT, EXCHANGE_TIMEOUT),
            Self::Gossip => (FOR_PROBES + FOR_REQUESTS, FIRST_BYTE_TIMEOUT, EXCHANGE_TIMEOUT),
            // These streams have slots of their own.
            Self::Validate => (0, STREAM_TIMEOUT, STREAM_TIMEOUT),
        };
        PurposeLimits { reserved, first_byte, exchange }
    }
}

impl Exchange {
    /// Sends `packet` to `to` and passes the answers to the driver. Returns the number of answers.
    async fn send_and_receive(
        &self,
        transport: Arc<dyn DynTransport>,
        to: SocketAddr,
        packet: BytesMut,
        purpose: Purpose,
    ) -> Result<usize, Failure> {
        let connected = timeout(CONNECT_TIMEOUT, transport.connect(to)).await;
        // The address must be free as soon as the driver ends.
        drop(transport);
        let connected = connected.map_err(|_| Failure::ConnectTimeout)?;
        let mut stream = connected.map_err(Failure::Connect)?;
        self.meter.streams_opened.one();
        let answer_carrier = self.write(Carrier::Stream, &mut stream, packet).await?;
        let (large, max_answers) = match purpose {
            Purpose::Validate => (&self.large_requests, 1),
            _ => (&self.large_answers, MAX_ANSWERS),
        };
        for answers in 0..max_answers {
            let packet = frame::read(&mut stream, large, purpose.limits().first_byte).await?;
            let Some(packet) = packet else { return Ok(answers) };
            let mut messages = self.decode(answer_carrier, packet, to)?;
            if purpose == Purpose::Validate {
                messages.retain(|message| Validation::parse_ack(message.into()).is_some());
            }
            // An error means that the driver has ended, which ends this task too.
            let _ = self.inputs.send(Input::StreamPacket { from: to, messages, reply: None }).await;
        }
        Ok(max_answers)
    }
}

/// A packet that waits for a stream.
struct WaitingPacket {
    to: SocketAddr,
    packet: BytesMut,
    until: Instant,
}

/// Streams that this node opens.
pub(crate) struct OutboundStreams {
    transport: Arc<dyn DynTransport>,
    exchange: Arc<Exchange>,
    slots: Arc<Semaphore>,
    validation_slots: Arc<Semaphore>,
    tasks: JoinSet<()>,
    /// Packets that wait for a stream, the oldest first.
    waiting: VecDeque<WaitingPacket>,
    /// Bytes of these packets.
    waiting_bytes: usize,
}

impl OutboundStreams {
    pub(crate) fn new(transport: Arc<dyn DynTransport>, exchange: Arc<Exchange>) -> Self {
        Self {
            transport,
            exchange,
            slots: Arc::new(Semaphore::new(MAX_STREAMS)),
            validation_slots: Arc::new(Semaphore::new(MAX_VALIDATION_STREAMS)),
            tasks: JoinSet::new(),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
        }
    }

    /// Sends `packet` to `to` on a new stream. If too many are open, a transfer waits for a free
    /// one, behind earlier transfers. Other packets are dropped, and the result is false.
    pub(crate) fn send(&mut self, to: SocketAddr, packet: BytesMut, purpose: Purpose) -> bool {
        let must_wait = purpose == Purpose::Transfer && !self.waiting.is_empty();
        if !must_wait && let Some(slot) = self.take_slot(purpose) {
            self.open(slot, to, packet, purpose);
            return true;
        }
        let has_room = self.waiting.len() < MAX_WAITING && self.waiting_bytes < MAX_WAITING_BYTES;
        if purpose == Purpose::Transfer && has_room {
            self.waiting_bytes += packet.len();
            self.waiting.push_back(WaitingPacket { to, packet, until: Instant::now() + MAX_WAIT });
            return true;
        }
        self.exchange.meter.streams_withheld.one();
        false
    }

    /// Sends the packets for which a stream has become free, and drops those that have waited too
    /// long.
    pub(crate) fn send_waiting(&mut self) {
        while let Some(oldest) = self.waiting.front() {
            let is_late = oldest.until <= Instant::now();
            let slot = if is_late { None } else { self.take_slot(Purpose::Transfer) };
            if !is_late && slot.is_none() {
                return;
            }
            let Some(WaitingPacket { to, packet, .. }) = self.waiting.pop_front() else { return };
            self.waiting_bytes -= packet.len();
            match slot {
                Some(slot) => self.open(slot, to, packet, Purpose::Transfer),
                None => self.exchange.meter.streams_withheld.one(),
            }
        }
    }

    /// Opens a stream that occupies `slot` until it ends.
    fn open(
        &mut self,
        slot: OwnedSemaphorePermit,
        to: SocketAddr,
        packet: BytesMut,
        purpose: Purpose,
    ) {
        while self.tasks.try_join_next().is_some() {}
        let exchange_timeout = purpose.limits().exchange;
        let (transport, exchange) = (Arc::clone(&self.transport), Arc::clone(&self.exchange));
        let task = async move {
            let answers = exchange.send_and_receive(transport, to, packet, purpose);
            let failure = match timeout(exchange_timeout, answers).await {
                Ok(Ok(0)) if purpose == Purpose::Request => Failure::Unanswered,
                Ok(Ok(_)) => {
                    drop(slot);
                    let _ = exchange.inputs.send(Input::StreamDone { to }).await;
                    return;
                }
                Ok(Err(failure)) => failure,
                Err(_) => Failure::Timeout(exchange_timeout),
            };
            exchange.meter.streams_failed.one();
            tracing::debug!(%to, %failure, "a stream failed");
            drop(slot);
            let kind = failure.kind();
            let failed = Input::StreamFailed { to, why: failure.no_answer(), kind };
            let _ = exchange.inputs.send(failed).await;
        };
        self.tasks.spawn(task.in_current_span());
    }

    /// Takes a slot for a stream if more are free than this purpose must leave.
    fn take_slot(&self, purpose: Purpose) -> Option<OwnedSemaphorePermit> {
        let slots = match purpose {
            Purpose::Validate => &self.validation_slots,
            _ => &self.slots,
        };
        // Only this method takes slots, so the number cannot fall meanwhile.
        if slots.available_permits() <= purpose.limits().reserved {
            return None;
        }
        Arc::clone(slots).try_acquire_owned().ok()
    }

    /// Closes all streams.
    pub(crate) async fn close(mut self) {
        self.tasks.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use swim_transport::{MemoryTransport, Network};
    use swim_wire::ProtobufCodec;
    use tokio::sync::mpsc;

    use super::*;
    use crate::access::Allowed;
    use crate::diagnostics::counters::Meter;
    use crate::driver::packet::Wire;

    const PEER: ([u8; 4], u16) = ([10, 0, 0, 2], 7946);

    /// Returns streams to a peer that does not answer, and the peer.
    fn streams() -> (OutboundStreams, MemoryTransport) {
        let network = Network::new();
        let transport = Arc::new(network.bind(([10, 0, 0, 1], 7946).into()).unwrap());
        let (codec, meter) = (ProtobufCodec::new("swim").unwrap(), Arc::new(Meter::default()));
        let wire =
            Arc::new(Wire::new(Box::new(codec), None, Allowed::default(), Arc::clone(&meter)));
        let exchange = Arc::new(Exchange::new(wire, meter, mpsc::channel(1).0));
        (OutboundStreams::new(transport, exchange), network.bind(PEER.into()).unwrap())
    }

    fn transfer(streams: &mut OutboundStreams) {
        assert!(streams.send(PEER.into(), BytesMut::from("long"), Purpose::Transfer));
    }

    #[tokio::test(start_paused = true)]
    async fn new_transfers_wait_behind_earlier_ones() {
        let (mut streams, _peer) = streams();
        let held = Arc::clone(&streams.slots).acquire_many_owned(32).await.unwrap();
        transfer(&mut streams);
        drop(held);
        transfer(&mut streams);
        assert_eq!(streams.waiting.len(), 2);
        streams.send_waiting();
        assert_eq!((streams.waiting.len(), streams.waiting_bytes), (0, 0));
        assert_eq!(streams.exchange.meter.read().streams_withheld, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn late_transfers_are_dropped_and_counted() {
        let (mut streams, _peer) = streams();
        let _held = Arc::clone(&streams.slots).acquire_many_owned(32).await.unwrap();
        transfer(&mut streams);
        tokio::time::advance(MAX_WAIT / 2).await;
        transfer(&mut streams);
        tokio::time::advance(MAX_WAIT / 2).await;
        streams.send_waiting();
        assert_eq!((streams.waiting.len(), streams.waiting_bytes), (1, 4));
        assert_eq!(streams.exchange.meter.read().streams_withheld, 1);
    }
}
