//! Queries on networks that lose or delay their answers. Virtual time.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use swim_cluster::{Node, NodeBuilder, Options, Query};
use swim_transport::{Direction, Faults, Faulty, Network, Protocol};
use tokio::time::{Instant, sleep};

use crate::support::{SEED, alive, node_builder, sized};

const SECOND: Duration = Duration::from_secs(1);

struct Cluster {
    nodes: Vec<Node>,
    faults: Vec<Faults>,
}

fn address(number: u32) -> SocketAddr {
    (Ipv4Addr::from(0x0a00_0000 + number), 7946).into()
}

impl Cluster {
    /// Starts members that answer `load` with `len` bytes.
    async fn start(
        network: &Network,
        size: u32,
        len: usize,
        configure: impl Fn(NodeBuilder) -> NodeBuilder,
    ) -> Self {
        let (mut nodes, mut faults) = (Vec::new(), Vec::new());
        for number in 1..=size {
            let transport = Faulty::new(network.bind(address(number)).unwrap(), number.into());
            faults.push(transport.faults());
            network.set_delay(address(number), SECOND / 1_000);
            let options = Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() };
            let builder = node_builder().name(format!("n{number}")).options(options).join([SEED]);
            let node = configure(builder).transport(transport).spawn().await.unwrap();
            node.handle_queries("load", async move |_| Ok(vec![7; len]));
            nodes.push(node);
        }
        for node in &nodes {
            alive(node, nodes.len()).await;
        }
        sleep(15 * SECOND).await;
        Self { nodes, faults }
    }

    fn set_loss(&self, share: f64) {
        self.faults.iter().for_each(|it| it.set_loss(share));
    }

    /// Sends a query from each of the first members in turn. Returns the number of missing answers,
    /// and the longest time until an answer.
    async fn ask(&self, askers: usize) -> (usize, Duration) {
        let (mut missing, mut longest) = (askers * self.nodes.len(), Duration::ZERO);
        for asker in &self.nodes[..askers] {
            let start = Instant::now();
            let mut answers = asker.query(Query::new("load")).await.unwrap();
            while answers.next_answer().await.is_some() {
                missing -= 1;
                longest = longest.max(start.elapsed());
            }
        }
        (missing, longest)
    }
}

#[tokio::test(start_paused = true)]
#[cfg(feature = "seal")]
async fn encrypted_answers_arrive_despite_loss() {
    use swim_cluster::keys::{Keyring, Mode};

    let keyring = Keyring::new(crate::support::encryption::new_key());
    let encrypted = |builder: NodeBuilder| builder.seal(keyring.clone(), Mode::Require);
    let cluster = Cluster::start(&Network::new(), 12, 900, encrypted).await;
    cluster.set_loss(0.1);
    assert_eq!(cluster.ask(10).await.0, 0);
}

#[tokio::test(start_paused = true)]
async fn answers_arrive_after_udp_is_blocked() {
    let cluster = Cluster::start(&Network::new(), 12, 10, |it| it).await;
    cluster.faults[0].block_protocol(Protocol::Udp, Direction::Inbound);
    assert_eq!(cluster.ask(1).await.0, 0);
}

#[tokio::test(start_paused = true)]
async fn repeats_to_congested_asker_cause_no_suspicion() {
    // The answers overflow the asker's socket, and its receipts wait for its slow link.
    let network = Network::new().with_queue(16);
    let cluster = Cluster::start(&network, sized(40, 100), 1_000, |it| it).await;
    network.set_rate(address(1), Some(1_000_000));
    for _ in 0..3 {
        assert_eq!(cluster.ask(1).await.0, 0);
    }
    sleep(10 * SECOND).await;
    for node in &cluster.nodes {
        assert_eq!(node.info().await.unwrap().stats.suspicions, 0);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "prints figures"]
async fn print_delivery_of_answers() {
    for size in [300, 1_000] {
        let cluster = Cluster::start(&Network::new(), size, 10, |it| it).await;
        for percent in [0, 1, 10] {
            cluster.set_loss(f64::from(percent) / 100.0);
            let (missing, longest) = cluster.ask(10).await;
            let seconds = longest.as_secs_f64();
            println!("queries among {size} at {percent} % loss | {missing} | {seconds:.2} s");
        }
    }
}
