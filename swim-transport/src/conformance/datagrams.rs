//! Conformance tests of datagrams.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use bytes::BytesMut;

use super::{RESEND_PAUSE, RESENDS, deliver, deliver_among, poll_once, receive};
use crate::transport::Transport;

/// Time in which a datagram arrives between transports that have nothing else to do.
const ARRIVAL: Duration = Duration::from_secs(1);
/// Maximum number of datagrams that may be lost where each is sent once.
const MAX_LOST: u32 = 5;

/// [`local_addr`](Transport::local_addr) has the actual port, also if port 0 was requested. Two
/// transports have different addresses.
pub async fn local_addr_is_real<T: Transport>(make: impl AsyncFn() -> T) {
    let (a, b) = (make().await, make().await);
    assert_ne!(a.local_addr().port(), 0, "local_addr_is_real: it has port 0, not the actual port");
    assert_ne!(a.local_addr(), b.local_addr(), "local_addr_is_real: two transports, two addresses");
    assert_eq!(a.local_addr(), a.local_addr(), "local_addr_is_real: it does not change");
}

/// Datagrams of one byte, of a usual size and of the largest size arrive byte for byte, with the
/// sender's address.
pub async fn datagram_arrives_whole<T: Transport>(make: impl AsyncFn() -> T) {
    let (a, b) = (make().await, make().await);
    let mut buf = BytesMut::new();
    let max = a.max_datagram();
    assert!(max < 1 << 24, "datagram_arrives_whole: a `max_datagram` of {max} cannot be tested");
    for size in [1, 1200.min(a.max_datagram()), a.max_datagram()] {
        let datagram: Vec<u8> = (0..size).map(|i| (i % 251) as u8).collect();
        deliver("datagram_arrives_whole", &a, &b, &datagram, &mut buf).await;
        deliver("datagram_arrives_whole", &b, &a, &datagram, &mut buf).await;
    }
}

/// A datagram without bytes arrives empty or is lost; it neither ends nor breaks the reception.
pub async fn empty_datagram_is_harmless<T: Transport>(make: impl AsyncFn() -> T) {
    let (a, b) = (make().await, make().await);
    a.send_to(b.local_addr(), &[]).expect("empty_datagram_is_harmless: sending it is no error");
    deliver("empty_datagram_is_harmless", &a, &b, b"after the empty one", &mut BytesMut::new())
        .await;
}

/// The previous content of the buffer is removed, also if the new datagram is shorter.
pub async fn received_buffer_is_cleared_first<T: Transport>(make: impl AsyncFn() -> T) {
    let (a, b) = (make().await, make().await);
    let mut buf = BytesMut::from(&b"left over from before"[..]);
    let sent = [&b"a long datagram"[..], b"short"];
    for datagram in sent {
        deliver_among("received_buffer_is_cleared_first", &a, &b, datagram, &mut buf, &sent).await;
    }
}

/// A caller may split a datagram off the buffer and keep it: the next one does not overwrite it.
pub async fn buffer_split_off_keeps_its_bytes<T: Transport>(make: impl AsyncFn() -> T) {
    let (a, b) = (make().await, make().await);
    let mut buf = BytesMut::new();
    deliver("buffer_split_off_keeps_its_bytes", &a, &b, b"first", &mut buf).await;
    let first = buf.split().freeze();
    deliver("buffer_split_off_keeps_its_bytes", &a, &b, b"second", &mut buf).await;
    assert_eq!(
        (&first[..], &buf[..]),
        (&b"first"[..], &b"second"[..]),
        "buffer_split_off_keeps_its_bytes"
    );
}

/// A datagram one byte above the maximum fails with [`InvalidInput`](io::ErrorKind::InvalidInput).
/// The text has both sizes, and the transport remains usable.
pub async fn oversize_datagram_is_refused_with_both_sizes<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "oversize_datagram_is_refused_with_both_sizes";
    let (a, b) = (make().await, make().await);
    let max = a.max_datagram();
    let Err(error) = a.send_to(b.local_addr(), &vec![0; max + 1]) else {
        panic!("{claim}: {} bytes were accepted", max + 1);
    };
    assert_eq!(error.kind(), io::ErrorKind::InvalidInput, "{claim}: the kind of the error");
    let text = error.to_string();
    assert!(
        text.contains(&max.to_string()) && text.contains(&(max + 1).to_string()),
        "{claim}: the error does not name {max} and {}, as `Oversize` does: {text}",
        max + 1
    );
    deliver(claim, &a, &b, b"still well", &mut BytesMut::new()).await;
}

