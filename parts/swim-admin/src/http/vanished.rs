//! Ends a connection whose client has vanished without closing it.
//!
//! A stream's comments fit into the socket's buffer, so its writes go on succeeding while the kernel
//! retransmits for a quarter of an hour. `TCP_USER_TIMEOUT` would also end a client that is alive
//! and has stopped reading. So this asks the kernel when the client has last acknowledged anything.
//!
//! If the client had stopped reading before it vanished, the end takes up to about four minutes. It
//! needs two unanswered probes of the full window, and these are up to two minutes apart.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::sock_diag::SockDiag;

/// Time without an acknowledgement after which a client counts as gone.
const MAX_SILENCE_MS: u32 = 60_000;
/// Least time between two checks. Short connections have none.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// A connection whose writes fail when its client is gone.
pub(super) struct CheckedStream {
    stream: TcpStream,
    checked: Instant,
}

impl CheckedStream {
    pub(super) fn new(stream: TcpStream) -> Self {
        Self { stream, checked: Instant::now() }
    }

    fn check(&mut self) -> io::Result<()> {
        if self.checked.elapsed() < CHECK_INTERVAL {
            return Ok(());
        }
        self.checked = Instant::now();
        match ask_kernel(&self.stream) {
            Ok(state) if state.has_vanished() => {
                // The kernel would otherwise go on sending what is in the buffer.
                let _ = sockopt::set_socket_linger(&self.stream, Some(Duration::ZERO));
                return Err(io::ErrorKind::TimedOut.into());
            }
            // A sandbox may forbid netlink, or the process may be short of descriptors.
            asked => {
                let timeout = if asked.is_ok() { 0 } else { MAX_SILENCE_MS };
                let _ = sockopt::set_tcp_user_timeout(&self.stream, timeout);
            }
        }
        Ok(())
    }
}

/// The fields of `tcp_info` that show whether the peer answers.
#[derive(Debug, PartialEq)]
struct TcpState {
    retransmits: u8,
    /// Unanswered probes of a full window. An alive client gets one only every two minutes.
    probes: u8,
    last_ack_ms: u32,
}

impl TcpState {
    fn has_vanished(&self) -> bool {
        self.last_ack_ms >= MAX_SILENCE_MS && (self.retransmits > 1 || self.probes > 1)
    }

    fn parse(info: &[u8]) -> Option<Self> {
        let last_ack_ms = u32::from_ne_bytes(*info.get(56..)?.first_chunk()?);
        Some(Self { retransmits: info[2], probes: info[3], last_ack_ms })
    }
}

fn ask_kernel(stream: &TcpStream) -> io::Result<TcpState> {
    let socket = SockDiag::open()?.find(stream.local_addr()?, stream.peer_addr()?)?;
    socket.tcp_info().and_then(TcpState::parse).ok_or_else(|| io::ErrorKind::Unsupported.into())
}

impl AsyncRead for CheckedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for CheckedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    /// Without this, hyper copies each answer into a buffer of the connection.
    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::http::sock_diag;

    #[test]
    fn only_unanswered_packets_show_a_vanished_client() {
        for (retransmits, probes, last_ack_ms, has_vanished) in [
            (8, 0, 61_000, true),
            (0, 2, 200_000, true),
            (8, 0, 59_000, false),
            (0, 1, 119_000, false),
        ] {
            let state = TcpState { retransmits, probes, last_ack_ms };
            assert_eq!(state.has_vanished(), has_vanished, "{state:?}");
        }
    }

    #[tokio::test]
    async fn kernel_reports_the_age_of_the_last_ack() {
        if !sock_diag::is_available() {
            return;
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
        let state = ask_kernel(&stream).unwrap();
        assert!(state.last_ack_ms >= 30 && !state.has_vanished(), "{state:?}");
    }
}
