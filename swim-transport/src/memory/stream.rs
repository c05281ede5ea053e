//! Streams between two addresses of a [`Network`](super::Network).

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

use super::link::Link;
use super::process::Process;

/// Number of bytes that one direction buffers before a writer waits for the reader.
const BUFFER: usize = 64 * 1024;

/// One end of a stream in memory.
///
/// Written bytes are counted on their link. While the link is cut, writes fail with
/// [`ConnectionReset`](io::ErrorKind::ConnectionReset). A reader on a cut link waits until the
/// other end is dropped, as in a real partition.
#[derive(Debug)]
pub struct MemoryStream {
    inner: DuplexStream,
    process: Arc<Process>,
    out: Arc<Link>,
    sending: Arc<Mutex<Flight>>,
    receiving: Arc<Mutex<Flight>>,
}

/// The owner of one end, and the link over which it writes.
type End = (Arc<Process>, Arc<Link>);

impl MemoryStream {
    /// Creates two connected ends.
    pub(super) fn pair(near: End, far: End) -> (Self, Self) {
        let (near_half, far_half) = tokio::io::duplex(BUFFER);
        let (there, back) = (Arc::default(), Arc::default());
        let end = |inner, (process, out): End, sending, receiving| Self {
            inner,
            process,
            out,
            sending: Arc::clone(sending),
            receiving: Arc::clone(receiving),
        };
        (end(near_half, near, &there, &back), end(far_half, far, &back, &there))
    }

    fn check_whole(&self) -> io::Result<()> {
        if self.out.is_cut() {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionReset,
                "the link of this stream is cut",
            ));
        }
        Ok(())
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        lock(&self.sending).end(&self.out);
        self.process.postpone_close(&mut self.inner);
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { inner, process, receiving, .. } = self.get_mut();
        ready!(process.poll_running(cx));
        let mut flight = lock(receiving);
        let arrived = ready!(flight.poll_arrived(cx));
        let mut part = ReadBuf::new(buf.initialize_unfilled_to(arrived.min(buf.remaining())));
        ready!(Pin::new(inner).poll_read(cx, &mut part))?;
        let len = part.filled().len();
        buf.advance(len);
        flight.read += len as u64;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.process.poll_running(cx));
        self.check_whole()?;
        let Self { inner, out, sending, .. } = self.get_mut();
        let mut flight = lock(sending);
        if let Some(turn) = flight.next_write {
            ready!(poll_until(&mut flight.write_timer, turn, cx));
        }
        let segment = &bytes[..bytes.len().min(out.uplink.segment())];
        let written = ready!(Pin::new(inner).poll_write(cx, segment))?;
        flight.send(out, written);
        out.written(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.process.poll_running(cx));
        self.check_whole()?;
        lock(&self.sending).end(&self.out);
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

/// The times of one direction. Written bytes are in the buffer at once, and this hides them from
/// the reader until they arrive.
#[derive(Debug, Default)]
struct Flight {
    written: u64,
    read: u64,
    /// Positions in the stream, each with the time before which the reader cannot pass it.
    arrivals: VecDeque<(u64, Instant)>,
    has_ended: bool,
    /// When the last segment leaves the queue. The writer waits for it, so that streams take turns.
    next_write: Option<Instant>,
    read_timer: Option<Pin<Box<Sleep>>>,
    write_timer: Option<Pin<Box<Sleep>>>,
}

impl Flight {
    /// Books written bytes on their link.
    fn send(&mut self, link: &Link, bytes: usize) {
        let booking = link.uplink.book(bytes);
        self.arrivals.extend(booking.map(|booking| (self.written, booking.arrival)));
        self.next_write = booking.map(|booking| booking.start);
        self.written += bytes as u64;
    }

    /// Books the end of the stream, which travels like a segment without bytes.
    fn end(&mut self, link: &Link) {
        if !std::mem::replace(&mut self.has_ended, true) {
            self.send(link, 0);
        }
    }

    /// Returns the most bytes that the reader may take now.
    fn poll_arrived(&mut self, cx: &mut Context<'_>) -> Poll<usize> {
        while let Some(&(position, arrival)) = self.arrivals.front() {
            if position > self.read && arrival > Instant::now() {
                return Poll::Ready((position - self.read) as usize);
            }
            ready!(poll_until(&mut self.read_timer, arrival, cx));
            self.arrivals.pop_front();
        }
        // With nothing in the buffer, the reader needs room for one byte to wait for it.
        Poll::Ready(((self.written - self.read) as usize).max(1))
    }
}

fn poll_until(timer: &mut Option<Pin<Box<Sleep>>>, due: Instant, cx: &mut Context<'_>) -> Poll<()> {
    if due <= Instant::now() {
        return Poll::Ready(());
    }
    timer.insert(Box::pin(sleep_until(due))).as_mut().poll(cx)
}

fn lock(flight: &Mutex<Flight>) -> MutexGuard<'_, Flight> {
    flight.lock().unwrap_or_else(PoisonError::into_inner)
}