/// A datagram to an unbound address is lost without an error. A later error report about it does
/// not disturb sending or receiving.
pub async fn send_to_nobody_is_not_an_error<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "send_to_nobody_is_not_an_error";
    let (a, b) = (make().await, make().await);
    let nobody = make().await.local_addr();
    let mut buf = BytesMut::new();
    for _ in 0..20 {
        assert!(a.send_to(nobody, b"anybody there?").is_ok(), "{claim}");
    }
    deliver(claim, &a, &b, b"still sends", &mut buf).await;
    deliver(claim, &b, &a, b"still receives", &mut buf).await;
}

/// A datagram to an impossible address (port 0, the other IP version) is lost without an error. A
/// hostile peer may send such addresses.
pub async fn send_to_impossible_address_is_not_an_error<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "send_to_impossible_address_is_not_an_error";
    let (a, b) = (make().await, make().await);
    let port = b.local_addr().port();
    let impossible = [
        SocketAddr::new(b.local_addr().ip(), 0),
        match b.local_addr() {
            SocketAddr::V4(_) => (Ipv6Addr::LOCALHOST, port).into(),
            SocketAddr::V6(_) => (Ipv4Addr::LOCALHOST, port).into(),
        },
    ];
    for to in impossible {
        if let Err(error) = a.send_to(to, b"anybody there?") {
            panic!("{claim}: {to}: {error}");
        }
    }
    deliver(claim, &a, &b, b"still well", &mut BytesMut::new()).await;
}

/// A receive that is dropped before it is ready consumes no datagram. The next receive returns it.
pub async fn recv_is_cancel_safe<T: Transport>(make: impl AsyncFn() -> T) {
    const ROUNDS: u8 = 50;
    let claim = "recv_is_cancel_safe";
    let (a, b) = (make().await, make().await);
    let mut buf = BytesMut::new();
    // The first datagram may start a handshake.
    deliver(claim, &a, &b, &[ROUNDS], &mut buf).await;
    let mut lost = 0;
    for round in 0..ROUNDS {
        // The first receive is dropped before the datagram is sent, the others while it is in
        // transit or in a task of the transport. Copies of earlier datagrams may arrive late.
        if poll_once(b.recv_from(&mut buf)).is_some() {
            assert_ne!(buf[..], [round], "{claim}: this datagram was not sent yet");
        }
        a.send_to(b.local_addr(), &[round]).expect("a transport in use sends without error");
        let mut received = false;
        for _ in 0..20 {
            if poll_once(b.recv_from(&mut buf)).is_some() && buf[..] == [round] {
                received = true;
                break;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        if !received {
            let arrival = receive(claim, &b, &mut buf, |got| got == [round]);
            lost += u32::from(tokio::time::timeout(ARRIVAL, arrival).await.is_err());
        }
    }
    assert!(lost <= MAX_LOST, "{claim}: {lost} of {ROUNDS} datagrams did not arrive");
}

/// An address from which nothing came is not [validated](Transport::has_validated), even if
/// something was sent there. A transport that authenticates its peers returns an
/// [empty list](Transport::authenticated_names) for it.
pub async fn unknown_address_is_not_authenticated<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "unknown_address_is_not_authenticated";
    let (a, b, unknown) = (make().await, make().await, make().await.local_addr());
    deliver(claim, &a, &b, b"a known peer", &mut BytesMut::new()).await;
    b.send_to(unknown, b"anybody there?").expect("a transport in use sends without error");
    assert!(!b.has_validated(unknown), "{claim}: {unknown} is reported as validated");
    if b.authenticated_names(a.local_addr()).is_some() {
        let names = b.authenticated_names(unknown);
        assert!(
            names.as_ref().is_some_and(|names| names.is_empty()),
            "{claim}: {unknown} has the names {names:?} instead of `Some` with an empty list"
        );
    }
}

/// A [signature](Transport::sign) proves the names that its author has proved with a connection. It
/// is valid for one text only.
pub async fn signature_proves_its_author<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "signature_proves_its_author";
    let (a, b) = (make().await, make().await);
    let Some(signature) = a.sign(b"one text") else { return };
    deliver(claim, &a, &b, b"a known peer", &mut BytesMut::new()).await;
    let proved = b.verify(b"one text", &signature);
    assert!(proved.is_some(), "{claim}: the signature is not valid");
    let names = b.authenticated_names(a.local_addr()).or(proved.clone());
    assert_eq!(proved, names, "{claim}: the names of the author");
    assert_eq!(b.verify(b"another", &signature), None, "{claim}: the signature of another text");
    for cut in 0..signature.len() {
        assert_eq!(b.verify(b"one text", &signature[..cut]), None, "{claim}: cut to {cut} bytes");
    }
}

