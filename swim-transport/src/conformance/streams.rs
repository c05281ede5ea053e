//! Conformance tests of streams.
//!
//! The opener of a stream always writes first, as the nodes do.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

use super::{deliver, poll_once, within};
use crate::transport::Transport;

/// The first byte on every stream of these tests. Without it, `accept` need not return the stream.
const GREETING: u8 = b'!';

/// Connects to `to` and writes the greeting.
async fn connect<T: Transport>(claim: &str, from: &T, to: &T) -> T::Stream {
    let connected = within(claim, from.connect(to.local_addr())).await;
    let mut near =
        connected.unwrap_or_else(|error| panic!("{claim}: connect to a bound transport: {error}"));
    let written = within(claim, greet(&mut near));
    written.await.unwrap_or_else(|error| panic!("{claim}: write to a new stream: {error}"));
    near
}

/// Reads the greeting from an accepted stream.
async fn read_greeting(claim: &str, stream: &mut (impl AsyncRead + Unpin)) {
    let read = within(claim, stream.read_u8()).await;
    let first = read.unwrap_or_else(|error| panic!("{claim}: read from a new stream: {error}"));
    assert_eq!(first, GREETING, "{claim}: the first byte on a stream");
}

/// Opens a stream from `from` to `to`. Returns both ends and the source address.
async fn open_from<T: Transport>(
    claim: &str,
    from: &T,
    to: &T,
) -> (T::Stream, T::Stream, SocketAddr) {
    let accept = within(claim, to.accept());
    let (near, accepted) = tokio::join!(connect(claim, from, to), accept);
    let (mut far, source) = accepted.unwrap_or_else(|error| panic!("{claim}: accept: {error}"));
    read_greeting(claim, &mut far).await;
    (near, far, source)
}

/// Opens a stream from `from` to `to`, and returns both ends.
async fn open<T: Transport>(claim: &str, from: &T, to: &T) -> (T::Stream, T::Stream) {
    let (near, far, _) = open_from(claim, from, to).await;
    (near, far)
}

/// Sends a few bytes in each direction.
async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(claim: &str, near: &mut S, far: &mut S) {
    let exchange = async {
        let mut buf = [0; 4];
        near.write_all(b"ping").await?;
        near.flush().await?;
        far.read_exact(&mut buf).await?;
        assert_eq!(&buf, b"ping", "{claim}");
        far.write_all(b"pong").await?;
        far.flush().await?;
        near.read_exact(&mut buf).await?;
        assert_eq!(&buf, b"pong", "{claim}");
        io::Result::Ok(())
    };
    within(claim, exchange).await.expect("an open stream reads and writes without error");
}

/// Bytes written at either end can be read at the other.
pub async fn stream_carries_bytes_both_ways<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "stream_carries_bytes_both_ways";
    let (a, b) = (make().await, make().await);
    let (mut near, mut far) = open(claim, &a, &b).await;
    exchange(claim, &mut near, &mut far).await;
}

/// A megabyte in each direction at the same time, far more than any buffer, arrives byte for byte.
pub async fn large_transfers_cross_whole<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "large_transfers_cross_whole";
    let (a, b) = (make().await, make().await);
    let (near, far) = open(claim, &a, &b).await;
    let (mut near_read, mut near_write) = tokio::io::split(near);
    let (mut far_read, mut far_write) = tokio::io::split(far);
    let forth: Vec<u8> = (0..1_000_003_u32).map(|i| (i % 251) as u8).collect();
    let back: Vec<u8> = forth.iter().rev().copied().collect();
    let (mut at_far, mut at_near) = (Vec::new(), Vec::new());
    let exchange = async {
        tokio::try_join!(
            async {
                near_write.write_all(&forth).await?;
                near_write.shutdown().await
            },
            async {
                far_write.write_all(&back).await?;
                far_write.shutdown().await
            },
            far_read.read_to_end(&mut at_far),
            near_read.read_to_end(&mut at_near),
        )
    };
    within(claim, exchange).await.expect("an open stream reads and writes without error");
    assert!(at_far == forth && at_near == back, "{claim}: bytes differ");
}

/// After one end has shut down its write half, the other end reads to the end and can still answer.
pub async fn half_close_leaves_the_other_half_open<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "half_close_leaves_the_other_half_open";
    let (a, b) = (make().await, make().await);
    let (mut near, mut far) = open(claim, &a, &b).await;
    let exchange = async {
        let mut text = Vec::new();
        near.write_all(b"question").await?;
        near.shutdown().await?;
        far.read_to_end(&mut text).await?;
        assert_eq!(text, b"question", "{claim}");
        far.write_all(b"answer").await?;
        far.shutdown().await?;
        text.clear();
        near.read_to_end(&mut text).await?;
        assert_eq!(text, b"answer", "{claim}");
        io::Result::Ok(())
    };
    within(claim, exchange).await.expect("a half closed stream reads and writes without error");
}

