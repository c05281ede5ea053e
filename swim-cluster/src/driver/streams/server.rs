//! Serves streams that other nodes open. Each stream is a task with a timeout.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use swim_node::StreamQueue;
use swim_transport::internal::boxed;
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::Instrument as _;

use crate::driver::dyn_transport::{BoxStream, DynTransport};
use crate::driver::input::{Input, LinkInput};
use crate::driver::now;
use crate::driver::streams::exchange::{Exchange, Failure};
use crate::driver::streams::frame;
use crate::driver::streams::minimum_rate::MinimumRate;

/// Timeout for the first byte of an inbound stream. The first byte of an honest peer usually
/// arrives before the stream is accepted. After a loss, it is retransmitted within this time.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the whole request on an inbound stream.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Further time for each byte from a host of members, which must so sustain 32 kbit/s.
const MEMBER_TIME_PER_BYTE: Duration = Duration::from_micros(250);
/// Timeout of a whole exchange: all members of a large cluster over a slow link.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval at which waiting streams are checked when nothing else happens.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// First and longest wait after an error of the transport itself.
const ERROR_PAUSES: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(1)];

/// The task that serves a stream. Dropping this closes the stream.
pub(crate) struct Serving {
    task: AbortHandle,
    /// Set for a watch. Its task ends by itself when this is dropped.
    eviction: Option<oneshot::Sender<()>>,
}

impl Drop for Serving {
    fn drop(&mut self) {
        if self.eviction.is_none() {
            self.task.abort();
        }
    }
}

/// The stream of a member that watches this node, and how long it may stay open.
type Watch = (BoxStream, Duration);

/// Serves one inbound stream: reads a packet, and writes the driver's answer.
async fn serve(
    exchange: &Exchange,
    mut stream: BoxStream,
    from: SocketAddr,
    is_member: bool,
) -> Result<Option<Watch>, Failure> {
    let time_per_byte = if is_member { MEMBER_TIME_PER_BYTE } else { Duration::ZERO };
    let read = async {
        let mut reader = MinimumRate::new(&mut stream, REQUEST_TIMEOUT, time_per_byte);
        frame::read(&mut reader, &exchange.large_requests, FIRST_BYTE_TIMEOUT).await
    };
    // An unknown peer must not wait longer for the permit of a large packet either.
    let longest = if is_member { EXCHANGE_TIMEOUT } else { REQUEST_TIMEOUT };
    let request = timeout(longest, read).await.map_err(|_| Failure::Timeout(longest))??;
    let Some(request) = request else { return Ok(None) };
    let input = |packet, reply| Input::Request { from, packet, reply };
    let Some(Some(answer)) = exchange.pass_on(request, input).await else { return Ok(None) };
    if let Some(id) = answer.link {
        // An error means that the driver has ended.
        let _ = exchange.inputs.send(Input::Link(id, LinkInput::Accepted(stream))).await;
        return Ok(None);
    }
    exchange.write(&mut stream, answer.packet, answer.watch.is_some()).await?;
    Ok(answer.watch.map(|lifetime| (stream, lifetime)))
}

/// Serves a stream with a timeout, and counts and logs a failure.
async fn serve_with_timeout(
    exchange: Arc<Exchange>,
    stream: BoxStream,
    from: SocketAddr,
    is_member: bool,
) -> Option<Watch> {
    let served = timeout(EXCHANGE_TIMEOUT, serve(&exchange, stream, from, is_member)).await;
    served.unwrap_or(Err(Failure::Timeout(EXCHANGE_TIMEOUT))).unwrap_or_else(|failure| {
        exchange.meter.streams_failed.one();
        tracing::debug!(%from, %failure, "an inbound stream failed");
        None
    })
}

/// Leaves a stream open. The watching member sees its end when this node ends. A byte shows it that
/// the stream was `evicted` instead.
async fn stay_open((mut stream, lifetime): Watch, evicted: oneshot::Receiver<()>) -> Option<Watch> {
    tokio::select! {
        biased;
        _ = timeout(lifetime, frame::wait_for_end(&mut stream)) => {}
        _ = evicted => drop(timeout(FIRST_BYTE_TIMEOUT, frame::announce_end(&mut stream)).await),
    }
    None
}

/// Accepts streams until it is aborted, or has released its watches. Each stream gets a task of its
/// own once a slot is free.
pub(crate) async fn accept(
    transport: Arc<dyn DynTransport>,
    exchange: Arc<Exchange>,
    mut queue: StreamQueue<BoxStream, Serving>,
) {
    // Dropped before the queue, so that the end of this node is no eviction.
    let mut tasks = JoinSet::new();
    let [first, longest] = ERROR_PAUSES;
    let mut pause = first;
    loop {
        let mut ended = None;
        tokio::select! {
            // In a fixed order, so that equal seeds give equal runs.
            biased;
            () = exchange.release_watches.notified() => break,
            accepted = transport.accept(), if queue.has_room(now()) => match accepted {
                Ok((stream, from)) => {
                    pause = first;
                    exchange.meter.streams_accepted.one();
                    if !queue.add(stream, from, now()) {
                        exchange.meter.refused_address.one();
                    }
                }
                Err(error) => {
                    exchange.meter.transport_errors.one();
                    tracing::warn!(%error, "cannot accept streams, trying again");
                    sleep(pause).await;
                    pause = (pause * 2).min(longest);
                }
            },
            Some(task) = tasks.join_next() => ended = Some(task),
            // A served stream may have reached its minimum time, or a waiting one its timeout.
            () = sleep(CHECK_INTERVAL), if queue.has_waiting() => {}
        }
        while let Some(task) = ended.take().or_else(|| tasks.try_join_next()) {
            if let Ok(Some(watch)) = task {
                let (eviction, evicted) = oneshot::channel();
                let task = tasks.spawn(boxed(stay_open(watch, evicted)));
                queue.keep_watch(Serving { task, eviction: Some(eviction) });
            }
        }
        queue.finish(|serving| serving.task.is_finished());
        queue.serve_by_host(now(), |stream, from, is_member| {
            let served = serve_with_timeout(Arc::clone(&exchange), stream, from, is_member);
            Serving { task: tasks.spawn(boxed(served.in_current_span())), eviction: None }
        });
        exchange.meter.streams_dropped.add(queue.take_closed());
    }
    drop(queue);
    while let Some(task) = tasks.join_next().await {
        if let Ok(Some(watch)) = task {
            let (_, evicted) = oneshot::channel();
            tasks.spawn(boxed(stay_open(watch, evicted)));
        }
    }
    transport.release_watches().await;
}
