//! The example `bare` forms a cluster alone and with nodes, on virtual time.
//! `.ci/api/compatibility` runs it as a process beside agents.

use std::net::SocketAddr;
use std::time::Duration;

use swim_cluster::{Node, Options};
use swim_core::{Clock, GossipProtocol, MemberState};
use swim_transport::{Hooked, Network, Transport};
use tokio::io::{AsyncWriteExt, BufWriter};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

#[expect(dead_code, reason = "its `main`")]
#[path = "../bare.rs"]
mod bare;

const JOIN: Duration = Duration::from_secs(3);
const VERDICT: Duration = Duration::from_secs(20);

struct VirtualClock;

impl Clock for VirtualClock {
    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

fn addr(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7946).into()
}

fn options(number: u8) -> Options {
    Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() }
}

/// Starts the node `n<number>`, which joins through number 1. Its record takes a third of a
/// datagram, so that lists need streams.
async fn start_node(network: &Network, number: u8) -> Node {
    let builder = Node::builder().name(format!("n{number}")).options(options(number));
    let builder = builder.metadata([("note", "x".repeat(400))]);
    let builder = builder.join((number > 1).then(|| addr(1).to_string()));
    builder.transport(network.bind(addr(number)).unwrap()).spawn().await.unwrap()
}

/// A running example.
struct Bare {
    task: JoinHandle<GossipProtocol>,
    leave: oneshot::Sender<()>,
    crash: oneshot::Sender<()>,
}

impl Bare {
    /// Starts the member `n<number>`, which joins through number 1.
    fn start(network: &Network, number: u8) -> Self {
        let builder = GossipProtocol::builder(format!("n{number}").into(), addr(number));
        let mut core = builder.options(options(number)).clock(VirtualClock).build().unwrap();
        let transport = Hooked::new(network.bind(addr(number)).unwrap(), ());
        let transport = transport.map_streams(|stream, _| BufWriter::new(stream));
        let ((leave, leaves), (crash, crashes)) = (oneshot::channel(), oneshot::channel());
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = crashes => {}
                result = bare::drive(&mut core, transport, vec![addr(1)], leaves) => result.unwrap(),
            }
            core
        });
        Self { task, leave, crash }
    }

    /// Stops the member without a message. Returns the states that it has listed, by number.
    async fn crash(self) -> Vec<MemberState> {
        drop(self.crash);
        let core = self.task.await.unwrap();
        (1..).map_while(|it| Some(core.member_named(&format!("n{it}"))?.state)).collect()
    }

    async fn leave(self) {
        drop(self.leave);
        assert!(self.task.await.unwrap().has_left());
    }
}

fn states(node: &Node) -> Vec<MemberState> {
    let members = node.members();
    (1..).map_while(|it| Some(members.get(&format!("n{it}"))?.state)).collect()
}

#[tokio::test(start_paused = true)]
async fn examples_report_a_crash_and_a_leave() {
    use MemberState::{Alive, Dead, Left};
    let network = Network::new();
    let [first, crashing, leaving, last] = [1, 2, 3, 4].map(|it| Bare::start(&network, it));
    sleep(JOIN).await;
    assert_eq!(crashing.crash().await, [Alive; 4]);
    leaving.leave().await;
    sleep(VERDICT).await;
    for observer in [first, last] {
        assert_eq!(observer.crash().await, [Alive, Dead, Left, Alive]);
    }
}

#[tokio::test(start_paused = true)]
async fn hanging_streams_delay_no_join() {
    let network = Network::new();
    let (_seed, peer) = (Bare::start(&network, 1), network.bind(addr(9)).unwrap());
    let mut hanging = Vec::new();
    for _ in 0..100 {
        let mut stream = peer.connect(addr(1)).await.unwrap();
        stream.write_u32(1_000).await.unwrap();
        hanging.push(stream);
        sleep(Duration::from_millis(1)).await;
    }
    let joining = Bare::start(&network, 2);
    sleep(JOIN).await;
    assert_eq!(joining.crash().await, [MemberState::Alive; 2]);
}

#[tokio::test(start_paused = true)]
async fn example_joins_nodes() {
    use MemberState::{Alive, Dead, Left};
    let network = Network::new();
    let mut nodes = Vec::new();
    for number in 1..=5 {
        nodes.push(start_node(&network, number).await);
    }
    sleep(JOIN).await;
    let (crashing, leaving) = (Bare::start(&network, 6), Bare::start(&network, 7));
    sleep(VERDICT).await;
    assert!(nodes.iter().all(|node| states(node) == [Alive; 7]));
    assert_eq!(crashing.crash().await, [Alive; 7]);
    leaving.leave().await;
    sleep(VERDICT).await;
    assert!(nodes.iter().all(|node| states(node)[5..] == [Dead, Left]));
}

#[tokio::test(start_paused = true)]
async fn nodes_join_the_example() {
    use MemberState::{Alive, Dead, Left};
    let network = Network::new();
    let seed = Bare::start(&network, 1);
    let mut nodes = Vec::new();
    for number in 2..=6 {
        let node = start_node(&network, number).await;
        tokio::time::timeout(JOIN, node.joined()).await.unwrap().unwrap();
        nodes.push(node);
    }
    sleep(VERDICT).await;
    assert!(nodes.iter().all(|node| states(node) == [Alive; 6]));
    nodes.pop().unwrap().leave().await.unwrap();
    nodes.pop().unwrap().abort().await;
    sleep(VERDICT).await;
    assert_eq!(seed.crash().await, [Alive, Alive, Alive, Alive, Dead, Left]);
}

#[test]
fn wildcard_address_is_refused() {
    for address in ["0.0.0.0:7950", "[::]:7950", "[::ffff:0.0.0.0]:7950"] {
        assert!(bare::own_address(address).unwrap_err().to_string().contains(address));
        assert!(GossipProtocol::builder("a".into(), address.parse().unwrap()).build().is_ok());
    }
    assert!(bare::own_address("127.0.0.1:0").is_ok());
}
