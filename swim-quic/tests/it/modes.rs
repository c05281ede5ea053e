//! The steps from UDP and TCP to QUIC, over links with delays. Virtual time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::{Node, Options};
use swim_quic::{Mode, QuicTransport};
use swim_transport::{Faulty, MemoryTransport, Network, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use crate::support::{Authority, sized};

type Quic = Arc<QuicTransport<Faulty<MemoryTransport>>>;

const MAX_DELAY: Duration = Duration::from_millis(10);
/// Times between the steps of two members. With the short ones, both open a connection at once.
const GAPS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(3), MAX_DELAY, Duration::from_millis(170)];

fn addr(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7946).into()
}

/// Returns three transports at the first step, with the names `n1` to `n3`. Each has a delay of its
/// own. With `reorders`, the delay varies.
fn transports(seed: u64, reorders: bool) -> [Quic; 3] {
    let (network, authority) = (Network::new().with_mtu(1_232), Authority::new());
    [1, 2, 3].map(|number| {
        let inner = network.bind(addr(number)).expect("a free address");
        let inner = Faulty::new(inner, seed);
        let delay = MAX_DELAY / (1 + (seed >> number) as u32 % 4);
        inner.faults().set_delay(if reorders { Duration::ZERO } else { delay }..=delay);
        let identity = authority.identity(&format!("n{number}"));
        Arc::new(QuicTransport::over(inner, identity, Mode::Accept))
    })
}

/// Takes both further steps. The last one begins as soon as no plain packet is under way.
async fn take_steps(transports: &[Quic], gap: Duration) {
    for mode in [Mode::Send, Mode::Require] {
        sleep(2 * MAX_DELAY).await;
        for transport in transports {
            assert!(transport.set_mode(mode));
            sleep(gap).await;
        }
    }
}

/// Sends the numbers below `count` to all others. Returns the numbers that arrive, sorted.
async fn exchange_numbers(transport: Quic, count: u8) -> Vec<u8> {
    let send = async {
        for number in 0..count {
            for to in [1, 2, 3].map(addr).into_iter().filter(|to| *to != transport.local_addr()) {
                transport.send_to(to, &[0, number]).expect("a short datagram");
            }
            sleep(MAX_DELAY).await;
        }
    };
    let receive = async {
        let (mut received, mut buf) = (Vec::new(), BytesMut::new());
        while timeout(Duration::from_secs(5), transport.recv_from(&mut buf)).await.is_ok() {
            received.push(buf[1]);
        }
        received.sort_unstable();
        received
    };
    tokio::join!(send, receive).1
}

/// On other links, QUIC drops the datagrams that overtake the end of their handshake.
#[tokio::test(start_paused = true)]
async fn steps_lose_no_datagram_on_ordered_links() {
    const COUNT: u8 = 120;
    let expected: Vec<u8> = (0..COUNT).flat_map(|number| [number; 2]).collect();
    for (seed, gap) in (0..8).zip(GAPS.into_iter().cycle()) {
        let transports = transports(seed, false);
        let exchanges = transports.clone().map(|it| tokio::spawn(exchange_numbers(it, COUNT)));
        take_steps(&transports, gap).await;
        for exchange in exchanges {
            assert_eq!(exchange.await.expect("no panic"), expected, "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn steps_to_quic_cause_no_suspicion() {
    for (seed, gap) in (0..sized(GAPS.len() as u64, 8)).zip(GAPS.into_iter().cycle()) {
        let transports = transports(seed, true);
        let mut nodes = Vec::new();
        for (number, transport) in (1..).zip(&transports) {
            let node = Node::builder()
                .name(format!("n{number}"))
                .transport(Arc::clone(transport))
                .options(Options { seed: Some(3 * seed + number), ..Options::local() })
                .join((number != 1).then(|| addr(1).to_string()));
            nodes.push(node.spawn().await.expect("a node"));
        }
        // The nodes learn their ping timeouts from plain datagrams.
        sleep(Duration::from_secs(5)).await;
        take_steps(&transports, gap).await;
        sleep(Duration::from_secs(5)).await;
        for node in &nodes {
            let info = node.info().await.expect("a running node");
            assert_eq!((info.counts.alive, info.stats.probes_failed), (3, 0), "seed {seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn steps_apply_to_open_streams() {
    let [sender, receiver, _] = transports(1, false);
    let mut outbound = sender.connect(addr(2)).await.unwrap();
    outbound.write_all(&[0, 1, 2]).await.unwrap();
    let (mut inbound, _) = receiver.accept().await.unwrap();
    sender.set_mode(Mode::Send);
    assert!(outbound.write_u8(3).await.is_err());
    receiver.set_mode(Mode::Send);
    assert_eq!(inbound.read_u16().await.unwrap(), 1);
    receiver.set_mode(Mode::Require);
    assert!(inbound.read_u8().await.is_err() && inbound.write_u8(0).await.is_err());
}
