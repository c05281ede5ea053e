//! Moves the bytes of links. Each link is a task. The core has their queues, limits and timeouts.

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Buf as _, BytesMut};
use swim_node::{LinkAction, LinkId, NodeCore, StreamFailure};
use swim_transport::internal::boxed;
use swim_wire::{FRAME_HEADER_LEN, decode_frame_header, encode_frame_header};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};
use tracing::Instrument as _;

use crate::driver::dyn_transport::{BoxStream, DynTransport};
use crate::driver::input::{Input, LinkInput};
use crate::driver::streams::exchange::{Exchange, Failure};
use crate::driver::streams::frame::ReadError;
use crate::driver::streams::link_acks::PendingAcks;
use crate::util::panics::catch_future;

/// Size limit of a packet on a link, in bytes: four times what a node sends, for other codecs.
const MAX_PACKET: usize = 128 << 10;
/// Number of waiting packets that are written in one call: a window of small ones.
const BATCH_PACKETS: usize = 16;
/// Bytes that are joined for one call, if a stream cannot write them in place.
const COPY_BYTES: usize = 64 << 10;
/// The most bytes that one call reads.
const READ_BYTES: usize = 64 << 10;
/// Bytes that an idle link keeps for reading.
const IDLE_BYTES: usize = 512;

struct Link {
    task: AbortHandle,
    /// `None` for an inbound link. The core's window limits the bytes in the channel.
    packets: Option<mpsc::UnboundedSender<BytesMut>>,
}

/// The open links in both directions.
pub(crate) struct Links {
    exchange: Arc<Exchange>,
    open: BTreeMap<LinkId, Link>,
    tasks: JoinSet<()>,
}

impl Links {
    pub(crate) fn new(exchange: Arc<Exchange>) -> Self {
        Self { exchange, open: BTreeMap::new(), tasks: JoinSet::new() }
    }

    /// Takes the steps that the core asks for. `transport` is `None` while the host lacks the
    /// node's address.
    pub(crate) fn pass_on(
        &mut self,
        core: &mut NodeCore,
        transport: Option<&Arc<dyn DynTransport>>,
    ) {
        while self.tasks.try_join_next().is_some() {}
        let mut packet = BytesMut::new();
        while let Some(action) = core.poll_link(&mut packet) {
            match action {
                LinkAction::Open(id, to) => {
                    let (packets, queue) = mpsc::unbounded_channel();
                    let _ = packets.send(std::mem::take(&mut packet));
                    let sending =
                        send(Arc::clone(&self.exchange), transport.cloned(), id, to, queue);
                    self.spawn(id, Some(packets), sending);
                }
                LinkAction::Write(id) => {
                    if let Some(Link { packets: Some(packets), .. }) = self.open.get(&id) {
                        // An error means that the task has reported its end.
                        let _ = packets.send(std::mem::take(&mut packet));
                    }
                }
                LinkAction::Close(id) => {
                    if let Some(link) = self.open.remove(&id) {
                        link.task.abort();
                    }
                }
                _ => {}
            }
        }
    }

    fn spawn(
        &mut self,
        id: LinkId,
        packets: Option<mpsc::UnboundedSender<BytesMut>>,
        work: impl Future<Output = Result<(), Failure>> + Send + 'static,
    ) {
        let (inputs, work) = (self.exchange.inputs.clone(), catch_future(work));
        let task = async move {
            let result = work.await.unwrap_or_else(|| Err(Failure::panic()));
            let result: Result<(), StreamFailure> = result.map_err(|failure| failure.for_core());
            // An error means that the driver has ended.
            let _ = inputs.send(Input::Link(id, LinkInput::End(result))).await;
        };
        let task = self.tasks.spawn(boxed(task.in_current_span()));
        self.open.insert(id, Link { task, packets });
    }

    pub(crate) fn handle(
        &mut self,
        core: &mut NodeCore,
        id: LinkId,
        input: LinkInput,
        now: Instant,
    ) {
        match input {
            LinkInput::Accepted(stream) if core.is_link_open(id) => {
                self.spawn(id, None, receive(Arc::clone(&self.exchange), id, stream));
            }
            LinkInput::Accepted(_) => {}
            LinkInput::Packets(mut packets, reply) => {
                while let Ok(Some(len)) = first_len(&packets) {
                    if !core.handle_link_packet(now, id, &mut packets[FRAME_HEADER_LEN..len]) {
                        return;
                    }
                    packets.advance(len);
                }
                // The link's task can then reuse the memory.
                drop(packets);
                // An error means that the link was closed.
                let _ = reply.send(core.has_incomplete_frame(id));
            }
            LinkInput::Acks(acks) => acks.iter().for_each(|it| core.handle_link_ack(now, id, *it)),
            LinkInput::End(result) => {
                self.open.remove(&id);
                core.handle_link_end(now, id, result);
            }
        }
    }

    pub(crate) async fn close(mut self) {
        self.tasks.shutdown().await;
    }
}

