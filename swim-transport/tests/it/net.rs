//! Behaviour that only real sockets have. All traffic stays on the loopback interface.

use std::error::Error;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Mutex;
use std::time::Duration;

use bytes::BytesMut;
use swim_transport::{BindError, NetTransport, Protocol, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::skip::{has_ipv6, has_loopback_hosts};

/// Timeout of every wait. It is long enough for slow shared machines.
const PATIENCE: Duration = Duration::from_secs(20);

fn addr(text: &str) -> SocketAddr {
    text.parse().expect("a literal address")
}

fn bind(text: &str) -> NetTransport {
    NetTransport::bind(addr(text)).expect("the loopback interface has a free port")
}

/// Returns a port that is free for both protocols, and that no other test gets. It lies below the
/// ports that systems assign on their own.
fn free_port() -> SocketAddr {
    // A socket on the port below reserves it, also against the tests of other processes.
    static RESERVATIONS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    let reserve = |port: u16| {
        let reservation = UdpSocket::bind(("127.0.0.1", port - 1)).ok()?;
        RESERVATIONS.lock().expect("no test has panicked here").push(reservation);
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        NetTransport::bind(address).is_ok().then_some(address)
    };
    (30_001..31_000).step_by(2).find_map(reserve).expect("a port is free")
}

async fn within<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(PATIENCE, future).await.expect("it happens within the limit")
}

#[tokio::test]
async fn udp_and_tcp_share_one_port() {
    let transport = bind("127.0.0.1:0");
    let local = transport.local_addr();
    assert_eq!(UdpSocket::bind(local).expect_err("UDP is bound").kind(), io::ErrorKind::AddrInUse);
    assert_eq!(
        TcpListener::bind(local).expect_err("TCP is bound").kind(),
        io::ErrorKind::AddrInUse
    );
}

#[tokio::test]
async fn streams_leave_from_the_bound_address() {
    if !has_loopback_hosts() {
        return;
    }
    let [a, b, any] = ["127.40.8.1:0", "127.40.8.2:0", "0.0.0.0:0"].map(bind);
    let _near = within(b.connect(a.local_addr())).await.expect("it listens");
    let (_far, from) = within(a.accept()).await.expect("a stream");
    assert_eq!(from.ip(), b.local_addr().ip());
    // With a wildcard address, the system selects the source.
    let _near = within(any.connect(a.local_addr())).await.expect("it listens");
    let (_far, from) = within(a.accept()).await.expect("a stream");
    assert!(from.ip().is_loopback(), "{from}");
}

#[tokio::test]
async fn bind_error_names_protocol_and_address() {
    let taken = free_port();
    let _udp = UdpSocket::bind(taken).expect("it is free");
    let Err(error) = NetTransport::bind(taken) else { panic!("{taken} is in use") };
    assert!(
        matches!(error, BindError::Socket { protocol: Protocol::Udp, addr, .. } if addr == taken)
    );
    assert!(error.to_string().starts_with(&format!("cannot bind UDP on {taken}: ")), "{error}");
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    assert_eq!(cause.map(io::Error::kind), Some(io::ErrorKind::AddrInUse));

    let taken = free_port();
    let _tcp = TcpListener::bind(taken).expect("it is free");
    let Err(error) = NetTransport::bind(taken) else { panic!("{taken} is in use") };
    assert!(
        matches!(error, BindError::Socket { protocol: Protocol::Tcp, addr, .. } if addr == taken)
    );
}

#[tokio::test]
async fn failed_bind_leaves_nothing_bound() {
    let local = free_port();
    let _udp = UdpSocket::bind(local).expect("it is free");
    NetTransport::bind(local).expect_err("UDP is taken");
    TcpListener::bind(local).expect("TCP was given back");
}