/// A peer may drop its end once it has shut down the write half. What it wrote still arrives.
pub async fn answer_outlives_its_stream<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "answer_outlives_its_stream";
    let (a, b) = (make().await, make().await);
    let (mut near, mut far) = open(claim, &a, &b).await;
    let answer: Vec<u8> = (0..100_000_u32).map(|i| (i % 251) as u8).collect();
    let mut received = Vec::new();
    let exchange = async {
        near.write_all(b"question").await?;
        near.shutdown().await?;
        far.read_exact(&mut [0; 8]).await?;
        let send = async {
            far.write_all(&answer).await?;
            far.shutdown().await?;
            drop(far);
            io::Result::Ok(())
        };
        tokio::try_join!(send, near.read_to_end(&mut received))
    };
    within(claim, exchange).await.expect("a stream that was shut down reads without error");
    assert!(received == answer, "{claim}: {} of {} bytes", received.len(), answer.len());
}

/// When a peer drops its end, a waiting reader gets the end of the stream or an error.
pub async fn dropped_stream_ends_the_reader<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "dropped_stream_ends_the_reader";
    let (a, b) = (make().await, make().await);
    let (near, mut far) = open(claim, &a, &b).await;
    drop(near);
    let read = within(claim, far.read(&mut [0; 8])).await;
    assert!(matches!(read, Ok(0) | Err(_)), "{claim}: read {read:?}");
}

/// `connect` to an address without a transport fails, and does not wait long.
pub async fn connect_to_nobody_fails<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "connect_to_nobody_fails";
    let a = make().await;
    // On a busy machine, another process may get the freed port at once, but not three times.
    for _ in 0..3 {
        let nobody = make().await.local_addr();
        if within(claim, a.connect(nobody)).await.is_err() {
            return;
        }
    }
    panic!("{claim}: streams to dropped transports were opened");
}

/// An accept that is dropped before it is ready consumes no stream. The next accept returns it.
pub async fn accept_is_cancel_safe<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "accept_is_cancel_safe";
    let (a, b) = (make().await, make().await);
    for _ in 0..20 {
        assert!(poll_once(b.accept()).is_none(), "{claim}: nobody has connected yet");
        let accept = async {
            // Dropped while the stream is in transit, and after it has arrived.
            for _ in 0..5 {
                if let Some(accepted) = poll_once(b.accept()) {
                    return accepted;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            b.accept().await
        };
        let (_near, far) = tokio::join!(connect(claim, &a, &b), within(claim, accept));
        let (mut far, _) = far.unwrap_or_else(|error| panic!("{claim}: {error}"));
        read_greeting(claim, &mut far).await;
    }
}

/// The source address of an accepted stream has the IP to which the peer is bound.
///
/// Peers on a wildcard address have no such IP, so bind the transports of this suite to one
/// address.
pub async fn accept_reports_the_ip_of_the_peer<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "accept_reports_the_ip_of_the_peer";
    let (a, b) = (make().await, make().await);
    let (_near, _far, source) = open_from(claim, &a, &b).await;
    assert_eq!(source.ip(), a.local_addr().ip(), "{claim}");
}

/// A peer has the same [names](Transport::authenticated_names) by datagram and by stream, also
/// shortly after it has disconnected. A node also learns the names of a peer to which it connects.
/// A transport that authenticates nobody passes.
pub async fn stream_has_the_names_of_its_peer<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "stream_has_the_names_of_its_peer";
    let (a, b) = (make().await, make().await);
    deliver(claim, &a, &b, b"a known peer", &mut BytesMut::new()).await;
    let Some(names) = b.authenticated_names(a.local_addr()) else { return };
    assert!(!names.is_empty(), "{claim}: the sender of a datagram has no name");
    let other = make().await;
    let streams = open_from(claim, &b, &other).await;
    let found = b.authenticated_names(other.local_addr()).unwrap_or_default();
    assert!(!found.is_empty(), "{claim}: the peer of an outbound stream has no name");
    drop(streams);
    let (near, far, source) = open_from(claim, &a, &b).await;
    let addresses = [a.local_addr(), source];
    let check = |when: &str| {
        for address in addresses {
            let found = b.authenticated_names(address);
            assert_eq!(found.as_ref(), Some(&names), "{claim}: the names at {address} {when}");
        }
    };
    check("while the stream is open");
    drop((near, far, a));
    tokio::time::sleep(Duration::from_millis(100)).await;
    check("after the peer has disconnected");
}

