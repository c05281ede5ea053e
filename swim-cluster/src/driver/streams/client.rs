//! Opens the streams that the core asks for. Each stream is a task with a timeout.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use swim_node::{OutboundStream, StreamId};
use swim_transport::internal::boxed;
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tracing::Instrument as _;

use crate::driver::dyn_transport::DynTransport;
use crate::driver::input::Input;
use crate::driver::streams::exchange::{CONNECT_TIMEOUT, Exchange, Failure};
use crate::driver::streams::frame;
use crate::util::panics::catch_future;

/// Streams that this node opens. The core limits their number.
pub(crate) struct OutboundStreams {
    pub(crate) exchange: Arc<Exchange>,
    tasks: JoinSet<()>,
    watches: Vec<(StreamId, AbortHandle)>,
}

impl OutboundStreams {
    pub(crate) fn new(exchange: Arc<Exchange>) -> Self {
        Self { exchange, tasks: JoinSet::new(), watches: Vec::new() }
    }

    /// Sends `packet` to `to` on a new stream, and reports its answers and its end to the driver.
    pub(crate) fn open(
        &mut self,
        transport: &Arc<dyn DynTransport>,
        to: SocketAddr,
        stream: OutboundStream,
        packet: BytesMut,
    ) {
        while self.tasks.try_join_next().is_some() {}
        let (transport, exchange) = (Arc::clone(transport), Arc::clone(&self.exchange));
        let task = async move {
            let exchanged = async {
                match stream.is_to_watch_port {
                    true => use_watch_port(&exchange, transport, to, stream).await,
                    false => send_and_receive(&exchange, transport, to, stream, packet).await,
                }
            };
            // The slot of the stream must become free even if the transport panics.
            let result = match catch_future(timeout(stream.timeout, exchanged)).await {
                Some(ended) => ended.unwrap_or(Err(Failure::Timeout(stream.timeout))),
                None => Err(Failure::panic()),
            };
            let end = Input::StreamEnd(stream.id, result.map_err(|failure| failure.for_core()));
            // An error means that the driver has ended.
            let _ = exchange.inputs.send(end).await;
        };
        let task = self.tasks.spawn(boxed(task.in_current_span()));
        if stream.is_watch {
            self.watches.retain(|(_, task)| !task.is_finished());
            self.watches.push((stream.id, task));
        }
    }

    pub(crate) fn close_watch(&mut self, id: StreamId) {
        self.watches.iter().filter(|(watch, _)| *watch == id).for_each(|(_, task)| task.abort());
    }

    /// Reports a stream as failed without opening it, because the host has lost the node's address.
    pub(crate) fn refuse(&mut self, stream: OutboundStream) {
        while self.tasks.try_join_next().is_some() {}
        let failure = Failure::lost_address();
        let inputs = self.exchange.inputs.clone();
        self.tasks.spawn(boxed(async move {
            let _ = inputs.send(Input::StreamEnd(stream.id, Err(failure.for_core()))).await;
        }));
    }

    /// Closes all streams.
    pub(crate) async fn close(mut self) {
        self.tasks.shutdown().await;
    }
}

async fn send_and_receive(
    exchange: &Exchange,
    transport: Arc<dyn DynTransport>,
    to: SocketAddr,
    wanted: OutboundStream,
    packet: BytesMut,
) -> Result<(), Failure> {
    let mut stream = exchange.connect(transport, to).await?;
    exchange.write(&mut stream, packet, wanted.is_watch).await?;
    let large =
        if wanted.is_unvalidated { &exchange.large_requests } else { &exchange.large_answers };
    while let Some(packet) = frame::read(&mut stream, large, wanted.first_byte_timeout).await? {
        let answer = |packet, reply| Input::Answer { id: wanted.id, packet, reply };
        if exchange.pass_on(packet, answer).await != Some(true) {
            break;
        }
        if wanted.is_watch {
            frame::wait_for_end(&mut stream).await?;
            break;
        }
    }
    Ok(())
}

async fn use_watch_port(
    exchange: &Exchange,
    transport: Arc<dyn DynTransport>,
    to: SocketAddr,
    wanted: OutboundStream,
) -> Result<(), Failure> {
    let opened = timeout(CONNECT_TIMEOUT, transport.open_watch(to)).await;
    drop(transport);
    let opened = opened.map_err(|_| Failure::ConnectTimeout)?;
    let (mut stream, names) = opened.map_err(|error| exchange.connect_failure(error))?;
    let (reply, stays_open) = oneshot::channel();
    // An error means that the driver has ended.
    let _ = exchange.inputs.send(Input::WatchPort { id: wanted.id, names, reply }).await;
    if stays_open.await == Ok(true) {
        frame::wait_for_end(&mut stream).await?;
    }
    Ok(())
}