#[tokio::test]
async fn foreign_address_is_rejected_immediately() {
    // 192.0.2.0/24 is for documentation; no machine has it.
    let Err(error) = NetTransport::bind(addr("192.0.2.1:0")) else {
        panic!("the address is not ours")
    };
    let BindError::Socket { addr: refused, source, .. } = &error else { panic!("{error}") };
    assert_eq!(*refused, addr("192.0.2.1:0"));
    assert_eq!(source.kind(), io::ErrorKind::AddrNotAvailable);
}

#[test]
fn binding_needs_a_runtime() {
    let Err(error) = NetTransport::bind(addr("127.0.0.1:0")) else { panic!("there is no runtime") };
    assert_eq!(error.to_string(), "cannot bind 127.0.0.1:0 outside of a Tokio runtime");
}

#[tokio::test]
async fn dropped_transport_frees_its_port() {
    let local = free_port();
    let (first, peer) = (bind(&local.to_string()), bind("127.0.0.1:0"));
    // A stream lingers in TIME_WAIT on the port, as after a restart during a sync.
    let (near, accepted) =
        within(async { tokio::join!(peer.connect(local), first.accept()) }).await;
    drop(accepted);
    drop(near);
    drop(first);
    let second = NetTransport::bind(local).expect("the port is free again");
    assert_eq!(second.local_addr(), local);
}

#[tokio::test]
async fn first_datagram_is_not_lost() {
    // Sent before the reactor has polled the socket.
    let (a, b) = (bind("127.0.0.1:0"), bind("127.0.0.1:0"));
    a.send_to(b.local_addr(), b"first").expect("sending works");
    let mut buf = BytesMut::new();
    within(b.recv_from(&mut buf)).await.expect("receiving works");
    assert_eq!(&buf[..], b"first");
}

#[tokio::test]
async fn backlog_is_received_in_order_after_a_pause() {
    // A process that was stopped for a while finds the datagrams and streams of that time.
    let (a, b) = (bind("127.0.0.1:0"), bind("127.0.0.1:0"));
    for i in 0..100_u8 {
        a.send_to(b.local_addr(), &[i]).expect("sending works");
    }
    let mut near = within(a.connect(b.local_addr())).await.expect("the kernel accepts");
    near.write_all(b"waiting").await.expect("the stream is open");
    near.shutdown().await.expect("the stream is open");
    drop(near);

    let mut buf = BytesMut::new();
    for i in 0..100_u8 {
        within(b.recv_from(&mut buf)).await.expect("receiving works");
        assert_eq!(&buf[..], [i]);
    }
    let (mut far, _) = within(b.accept()).await.expect("accepting works");
    let mut text = Vec::new();
    within(far.read_to_end(&mut text)).await.expect("the stream was closed properly");
    assert_eq!(text, b"waiting");
}

#[tokio::test]
async fn streams_have_tcp_nodelay() {
    let (a, b) = (bind("127.0.0.1:0"), bind("127.0.0.1:0"));
    let (near, far) = within(async { tokio::join!(a.connect(b.local_addr()), b.accept()) }).await;
    assert!(near.expect("connected").nodelay().expect("it is open"));
    assert!(far.expect("accepted").0.nodelay().expect("it is open"));
}

#[tokio::test]
async fn sent_and_received_traffic_is_counted() {
    let (a, b) = (bind("127.0.0.1:0"), bind("127.0.0.1:0"));
    let mut buf = BytesMut::new();
    for datagram in [&b"one"[..], b"three"] {
        a.send_to(b.local_addr(), datagram).expect("sending works");
        within(b.recv_from(&mut buf)).await.expect("receiving works");
    }
    let ends = within(async { tokio::join!(a.connect(b.local_addr()), b.accept()) }).await;
    let (sent, received) = (a.stats(), b.stats());
    assert_eq!((sent.datagrams_sent, sent.bytes_sent, sent.streams_connected), (2, 8, 1));
    assert_eq!(
        (received.datagrams_received, received.bytes_received, received.streams_accepted),
        (2, 8, 1)
    );
    assert_eq!((sent.lost(), received.lost()), (0, 0));
    drop(ends);
}

