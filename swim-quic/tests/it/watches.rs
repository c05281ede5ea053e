//! The TCP port beside QUIC, at which members watch each other.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use swim_cluster::diagnostics::WatchState;
use swim_cluster::{MemberState, Node, Options};
use swim_quic::{Mode, NameRule, QuicTransport};
use swim_transport::{Hooked, Hooks, Network, Transport, WatchPort};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};

use crate::nodes::{addr, cluster, transport};
use crate::shared_identities::identity;
use crate::support::Authority;

const SECOND: Duration = Duration::from_secs(1);

fn count_dead(nodes: &[Node]) -> Vec<usize> {
    nodes.iter().map(|node| node.members().count(MemberState::Dead)).collect()
}

#[tokio::test(start_paused = true)]
async fn crash_is_known_within_a_second_in_each_mode() {
    use Mode::{Accept, Require, Send};
    for modes in [[Require; 4], [Send, Require, Send, Require], [Accept, Send, Accept, Send]] {
        let mut nodes = cluster(&Network::new(), &Authority::new(), &modes).await;
        // The first watches have been replaced by then.
        sleep(250 * SECOND).await;
        assert_eq!(nodes[3].info().await.unwrap().watch, WatchState::Watched);
        nodes.remove(3).abort().await;
        sleep(SECOND).await;
        assert_eq!(count_dead(&nodes), [1; 3], "{modes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn successor_with_a_certificate_hides_no_crash() {
    for is_shared in [false, true] {
        let (network, authority) = (Network::new(), Authority::new());
        let shared = identity(&authority, "*.swim.default.svc", NameRule::Shared);
        let start = async |number: u8, name: String| {
            let identity = if is_shared { shared.clone() } else { authority.identity(&name) };
            let node = Node::builder()
                .name(name)
                .transport(transport(&network, number, identity, Mode::Require))
                .options(Options { seed: Some(number.into()), ..Options::lan() })
                .join([addr(1).to_string()]);
            node.spawn().await.unwrap()
        };
        let mut nodes = Vec::new();
        for number in 1..=4 {
            nodes.push(start(number, format!("n{number}")).await);
        }
        // The seed knows no member after its restart, and so grants no watch.
        let restarts = [(4, 0), (4, 100), (4, 250), (4, 350), (1, 0), (1, 100)];
        for (run, (number, gap)) in restarts.into_iter().enumerate() {
            let (place, gap) = (usize::from(number - 1), Duration::from_millis(gap));
            sleep(15 * SECOND).await;
            nodes[place].abort().await;
            sleep(gap).await;
            nodes[place] = start(number, format!("run-{run}")).await;
            sleep(2 * SECOND - gap).await;
            assert_eq!(count_dead(&nodes[1..3]), [run + 1; 2], "{gap:?}, shared: {is_shared}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stop_for_a_restart_is_no_crash() {
    let mut nodes = cluster(&Network::new(), &Authority::new(), &[Mode::Require; 4]).await;
    sleep(20 * SECOND).await;
    nodes.remove(3).stop_for_restart().await.unwrap();
    sleep(2 * SECOND).await;
    assert_eq!(count_dead(&nodes), [0; 3]);
    sleep(8 * SECOND).await;
    assert_eq!(count_dead(&nodes), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn crash_of_most_members_waits_for_the_pause() {
    let mut nodes = cluster(&Network::new(), &Authority::new(), &[Mode::Require; 7]).await;
    sleep(5 * SECOND).await;
    for node in nodes.drain(2..) {
        node.abort().await;
    }
    sleep(10 * SECOND).await;
    assert_eq!(count_dead(&nodes), [5; 2]);
}

#[tokio::test(start_paused = true)]
async fn watch_needs_both_certificates_and_carries_nothing() {
    let (network, authority) = (Network::new(), Authority::new());
    let server = transport(&network, 1, authority.identity("n1"), Mode::Require);
    let foreign = transport(&network, 2, Authority::new().identity("n2"), Mode::Require);
    assert!(foreign.open_watch(addr(1)).await.is_err());
    assert!(server.open_watch(addr(2)).await.is_err());
    assert_eq!(server.watch_port(), Some(WatchPort::Unwatched));

    let client = transport(&network, 3, authority.identity("n3"), Mode::Require);
    let (mut watch, names) = client.open_watch(addr(1)).await.unwrap();
    assert_eq!(
        (&names[..], server.watch_port()),
        (&["n1".to_owned()][..], Some(WatchPort::Watched))
    );
    let since = Instant::now();
    watch.write_all(b"data").await.unwrap();
    assert_eq!((watch.read(&mut [0]).await.unwrap(), since.elapsed()), (0, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn flooding_host_delays_no_watch_for_long() {
    // Nothing, or the first byte of a handshake.
    for bytes in [&[][..], &[0x16]] {
        let (network, authority) = (Network::new(), Authority::new());
        let _server = transport(&network, 1, authority.identity("n1"), Mode::Require);
        let flooder = network.bind(addr(2)).unwrap();
        let flood = tokio::spawn(async move {
            let mut open = Vec::new();
            loop {
                let mut stream = flooder.connect(addr(1)).await.unwrap();
                stream.write_all(bytes).await.unwrap();
                open.push(stream);
                sleep(SECOND / 500).await;
            }
        });
        sleep(SECOND).await;
        let client = transport(&network, 3, authority.identity("n3"), Mode::Require);
        let since = Instant::now();
        client.open_watch(addr(1)).await.unwrap();
        assert!(since.elapsed() < SECOND && !flood.is_finished(), "{:?}", since.elapsed());
        flood.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn replaced_watch_ends_with_a_byte() {
    let (network, authority) = (Network::new(), Authority::new());
    let _server = transport(&network, 1, authority.identity("n1"), Mode::Require);
    let client = transport(&network, 2, authority.identity("n2"), Mode::Require);
    let mut watches = Vec::new();
    for _ in 0..33 {
        watches.push(client.open_watch(addr(1)).await.unwrap().0);
    }
    let mut rest = Vec::new();
    watches[0].read_to_end(&mut rest).await.unwrap();
    assert_eq!(rest, [0]);
}

#[tokio::test]
async fn taken_tcp_port_only_costs_the_watches() -> io::Result<()> {
    // The system may have given the same number to another UDP socket.
    for _ in 0..10 {
        let taken = std::net::TcpListener::bind("127.0.0.1:0")?;
        let identity = Authority::new().identity("n1");
        if let Ok(bound) = QuicTransport::bind(taken.local_addr()?, identity, Mode::Require).await {
            let Some(WatchPort::Closed(why)) = bound.watch_port() else { panic!("it is open") };
            assert!(why.contains(&format!("TCP port {}", taken.local_addr()?.port())), "{why}");
            return Ok(());
        }
    }
    panic!("the transport must start without TCP");
}

/// All inbound connections come from this IP.
struct Proxy(IpAddr);

impl<T: Transport> Hooks<T> for Proxy {
    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        let (stream, from) = inner.accept().await?;
        Ok((stream, (self.0, from.port()).into()))
    }
}

/// All inbound streams keep their source, and show a proxy.
struct Transparent;

impl<T: Transport> Hooks<T> for Transparent {
    fn is_proxied(&self, _: &T, _: SocketAddr) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn proxy_that_keeps_the_source_gets_no_watch() {
    let (network, authority) = (Network::new(), Authority::new());
    let _others = cluster(&network, &authority, &[Mode::Require]).await;
    let inner = Hooked::new(network.bind(addr(2)).unwrap(), Transparent);
    let transport = QuicTransport::over(inner, authority.identity("n2"), Mode::Require);
    let proxied = Node::builder().name("n2").transport(transport).join([addr(1).to_string()]);
    let proxied = proxied.spawn().await.unwrap();
    sleep(15 * SECOND).await;
    assert_eq!(proxied.info().await.unwrap().watch, WatchState::Indirect(addr(1).ip()));
}

#[tokio::test(start_paused = true)]
async fn certificate_gets_no_watch_through_a_proxy() {
    let (network, authority) = (Network::new(), Authority::new());
    let others = cluster(&network, &authority, &[Mode::Require; 3]).await;
    let inner = Hooked::new(network.bind(addr(4)).unwrap(), Proxy(addr(4).ip()));
    let transport = QuicTransport::over(inner, authority.identity("n4"), Mode::Require);
    let proxied = Node::builder().name("n4").transport(transport).join([addr(1).to_string()]);
    let proxied = proxied.spawn().await.unwrap();
    sleep(15 * SECOND).await;
    assert_eq!(proxied.info().await.unwrap().watch, WatchState::Indirect(addr(4).ip()));
    proxied.abort().await;
    sleep(4 * SECOND).await;
    assert_eq!(count_dead(&others), [0; 3]);
    sleep(8 * SECOND).await;
    assert_eq!(count_dead(&others), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn node_without_crash_evidence_grants_no_watch() {
    let (network, authority) = (Network::new(), Authority::new());
    let others = cluster(&network, &authority, &[Mode::Require; 3]).await;
    let transport = transport(&network, 4, authority.identity("n4"), Mode::Require);
    let node = Node::builder().name("n4").transport(transport).join([addr(1).to_string()]);
    let node = node.crash_evidence(false).spawn().await.unwrap();
    sleep(15 * SECOND).await;
    assert_eq!(node.info().await.unwrap().watch, WatchState::Off);
    node.abort().await;
    sleep(4 * SECOND).await;
    assert_eq!(count_dead(&others), [0; 3]);
}
