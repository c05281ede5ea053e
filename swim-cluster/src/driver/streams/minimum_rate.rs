//! Gives a reader more time for each byte that arrives.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A stream that fails with `TimedOut` if its bytes arrive too slowly.
pub(super) struct MinimumRate<S> {
    stream: S,
    time_per_byte: Duration,
    deadline: Pin<Box<Sleep>>,
}

impl<S> MinimumRate<S> {
    pub(super) fn new(stream: S, timeout: Duration, time_per_byte: Duration) -> Self {
        Self { stream, time_per_byte, deadline: Box::pin(sleep(timeout)) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MinimumRate<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (Self { stream, time_per_byte, deadline }, before) =
            (self.get_mut(), buf.filled().len());
        let Poll::Ready(result) = Pin::new(stream).poll_read(cx, buf) else {
            return deadline.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()));
        };
        let later = deadline.deadline() + *time_per_byte * (buf.filled().len() - before) as u32;
        deadline.as_mut().reset(later);
        Poll::Ready(result)
    }
}