#[tokio::test]
async fn lost_datagrams_are_counted_by_reason() {
    let a = bind("127.0.0.1:0");
    a.send_to(addr("[::1]:7946"), b"another family").expect("loss is no error");
    assert_eq!(a.stats().lost_unreachable, 1);
    a.send_to(addr("127.0.0.1:0"), b"port 0").expect("loss is no error");
    assert_eq!((a.stats().lost(), a.stats().datagrams_sent), (2, 0));
    a.send_to(a.local_addr(), &vec![0; 65_508]).expect_err("too large for UDP");
    assert_eq!((a.stats().lost(), a.stats().datagrams_sent), (2, 0));
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs the broadcast address of Linux's loopback")]
async fn forbidden_datagram_counts_as_refused() {
    if !has_loopback_hosts() {
        return;
    }
    let a = bind("127.0.0.1:0");
    // Without SO_BROADCAST, the system rejects this with EACCES, as for a prohibited route.
    a.send_to(addr("127.255.255.255:9"), b"broadcast").expect("loss is no error");
    assert_eq!((a.stats().lost_refused, a.stats().lost()), (1, 1));
}

#[tokio::test]
async fn receive_buffer_is_reused() {
    let (a, b) = (bind("127.0.0.1:0"), bind("127.0.0.1:0"));
    let mut buf = BytesMut::new();
    let mut at = None;
    for _ in 0..10 {
        a.send_to(b.local_addr(), b"hello").expect("sending works");
        within(b.recv_from(&mut buf)).await.expect("receiving works");
        assert_eq!(*at.get_or_insert(buf.as_ptr()), buf.as_ptr(), "the buffer was allocated anew");
    }
}

#[tokio::test]
async fn wildcard_ipv6_transport_supports_ipv4() {
    if !has_ipv6() {
        return;
    }
    let both = bind("[::]:0");
    let v4 = bind("127.0.0.1:0");
    let both_by_v4 = SocketAddr::new(addr("127.0.0.1:0").ip(), both.local_addr().port());
    let mut buf = BytesMut::new();

    v4.send_to(both_by_v4, b"question").expect("sending works");
    let from = within(both.recv_from(&mut buf)).await.expect("receiving works");
    assert_eq!(from, v4.local_addr(), "not as ::ffff:127.0.0.1");
    both.send_to(from, b"answer").expect("sending works");
    assert_eq!(within(v4.recv_from(&mut buf)).await.expect("receiving works"), both_by_v4);

    let ends = within(async { tokio::join!(v4.connect(both_by_v4), both.accept()) }).await;
    assert_eq!(ends.1.expect("accepted").1.ip(), v4.local_addr().ip());
    let ends = within(async { tokio::join!(both.connect(v4.local_addr()), v4.accept()) }).await;
    ends.0.expect("connected");
}

#[tokio::test]
async fn ipv4_mapped_address_is_bound_as_ipv4() {
    let (mapped, plain) = (bind("[::ffff:127.0.0.1]:0"), bind("127.0.0.1:0"));
    assert!(mapped.local_addr().is_ipv4());
    mapped.send_to(plain.local_addr(), b"hello").expect("sending works");
    let from = within(plain.recv_from(&mut BytesMut::new())).await.expect("receiving works");
    assert_eq!(from, mapped.local_addr());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_binds_get_different_ports() {
    let tasks: Vec<_> = (0..64).map(|_| tokio::spawn(async { bind("127.0.0.1:0") })).collect();
    let mut ports = std::collections::BTreeSet::new();
    let mut transports = Vec::new();
    for task in tasks {
        let transport = task.await.expect("binding does not panic");
        assert!(ports.insert(transport.local_addr().port()), "a port was given out twice");
        transports.push(transport);
    }
}
