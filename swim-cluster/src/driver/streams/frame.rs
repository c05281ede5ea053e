//! Writes packets to a stream and reads them within limits.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use swim_wire::{FRAME_HEADER_LEN, FrameError, decode_frame_header, encode_frame_header};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::driver::streams::other_protocol::OtherProtocol;

/// Maximum size of a packet on a stream, in bytes. The member list of a very large cluster fits.
const MAX_PACKET: usize = 16 * 1024 * 1024;
/// Size in bytes above which a packet is large. The number of large packets that are read
/// concurrently is limited, so that unknown peers cannot exhaust the memory.
const LARGE: usize = 1024 * 1024;
/// Maximum number of large packets that are read concurrently.
pub(crate) const MAX_LARGE_READS: usize = 4;
/// Bytes allocated before the first byte of a packet has arrived.
const INITIAL_CAPACITY: usize = 16 * 1024;

/// Why a packet could not be read from a stream.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("cannot read a packet: {0}")]
    Io(#[from] io::Error),
    #[error("cannot read a packet: {0}")]
    Frame(#[from] FrameError),
    #[error(transparent)]
    OtherProtocol(#[from] OtherProtocol),
    #[error("cannot read a packet: no data within {} s", .0.as_secs())]
    HeaderTimeout(Duration),
}

/// A packet that was read.
#[derive(Debug)]
pub(crate) struct Received<'a> {
    pub(crate) packet: BytesMut,
    /// The permit of a large packet. Keep it as long as the packet takes memory.
    pub(crate) permit: Option<SemaphorePermit<'a>>,
}

/// Writes one packet with its length. If the packet is too long for its readers, nothing is
/// written.
pub(crate) async fn write(stream: &mut (impl AsyncWrite + Unpin), packet: Bytes) -> io::Result<()> {
    let header = encode_frame_header(packet.len()).map_err(io::Error::other)?;
    decode_frame_header(header, MAX_PACKET).map_err(io::Error::other)?;
    stream.write_all_buf(&mut Buf::chain(header.as_slice(), packet)).await?;
    stream.flush().await
}

/// Ends an idle stream with a byte, which shows the peer that this node has not crashed.
pub(crate) async fn announce_end(stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    stream.write_u8(0).await?;
    stream.flush().await?;
    // Only bytes before a shutdown are sure to outlive their stream.
    stream.shutdown().await
}

/// Waits for the end of an idle stream. It is an error unless the peer has closed the stream in
/// order, and has not announced that with a byte.
pub(crate) async fn wait_for_end(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    match stream.read(&mut [0]).await? {
        0 => Ok(()),
        _ => Err(io::ErrorKind::ConnectionAborted.into()),
    }
}

/// Reads one packet, or returns `None` if the stream ends before it. Memory grows with the received
/// bytes, not with the length in the header. `large` limits how many large packets are read
/// concurrently. `header_timeout` is the timeout for the header.
pub(crate) async fn read<'a>(
    stream: &mut (impl AsyncRead + Unpin),
    large: &'a Semaphore,
    header_timeout: Duration,
) -> Result<Option<Received<'a>>, ReadError> {
    let header = timeout(header_timeout, read_header(stream)).await;
    let header = header.map_err(|_| ReadError::HeaderTimeout(header_timeout))?;
    let Some(header) = header? else { return Ok(None) };
    if let Some(error) = OtherProtocol::detect(header) {
        return Err(error.into());
    }
    let len = decode_frame_header(header, MAX_PACKET)?;
    // The semaphore is never closed.
    let permit = if len > LARGE { large.acquire().await.ok() } else { None };
    let mut packet = BytesMut::with_capacity(len.min(INITIAL_CAPACITY));
    let mut rest = stream.take(len as u64);
    while packet.len() < len {
        if rest.read_buf(&mut packet).await? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
    }
    Ok(Some(Received { packet, permit }))
}

async fn read_header(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<Option<[u8; FRAME_HEADER_LEN]>> {
    let mut header = [0; FRAME_HEADER_LEN];
    // A stream may end before the first byte of a header, but not within it.
    if stream.read(&mut header[..1]).await? == 0 {
        return Ok(None);
    }
    stream.read_exact(&mut header[1..]).await?;
    Ok(Some(header))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(2);

    #[tokio::test]
    async fn written_packet_is_read_before_stream_ends() {
        let (mut near, mut far) = tokio::io::duplex(64);
        let large = Semaphore::new(1);
        let packet = Bytes::from(vec![7; 100_000]);
        let written = tokio::spawn({
            let packet = packet.clone();
            async move { write(&mut near, packet).await }
        });
        assert_eq!(read(&mut far, &large, TIMEOUT).await.unwrap().unwrap().packet, packet);
        assert!(read(&mut far, &large, TIMEOUT).await.unwrap().is_none());
        written.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn truncated_packet_is_an_error() {
        let (mut near, mut far) = tokio::io::duplex(64);
        near.write_all(&[0, 0, 0, 9, 1, 2]).await.unwrap();
        drop(near);
        let error = read(&mut far, &Semaphore::new(1), TIMEOUT).await.unwrap_err();
        assert!(
            matches!(error, ReadError::Io(error) if error.kind() == io::ErrorKind::UnexpectedEof)
        );
    }

    #[tokio::test]
    async fn excessive_length_is_rejected_at_once() {
        let (mut near, mut far) = tokio::io::duplex(64);
        near.write_all(&[0xff; 4]).await.unwrap();
        let error = read(&mut far, &Semaphore::new(1), TIMEOUT).await.unwrap_err();
        assert!(matches!(error, ReadError::Frame(FrameError::TooLong { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_header_times_out() {
        let (mut near, mut far) = tokio::io::duplex(64);
        near.write_all(&[0, 0]).await.unwrap();
        let error = read(&mut far, &Semaphore::new(1), TIMEOUT).await.unwrap_err();
        assert!(matches!(error, ReadError::HeaderTimeout(TIMEOUT)), "{error}");
    }
}
