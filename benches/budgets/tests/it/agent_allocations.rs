//! Allocations of an agent with real sockets.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::thread;
use std::time::Duration;

use allocation_counter::measure;
use bytes::BytesMut;
use swim_benches::protocol::alive;
use swim_cluster::Node;
use swim_cluster::access::RateLimits;
use swim_core::{GossipMessage, MemberId, MemberUpdate, Options};
use swim_wire::{Codec as _, ProtobufCodec, encode_frame_header};
use tokio::runtime::Runtime;
use tokio::time::sleep;

/// Number of members besides the agent. The first of them is the test, the others do not exist.
const MEMBERS: usize = 8;
const PINGS: usize = 1_000;
/// No periodic work disturbs the measurement.
const NEVER: u64 = 3_600_000;

fn update(member: usize, address: SocketAddr) -> MemberUpdate {
    let metadata = [("role".to_owned(), "database".to_owned())].into();
    MemberUpdate { address: Some(address), metadata: Some(metadata), ..alive(member, 1) }
}

fn packet(messages: &[GossipMessage]) -> BytesMut {
    let (codec, mut packet) = (ProtobufCodec::new("swim").unwrap(), BytesMut::new());
    codec.start(&mut packet);
    messages.iter().for_each(|message| codec.append(message, &mut packet));
    packet
}

/// Sends a packet on a stream of its own.
fn send_by_stream(to: SocketAddr, packet: &[u8]) {
    let mut stream = TcpStream::connect(to).unwrap();
    stream.write_all(&encode_frame_header(packet.len()).unwrap()).unwrap();
    stream.write_all(packet).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}

/// Runs the agent on this thread until `work` is done on another one.
fn run_beside(runtime: &Runtime, work: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let work = scope.spawn(work);
        runtime.block_on(async {
            while !work.is_finished() {
                sleep(Duration::from_millis(1)).await;
            }
        });
        work.join().unwrap();
    });
}

#[test]
fn agent_handles_a_ping_with_known_updates_without_allocations() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut options = Options::default();
    options.gossip.base.probe_interval = NEVER;
    options.gossip.anti_entropy_interval = 0;
    let agent = Node::builder().name("agent").bind((Ipv4Addr::LOCALHOST, 0).into());
    let agent = agent.options(options).rate_limits(RateLimits::NONE).crash_evidence(false);
    let agent = runtime.block_on(agent.spawn()).unwrap();
    let address = agent.local_addr();

    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let own = update(1, socket.local_addr().unwrap());
    let others =
        (2..=MEMBERS).map(|member| update(member, ([127, 1, 0, member as u8], 7946).into()));
    let updates: Vec<_> = std::iter::once(own.clone()).chain(others).collect();
    run_beside(&runtime, || {
        // The agent accepts updates about others only from a member.
        for updates in [vec![own], updates.clone()] {
            send_by_stream(address, &packet(&[GossipMessage::Gossip { updates }]));
        }
    });
    runtime.block_on(async {
        loop {
            let info = agent.info().await.unwrap();
            if info.counts.alive == 1 + MEMBERS && info.updates_waiting == 0 {
                return;
            }
            sleep(Duration::from_millis(10)).await;
        }
    });

    let ping = GossipMessage::Ping { seq: 77, from: MemberId::from(updates[0].id.as_str()) };
    let ping = packet(&[ping, GossipMessage::Gossip { updates }]);
    let exchange = || {
        let mut answer = [0; 1_500];
        for _ in 0..PINGS {
            socket.send_to(&ping, address).unwrap();
            socket.recv(&mut answer).unwrap();
        }
    };
    run_beside(&runtime, exchange);
    let allocations = measure(|| run_beside(&runtime, exchange)).count_total;
    println!("{allocations} allocations for {PINGS} pings");
    // The test itself starts a thread.
    assert!(allocations < PINGS as u64 / 20, "{allocations} for {PINGS} pings");
}
