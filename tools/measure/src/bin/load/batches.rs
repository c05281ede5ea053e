//! An echo server with `recvmmsg` and `sendmmsg`, which shows what an agent could gain by them.
//!
//! It does not use GSO, which needs datagrams of one size to one address. An agent sends to many.

use std::array;
use std::io::{self, IoSlice, IoSliceMut};

use quinn_udp::{BATCH_SIZE, RecvMeta, UdpSocketState};
use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Room for each datagram, in bytes.
const ROOM: usize = 2_048;

/// Sends each datagram back, until the socket fails.
pub(crate) async fn echo(socket: UdpSocket) -> io::Result<()> {
    let state = UdpSocketState::new((&socket).into())?;
    let mut memory = vec![0; BATCH_SIZE * ROOM];
    let mut buffers: Vec<_> = memory.chunks_mut(ROOM).map(IoSliceMut::new).collect();
    let mut received = [RecvMeta::default(); BATCH_SIZE];
    loop {
        let receive = || state.recv((&socket).into(), &mut buffers, &mut received);
        let count = socket.async_io(Interest::READABLE, receive).await?;
        let mut parts: [_; BATCH_SIZE] = array::from_fn(|_| None);
        let answers = parts.iter_mut().zip(&received[..count]).zip(&buffers);
        let mut answers: Vec<_> = answers
            .map(|((part, datagram), buffer)| {
                let to = SocketAddrAny::from(datagram.addr);
                let bytes = [IoSlice::new(&buffer[..datagram.len])];
                let (to, bytes, control) = part.insert((to, bytes, SendAncillaryBuffer::default()));
                MMsgHdr::new_with_addr(to, bytes, control)
            })
            .collect();
        // The sender counts lost answers.
        let _ = sendmmsg(&socket, &mut answers, SendFlags::empty());
    }
}