/// Datagrams of many senders reach one receiver, each with the address of its sender.
pub async fn many_senders_one_receiver<T: Transport>(make: impl AsyncFn() -> T) {
    const SENDERS: u8 = 8;
    let claim = "many_senders_one_receiver";
    let receiver = make().await;
    let mut senders = Vec::new();
    for _ in 0..SENDERS {
        senders.push(make().await);
    }
    let mut buf = BytesMut::new();
    for round in 0..16_u8 {
        let mut heard = BTreeMap::new();
        for _ in 0..RESENDS {
            for (id, sender) in (0..).zip(&senders).filter(|(id, _)| !heard.contains_key(id)) {
                let datagram: [u8; 2] = [id, round];
                sender
                    .send_to(receiver.local_addr(), &datagram)
                    .expect("a transport in use sends without error");
            }
            let collect = async {
                while heard.len() < senders.len() {
                    let wanted = |got: &[u8]| got.len() == 2 && got[1] == round;
                    let from = receive(claim, &receiver, &mut buf, wanted).await;
                    heard.insert(buf[0], from);
                }
            };
            if tokio::time::timeout(RESEND_PAUSE, collect).await.is_ok() {
                break;
            }
        }
        for (id, sender) in (0..).zip(&senders) {
            assert_eq!(heard.get(&id), Some(&sender.local_addr()), "{claim}: sender {id}");
        }
    }
}

/// A flood to a transport that does not receive neither blocks the sender nor returns an error.
/// When the transport receives again, it gets new datagrams too.
pub async fn flood_is_lost_and_leaves_the_receiver_well<T: Transport>(make: impl AsyncFn() -> T) {
    let claim = "flood_is_lost_and_leaves_the_receiver_well";
    let (a, b) = (make().await, make().await);
    let datagram = vec![1; 1000.min(a.max_datagram())];
    for _ in 0..10_000 {
        if let Err(error) = a.send_to(b.local_addr(), &datagram) {
            panic!("{claim}: a full queue must lose the datagram, not return an error: {error}");
        }
    }
    deliver(claim, &a, &b, b"after the flood", &mut BytesMut::new()).await;
}

/// Datagrams for a peer that does not receive take no room from those for other peers. Otherwise
/// one paused member cuts all others off from each other.
pub async fn paused_peer_blocks_no_others<T: Transport>(make: impl AsyncFn() -> T) {
    /// More than the buffers of a connection hold.
    const FLOOD_BYTES: usize = 16 << 20;
    let claim = "paused_peer_blocks_no_others";
    let (sender, paused, healthy) = (make().await, make().await, make().await);
    let mut buf = BytesMut::new();
    // The first datagram may start a handshake.
    deliver(claim, &sender, &paused, b"before the pause", &mut buf).await;
    // A buffer may count bytes or datagrams, and may have room for a short one after a long one.
    let usual = 1000.min(sender.max_datagram());
    for size in [sender.max_datagram(), usual] {
        let datagram = vec![1; size];
        for sent in 0..(FLOOD_BYTES / size).min(10_000) {
            if let Err(error) = sender.send_to(paused.local_addr(), &datagram) {
                panic!("{claim}: a full queue must lose the datagram: {error}");
            }
            if sent % 100 == 0 {
                // A task of the transport may pass the datagrams on.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
    }
    let claim = format!("{claim}: peers must not share a send queue that one of them can fill");
    deliver(&claim, &sender, &healthy, &vec![2; usual], &mut buf).await;
}