/// A peer that connects and writes nothing delays neither the streams nor the datagrams of others.
/// Whether `accept` returns the silent stream does not matter. It works as soon as its opener
/// writes.
pub async fn silent_stream_delays_no_others<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "silent_stream_delays_no_others";
    let (a, b, silent) = (make().await, make().await, make().await);
    let (mut waiting, mut accepted) = (Vec::new(), Vec::new());
    for opener in [&silent, &a, &silent] {
        let mut connecting = pin!(within(claim, opener.connect(b.local_addr())));
        // The handshake may need `accept`.
        let connected = loop {
            tokio::select! {
                connected = &mut connecting => break connected,
                next = b.accept() => {
                    let (stream, _) = next.unwrap_or_else(|error| panic!("{claim}: {error}"));
                    accepted.push(stream);
                }
            }
        };
        waiting.push(connected.unwrap_or_else(|error| panic!("{claim}: connect: {error}")));
    }
    let mut buf = BytesMut::new();
    deliver(claim, &a, &b, b"beside silent streams", &mut buf).await;
    deliver(claim, &b, &silent, b"to the silent peer", &mut buf).await;

    for opener in [&a, &silent] {
        let greeted = accept_greeted(claim, &b, &mut accepted);
        let (mut near, mut far) = tokio::join!(connect(claim, opener, &b), greeted);
        exchange(claim, &mut near, &mut far).await;
    }
    for near in &mut waiting {
        let written = within(claim, greet(near));
        written.await.unwrap_or_else(|error| panic!("{claim}: a late first byte: {error}"));
        let mut far = accept_greeted(claim, &b, &mut accepted).await;
        exchange(claim, near, &mut far).await;
    }
}

/// Accepts streams until one has the greeting, and returns that one. The others go to `accepted`,
/// where a greeting may still arrive.
async fn accept_greeted<T: Transport>(
    claim: &str,
    transport: &T,
    accepted: &mut Vec<T::Stream>,
) -> T::Stream {
    let greeted = async {
        loop {
            let first_greeted = poll_fn(|cx| {
                for (place, stream) in accepted.iter_mut().enumerate() {
                    let mut first = [0];
                    let mut first = ReadBuf::new(&mut first);
                    if Pin::new(stream).poll_read(cx, &mut first).is_ready() {
                        assert_eq!(first.filled(), [GREETING], "{claim}: the first byte");
                        return Poll::Ready(place);
                    }
                }
                Poll::Pending
            });
            let next = tokio::select! {
                place = first_greeted => Err(place),
                next = transport.accept() => Ok(next),
            };
            match next {
                Ok(next) => {
                    let (stream, _) = next.unwrap_or_else(|error| panic!("{claim}: {error}"));
                    accepted.push(stream);
                }
                Err(place) => return accepted.swap_remove(place),
            }
        }
    };
    within(claim, greeted).await
}

/// Streams between the same two transports do not mix. Datagrams arrive while the streams are open.
pub async fn many_streams_at_once<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "many_streams_at_once";
    let (a, b) = (make().await, make().await);
    let mut streams = Vec::new();
    for id in 0..16_u8 {
        let (mut near, far) = open(claim, &a, &b).await;
        within(claim, near.write_all(&[id; 100]))
            .await
            .expect("an open stream writes without error");
        within(claim, near.flush()).await.expect("an open stream flushes without error");
        streams.push((id, near, far));
    }
    deliver(claim, &a, &b, b"beside the streams", &mut BytesMut::new()).await;
    for (id, _near, far) in streams.iter_mut().rev() {
        let mut bytes = [0; 100];
        within(claim, far.read_exact(&mut bytes))
            .await
            .expect("an open stream reads without error");
        assert_eq!(bytes, [*id; 100], "{claim}");
    }
}

/// Tasks that receive, accept and connect can share one transport in an `Arc`.
pub async fn shared_transport_serves_many_tasks<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "shared_transport_serves_many_tasks";
    let (a, b) = (Arc::new(make().await), Arc::new(make().await));
    let receiver = tokio::spawn({
        let b = Arc::clone(&b);
        async move { b.recv_from(&mut BytesMut::new()).await }
    });
    let acceptor = tokio::spawn({
        let b = Arc::clone(&b);
        async move {
            let (mut stream, _) = b.accept().await?;
            stream.read_u8().await
        }
    });
    let to = b.local_addr();
    let connector = tokio::spawn({
        let a = Arc::clone(&a);
        async move {
            let mut stream = a.connect(to).await?;
            stream.write_all(&[GREETING]).await?;
            stream.shutdown().await?;
            // Returned, so that the stream stays open.
            Ok::<_, io::Error>(stream)
        }
    });
    let sent = async {
        while !receiver.is_finished() {
            a.send_to(to, b"hello").expect("a transport in use sends without error");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    within(claim, sent).await;
    let done = within(claim, async { tokio::join!(receiver, acceptor, connector) }).await;
    let (received, accepted, connected) =
        (done.0.expect("no panic"), done.1.expect("no panic"), done.2.expect("no panic"));
    assert_eq!(received.expect("a datagram"), a.local_addr(), "{claim}");
    assert_eq!(accepted.expect("a stream with its first byte"), GREETING, "{claim}");
    connected.unwrap_or_else(|error| panic!("{claim}: {error}"));
}

/// Writes the first byte of a stream.
async fn greet(stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    stream.write_all(&[GREETING]).await?;
    stream.flush().await
}
