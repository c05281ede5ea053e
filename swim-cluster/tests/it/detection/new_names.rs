//! The crash of a program that restarts at once, at its address and with a new name. Virtual time.

use std::time::Duration;

use swim_cluster::{EventItem, EventKind, Node, NodeBuilder, Options};
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::{Buffered, SEED, addr, buffered, node_builder, sized, sweep};

const SECOND: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_secs(30);

type Builder = NodeBuilder<Buffered>;

fn program(network: &Network, number: u8, name: &str) -> Builder {
    node_builder()
        .name(name)
        .transport(buffered(network.bind(addr(number)).unwrap()))
        .options(Options { seed: Some(number.into()), boot_epoch: 1, ..Options::lan() })
        .tolerate_pause(PAUSE)
}

/// Starts the members 1 to `count`, and returns when they watch each other.
async fn cluster(network: &Network, count: u8, set: impl Fn(Builder) -> Builder) -> Vec<Node> {
    let mut nodes = Vec::new();
    for number in 1..=count {
        network.set_delay(addr(number), Duration::from_millis(1));
        let builder = program(network, number, &format!("n{number}")).join([SEED]);
        nodes.push(set(builder).spawn().await.unwrap());
    }
    sleep(12 * SECOND).await;
    nodes
}

fn live(node: &Node) -> Vec<String> {
    node.members().live().map(|it| it.name.clone()).collect()
}

/// Restarts the last member after each of these milliseconds. Each crash must be known within 2 s.
async fn restart(
    network: &Network,
    nodes: &mut Vec<Node>,
    gaps: impl IntoIterator<Item = u64>,
    set: impl Fn(Builder) -> Builder,
) {
    let count = nodes.len() as u8;
    for (run, gap) in gaps.into_iter().map(Duration::from_millis).enumerate() {
        nodes.pop().unwrap().abort().await;
        sleep(gap).await;
        let name = format!("{}-{}", ["a", "z"][run % 2], gap.as_millis());
        nodes.push(set(program(network, count, &name).join([SEED])).spawn().await.unwrap());
        sleep(2 * SECOND - gap).await;
        let mut running: Vec<_> = nodes.iter().map(Node::name).collect();
        running.sort_unstable();
        for listed in nodes.iter().flat_map(live) {
            assert!(running.contains(&&*listed), "{listed} is live after a gap of {gap:?}");
        }
        // Gossip can miss a member, which then learns of the join by a comparison.
        sleep(12 * SECOND).await;
        for node in &*nodes {
            assert_eq!(live(node), running, "at {}", node.name());
            let mut events = node.events_from(0);
            while let Some(EventItem::Event(event)) = events.try_next() {
                assert!(event.kind != EventKind::Died || !running.contains(&&*event.name));
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn quick_successor_hides_no_crash() {
    for delay in sweep([1, 0, 20]).map(Duration::from_millis) {
        for count in [2, 3].into_iter().chain(sized(None, Some(12))) {
            let network = Network::new();
            let mut nodes = cluster(&network, count, |it| it).await;
            (1..=count).for_each(|number| network.set_delay(addr(number), delay));
            // This outlasts the first tombstones, whose places later successors take.
            restart(&network, &mut nodes, (0..700).step_by(25), |it| it).await;
        }
    }
}

#[cfg(feature = "seal")]
#[tokio::test(start_paused = true)]
async fn only_a_successor_with_the_key_is_evidence() {
    use crate::support::encryption::new_key;
    use swim_cluster::keys::{Keyring, Mode};
    for count in [2, 4] {
        let (network, ring) = (Network::new(), Keyring::new(new_key()));
        let encrypted = |it: Builder| it.seal(ring.clone(), Mode::Require);
        let mut nodes = cluster(&network, count, encrypted).await;
        restart(&network, &mut nodes, [0, 100, 250, 350], encrypted).await;

        nodes.pop().unwrap().abort().await;
        let other = program(&network, count, "new").seal(Keyring::new(new_key()), Mode::Require);
        let _other = other.spawn().await.unwrap();
        assert_gets_the_pause(&nodes, "z-350").await;
    }
}

async fn assert_gets_the_pause(nodes: &[Node], name: &str) {
    let lists_it = |node| live(node).iter().any(|it| it == name);
    sleep(PAUSE - SECOND).await;
    assert!(nodes.iter().all(lists_it));
    sleep(13 * SECOND).await;
    assert!(!nodes.iter().any(lists_it));
}

#[tokio::test(start_paused = true)]
async fn foreign_successor_shows_crash_and_joins_nobody() {
    for (name, gap) in [("new", 0), ("new", 100), ("n2", 0)] {
        let network = Network::new();
        let mut nodes = cluster(&network, 3, |it| it).await;
        let other = program(&network, 9, "other").spawn().await.unwrap();
        nodes.pop().unwrap().abort().await;
        sleep(Duration::from_millis(gap)).await;
        let successor = program(&network, 3, name).join([addr(9).to_string()]);
        let _successor = successor.spawn().await.unwrap();
        for time in [2, 120] {
            sleep(time * SECOND).await;
            assert!(nodes.iter().all(|it| live(it) == ["n1", "n2"]), "{name}, {gap} ms");
            assert_eq!(live(&other), [name, "other"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn successor_shows_nothing_without_crash_evidence() {
    let network = Network::new();
    let mut nodes = cluster(&network, 4, |it| it.crash_evidence(false)).await;
    nodes.pop().unwrap().abort().await;
    let _successor = program(&network, 4, "new").join([SEED]).spawn().await.unwrap();
    assert_gets_the_pause(&nodes, "n4").await;
}

#[tokio::test(start_paused = true)]
async fn successor_shows_nothing_after_an_announced_close() {
    let network = Network::new();
    let mut nodes = cluster(&network, 4, |it| it).await;
    nodes.pop().unwrap().stop_for_restart().await.unwrap();
    let _successor = program(&network, 4, "new").join([SEED]).spawn().await.unwrap();
    assert_gets_the_pause(&nodes, "n4").await;
}

#[tokio::test(start_paused = true)]
async fn crashed_seed_returns_under_a_new_name() {
    for count in [2, 4] {
        let network = Network::new();
        let mut nodes = cluster(&network, count, |it| it).await;
        for gap in [2_000, 0, 100, 6_000] {
            nodes[0].abort().await;
            sleep(Duration::from_millis(gap)).await;
            let seed = program(&network, 1, &format!("seed-{gap}")).join([SEED]);
            nodes[0] = seed.spawn().await.unwrap();
            sleep(12 * SECOND).await;
            assert!(nodes.iter().all(|it| live(it) == live(&nodes[0])), "{count}, {gap} ms");
            sleep(15 * SECOND).await;
        }
    }
}
