//! A UDP socket for which the runtime wakes up only when it can receive.
//!
//! Tokio's `UdpSocket` also waits for room to send, which Linux reports after each datagram that
//! has left. That wakes the thread for nothing, because no send waits.

use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};

use bytes::BytesMut;
use socket2::{SockRef, Socket};
use tokio::io::Interest;

/// Buffer size for any payload, also the 65,527 bytes of IPv6, so that no datagram is truncated.
pub(super) const RECEIVE_ROOM: usize = 65_535;

#[cfg(target_os = "linux")]
type Registered = tokio::io::unix::AsyncFd<Socket>;
#[cfg(not(target_os = "linux"))]
type Registered = tokio::net::UdpSocket;

#[derive(Debug)]
pub(super) struct PolledSocket(Registered);

// As for Tokio's `UdpSocket`, which has the same registration. `NetTransport` inherits these.
impl UnwindSafe for PolledSocket {}
impl RefUnwindSafe for PolledSocket {}

impl PolledSocket {
    /// Returns the socket for calls that do not wait.
    pub(super) fn get(&self) -> SockRef<'_> {
        SockRef::from(&self.0)
    }
}

#[cfg(target_os = "linux")]
impl PolledSocket {
    #[allow(deprecated, reason = "the successor is `unsafe`, and a `Socket` meets its condition")]
    pub(super) fn new(socket: Socket) -> io::Result<Self> {
        Registered::with_interest(socket, Interest::READABLE).map(Self)
    }

    /// Calls `receive` whenever the socket may have a datagram, until it would not block.
    pub(super) async fn receive_with<T>(
        &self,
        mut receive: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        self.0.async_io(Interest::READABLE, |_| receive()).await
    }

    /// Copies a datagram from the stack, so that no node keeps room for the largest one.
    #[inline(never)]
    pub(super) fn try_receive(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        use rustix::net::{RecvFlags, recvfrom};

        let mut room = [const { MaybeUninit::uninit() }; RECEIVE_ROOM];
        let ((datagram, _), _, from) = recvfrom(&self.0, &mut room, RecvFlags::empty())?;
        buf.extend_from_slice(datagram);
        Ok(from.ok_or(io::ErrorKind::InvalidData)?.try_into()?)
    }
}

#[cfg(not(target_os = "linux"))]
impl PolledSocket {
    pub(super) fn new(socket: Socket) -> io::Result<Self> {
        Registered::from_std(socket.into()).map(Self)
    }

    /// Calls `receive` whenever the socket may have a datagram, until it would not block.
    pub(super) async fn receive_with<T>(
        &self,
        receive: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        self.0.async_io(Interest::READABLE, receive).await
    }

    /// Copies a datagram from the stack, so that no node keeps room for the largest one.
    #[inline(never)]
    pub(super) fn try_receive(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        let mut room = [const { MaybeUninit::uninit() }; RECEIVE_ROOM];
        let mut datagram = tokio::io::ReadBuf::uninit(&mut room);
        let (_, from) = self.0.try_recv_buf_from(&mut datagram)?;
        buf.extend_from_slice(datagram.filled());
        Ok(from)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::UdpSocket;
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test]
    async fn reactor_reports_no_room_to_send() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_nonblocking(true).unwrap();
        let own = socket.local_addr().unwrap();
        let (socket, mut buf) = (PolledSocket::new(socket.into()).unwrap(), BytesMut::new());
        socket.get().send_to(b"ping", &own.into()).unwrap();
        let from = socket.receive_with(|| socket.try_receive(&mut buf)).await.unwrap();
        assert_eq!((from, &buf[..]), (own, &b"ping"[..]));
        // The reactor would have reported the room together with the datagram.
        assert!(socket.0.poll_write_ready(&mut Context::from_waker(Waker::noop())).is_pending());
    }
}