/// Opens a link, and writes its packets until it ends.
async fn send(
    exchange: Arc<Exchange>,
    transport: Option<Arc<dyn DynTransport>>,
    id: LinkId,
    to: SocketAddr,
    packets: mpsc::UnboundedReceiver<BytesMut>,
) -> Result<(), Failure> {
    let stream = exchange.connect(transport.ok_or_else(Failure::lost_address)?, to).await?;
    let (reader, writer) = tokio::io::split(stream);
    tokio::select! {
        // In a fixed order, so that equal seeds give equal runs.
        biased;
        result = read_acks(&exchange, id, reader) => Ok(result?),
        result = write_packets(&exchange, packets, writer) => Ok(result?),
    }
}

async fn write_packets(
    exchange: &Exchange,
    mut packets: mpsc::UnboundedReceiver<BytesMut>,
    mut writer: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut batch = Vec::new();
    while packets.recv_many(&mut batch, BATCH_PACKETS).await > 0 {
        exchange.meter.stream_bytes_sent.add(batch.iter().map(BytesMut::len).sum());
        if writer.is_write_vectored() {
            write_in_place(&mut writer, &batch).await?;
            batch.clear();
        } else {
            write_copies(&mut writer, batch.drain(..)).await?;
        }
        writer.flush().await?;
    }
    Ok(())
}

/// Writes packets with their headers in one call, if the stream has room for them.
async fn write_in_place(
    writer: &mut (impl AsyncWrite + Unpin),
    packets: &[BytesMut],
) -> io::Result<()> {
    let headers = packets.iter().map(|packet| encode_frame_header(packet.len()));
    let headers: Vec<_> = headers.collect::<Result<_, _>>().map_err(io::Error::other)?;
    let parts = headers.iter().zip(packets).flat_map(|(header, packet)| [&header[..], packet]);
    let mut parts = &mut Vec::from_iter(parts.map(IoSlice::new))[..];
    while !parts.is_empty() {
        match writer.write_vectored(parts).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            len => IoSlice::advance_slices(&mut parts, len),
        }
    }
    Ok(())
}

/// Joins packets with their headers for few calls. It frees each packet before it waits, so that a
/// slow member costs no second copy of a window.
async fn write_copies(
    writer: &mut (impl AsyncWrite + Unpin),
    packets: impl Iterator<Item = BytesMut>,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    for packet in packets {
        bytes.extend(encode_frame_header(packet.len()).map_err(io::Error::other)?);
        bytes.extend_from_slice(&packet);
        drop(packet);
        if bytes.len() >= COPY_BYTES {
            writer.write_all(&std::mem::take(&mut bytes)).await?;
        }
    }
    writer.write_all(&bytes).await
}

async fn read_acks(
    exchange: &Exchange,
    id: LinkId,
    mut reader: impl AsyncRead + Unpin,
) -> io::Result<()> {
    let mut acks = [0; 64];
    while let len @ 1.. = reader.read(&mut acks).await? {
        // An error means that the driver has ended.
        let _ = exchange.inputs.send(Input::Link(id, LinkInput::Acks(acks[..len].into()))).await;
    }
    Ok(())
}

/// Passes the packets of an inbound link to the driver, as many at a time as have arrived.
async fn receive(
    exchange: Arc<Exchange>,
    id: LinkId,
    mut stream: BoxStream,
) -> Result<(), Failure> {
    let (mut buffer, mut room, mut acks) = (BytesMut::new(), IDLE_BYTES, PendingAcks::new());
    loop {
        buffer.reserve(room);
        let mut reader = (&mut stream).take(READ_BYTES as u64);
        // Bytes that have already arrived come first, so that one acknowledgement covers them too.
        let read = tokio::select! {
            biased;
            len = reader.read_buf(&mut buffer), if !acks.is_urgent() => Some(len?),
            () = acks.due() => None,
        };
        match read {
            None => acks.send(&mut stream).await?,
            Some(0) => return Ok(()),
            Some(len) => room = (2 * len).clamp(IDLE_BYTES, READ_BYTES),
        }
        let (mut count, mut end) = (0, 0);
        while let Some(len) = first_len(&buffer[end..])? {
            exchange.meter.stream_bytes_received.add(len - FRAME_HEADER_LEN);
            count += 1;
            end += len;
        }
        if count > 0 {
            let (reply, replied) = oneshot::channel();
            // An error means that the driver has ended, and drops the reply.
            let _ = exchange
                .inputs
                .send(Input::Link(id, LinkInput::Packets(buffer.split_to(end), reply)))
                .await;
            let Ok(is_within_frame) = replied.await else { return Ok(()) };
            acks.add(count, end, is_within_frame);
        }
    }
}

/// Returns the length of the first packet with its header, if all of it is there.
fn first_len(bytes: &[u8]) -> Result<Option<usize>, ReadError> {
    let Some(header) = bytes.first_chunk() else { return Ok(None) };
    let len = FRAME_HEADER_LEN + decode_frame_header(*header, MAX_PACKET)?;
    Ok((len <= bytes.len()).then_some(len))
}
