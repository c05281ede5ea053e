//! Standby: a member that counts for a quorum, but owns no keys and does not lead. Virtual time.

use std::time::Duration;

use swim_cluster::{EventItem, Members, Node, NodeBuilder, Options};
use swim_transport::Network;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::leader::split;
use crate::support::{Buffered, addr, alive, builder, cluster, cluster_of, options, until};

const STABLE: Duration = Duration::from_secs(10);
const SECOND: Duration = Duration::from_secs(1);

fn ring(node: &Node) -> Vec<String> {
    node.members().ring().members().map(|member| member.name.clone()).collect()
}

/// Returns each set of leaders during this time, such as `n1+n2`, and how long it has lasted.
async fn leaders(nodes: &[Node], length: Duration) -> Vec<(String, Duration)> {
    let (step, end) = (SECOND / 100, Instant::now() + length);
    let mut all: Vec<(String, Duration)> = Vec::new();
    while Instant::now() < end {
        sleep(step).await;
        let leading = nodes.iter().filter(|it| it.members().is_leader(STABLE, nodes.len()));
        let names = Vec::from_iter(leading.map(Node::name)).join("+");
        match all.last_mut() {
            Some((last, lasted)) if *last == names => *lasted += step,
            _ => all.push((names, step)),
        }
    }
    all
}

/// Like [`leaders`], without the changes of leader, which take up to half a second.
async fn lasting_leaders(nodes: &[Node], length: Duration) -> Vec<String> {
    let all = leaders(nodes, length).await.into_iter();
    all.filter(|(_, lasted)| *lasted > SECOND / 2).map(|(names, _)| names).collect()
}

async fn stable_cluster(network: &Network, count: u8) -> Vec<Node> {
    let nodes = cluster(network, count).await;
    sleep(STABLE + SECOND).await;
    nodes
}

async fn cluster_in_standby(network: &Network) -> Vec<Node> {
    let nodes = cluster_of(1..=3, |number| builder(network, number).standby(true)).await;
    sleep(2 * STABLE).await;
    nodes
}

#[tokio::test(start_paused = true)]
async fn member_in_standby_only_counts_for_the_quorum() {
    let network = Network::new();
    let mut nodes = stable_cluster(&network, 3).await;
    nodes.pop().unwrap().leave().await.unwrap();
    let mut events = nodes[1].events();
    sleep(SECOND).await;
    while events.try_next().is_some() {}

    nodes[0].set_standby(true).await.unwrap();
    assert_eq!(ring(&nodes[0]), ["n2"]);
    let members = until(&nodes[1], "standby", |it| it.get("n1").unwrap().is_standby).await;
    assert!(members.is_leader(STABLE, 3) && members.get("n1").unwrap().metadata.is_empty());
    assert_eq!(ring(&nodes[1]), ["n2"]);

    nodes[0].set_standby(false).await.unwrap();
    until(&nodes[1], "its end", |it| it.ring().contains("n1")).await;
    let times = leaders(&nodes, 2 * STABLE).await;
    assert_eq!(
        times,
        [("n2".to_owned(), STABLE - SECOND / 100), ("n1".to_owned(), STABLE + SECOND / 100)]
    );
    assert!(!matches!(events.try_next(), Some(EventItem::Event(_))));
}

#[tokio::test(start_paused = true)]
async fn standby_leaves_no_trace_in_the_view() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 6).await;
    let traffic = async || {
        let before = nodes[0].info().await.unwrap().counters.stream_bytes_sent;
        nodes[1].join(vec![nodes[0].advertise_addr().to_string()]).await.unwrap();
        nodes[0].info().await.unwrap().counters.stream_bytes_sent - before
    };
    let before = traffic().await;
    nodes[0].set_standby(true).await.unwrap();
    sleep(SECOND).await;
    assert!(traffic().await > before + 10);
    nodes[0].set_standby(false).await.unwrap();
    sleep(STABLE).await;
    // The higher incarnation can take a byte.
    assert!(traffic().await <= before + 1);
}

#[tokio::test(start_paused = true)]
async fn brief_standby_reaches_all_members() {
    let network = Network::new();
    let nodes = stable_cluster(&network, 9).await;
    for _ in 0..4 {
        nodes[0].set_standby(true).await.unwrap();
        nodes[0].set_standby(false).await.unwrap();
        sleep(SECOND).await;
        for node in &nodes {
            assert_eq!(node.members().leader(STABLE).unwrap().name, "n2", "at {}", node.name());
        }
        assert_eq!(lasting_leaders(&nodes, STABLE).await, ["n2", "n1"]);
    }
}

#[tokio::test(start_paused = true)]
async fn standby_that_a_cut_has_hidden_passes_the_lead_on() {
    for (size, millis) in [(3, 50), (5, 1_200)] {
        let network = Network::new();
        let nodes = stable_cluster(&network, size).await;
        split(&network, 1, size);
        for _ in 0..2 {
            nodes[0].set_standby(true).await.unwrap();
            sleep(Duration::from_millis(millis / 2)).await;
            nodes[0].set_standby(false).await.unwrap();
        }
        network.heal_all();
        sleep(2 * SECOND).await;
        assert_eq!(lasting_leaders(&nodes, STABLE / 2).await, ["n2"], "{size}");
    }
}

#[tokio::test(start_paused = true)]
async fn some_member_leads_while_all_drain_in_turn() {
    let nodes = stable_cluster(&Network::new(), 5).await;
    let mut seen = Vec::new();
    for node in nodes.iter().rev() {
        node.set_standby(true).await.unwrap();
        seen.extend(lasting_leaders(&nodes, SECOND).await);
        node.set_standby(false).await.unwrap();
    }
    seen.extend(lasting_leaders(&nodes, 2 * STABLE).await);
    assert!(seen.iter().all(|names| names.len() == 2) && seen.last().unwrap() == "n1", "{seen:?}");
}

#[tokio::test(start_paused = true)]
async fn first_member_after_standby_leads_at_once() {
    let network = Network::new();
    let nodes = cluster_in_standby(&network).await;
    assert_eq!(lasting_leaders(&nodes, SECOND).await, [""]);
    nodes[2].set_standby(false).await.unwrap();
    assert_eq!(lasting_leaders(&nodes, 3 * SECOND).await, ["n3"]);
    nodes[0].set_standby(false).await.unwrap();
    assert_eq!(lasting_leaders(&nodes, STABLE - SECOND).await, ["n3"]);
    assert_eq!(lasting_leaders(&nodes, 3 * SECOND).await, ["n3", "n1"]);
}

#[tokio::test(start_paused = true)]
async fn standbys_that_end_together_make_one_leader() {
    for gap in (0..2_000).step_by(100).map(Duration::from_millis) {
        let network = Network::new();
        let nodes = cluster_in_standby(&network).await;
        nodes.iter().for_each(|node| network.set_delay(node.local_addr(), SECOND / 100));
        nodes[1].set_standby(false).await.unwrap();
        sleep(gap).await;
        nodes[0].set_standby(false).await.unwrap();
        let seen = lasting_leaders(&nodes, STABLE + 2 * SECOND).await;
        assert!(seen == ["n1"] || seen == ["n2", "n1"], "{gap:?}: {seen:?}");
    }
}

/// Starts a cluster whose first member works on a request for four seconds.
async fn cluster_with_busy_leader(network: &Network) -> Vec<Node> {
    let nodes = stable_cluster(network, 3).await;
    nodes[0].handle_requests("slow", async |_| {
        sleep(4 * SECOND).await;
        Ok(Vec::new())
    });
    let client = nodes[2].clone();
    tokio::spawn(async move { client.request_with_timeout("n1", "slow", "", STABLE).await });
    sleep(SECOND / 10).await;
    nodes
}

#[tokio::test(start_paused = true)]
async fn waiting_leave_gives_up_keys_and_lead_first() {
    let network = Network::new();
    let nodes = cluster_with_busy_leader(&network).await;
    let (mut first, mut next) =
        (nodes[0].watch_leader(STABLE, 3), nodes[1].watch_leader(STABLE, 3));
    let (leaving, start) = (nodes[0].clone(), Instant::now());
    let leave = tokio::spawn(async move { leaving.leave().await });
    next.wait_for(|it| it.is_leader).await.unwrap();
    assert!(start.elapsed() < SECOND / 2 && !first.current().is_leader);
    nodes[0].set_standby(false).await.unwrap();
    assert_eq!(lasting_leaders(&nodes, SECOND).await, ["n2"]);
    assert!(!leave.is_finished());
    nodes.iter().for_each(|node| assert_eq!(ring(node), ["n2", "n3"]));
}

#[tokio::test(start_paused = true)]
async fn stop_for_a_restart_keeps_the_keys() {
    let network = Network::new();
    let nodes = cluster_with_busy_leader(&network).await;
    nodes[0].stop_for_restart().await.unwrap();
    assert_eq!(ring(&nodes[1]), ["n1", "n2", "n3"]);
}

/// The recipe of `docs/tasks/leader-and-ring.md`.
async fn start(builder: NodeBuilder<Buffered>, expected: usize) -> Node {
    let node = builder.standby(true).spawn().await.unwrap();
    node.joined().await.unwrap();
    until(&node, "a quorum", |members| members.has_quorum(expected)).await;
    node.set_standby(false).await.unwrap();
    let serving = |members: &Members| members.live().filter(|it| !it.is_standby).count();
    until(&node, "a majority", |members| serving(members) > expected / 2).await;
    node
}

#[tokio::test(start_paused = true)]
async fn cold_start_gives_no_node_most_keys() {
    // With a majority alone, nobody may wait for the others.
    for started in [9, 5] {
        let network = Network::new();
        let mut starts = JoinSet::new();
        for number in 1..=started {
            network.set_delay(addr(number), SECOND / 1_000);
            let builder = builder(&network, number);
            starts.spawn(async move {
                let node = start(builder, 9).await;
                let ring = node.members().ring();
                let is_own = |key: &u32| ring.owner(key.to_string()) == Some(node.name());
                ((0..1_000).filter(is_own).count(), node)
            });
        }
        for (keys, node) in starts.join_all().await {
            assert!((1..300).contains(&keys), "{} of {started} owns {keys} keys", node.name());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rolling_restart_stores_no_standby() {
    let (network, folder) = (Network::new(), tempfile::tempdir().unwrap());
    let stored = |number: u8, boot_epoch| {
        let options = Options { boot_epoch, ..options(number.into()) };
        builder(&network, number).options(options).data_dir(folder.path().join(number.to_string()))
    };
    let mut nodes = <[Node; 3]>::from(tokio::join!(
        start(stored(1, 1), 3),
        start(stored(2, 1), 3),
        start(stored(3, 1), 3)
    ));
    sleep(STABLE + SECOND).await;
    for (boot_epoch, number) in (2..).zip([1, 2, 3, 1]) {
        let node = &mut nodes[usize::from(number) - 1];
        node.set_standby(true).await.unwrap();
        node.leave().await.unwrap();
        // The last start shows that the data directory has no mark.
        *node = match boot_epoch {
            5 => stored(number, boot_epoch).spawn().await.unwrap(),
            _ => start(stored(number, boot_epoch), 3).await,
        };
        for node in &nodes {
            alive(node, 3).await;
            until(node, "a whole ring", |members| members.ring().members().len() == 3).await;
        }
        // The manual's pause between two restarts, which leaves no time without a leader.
        let seen = lasting_leaders(&nodes, STABLE + SECOND).await;
        assert!(
            seen.iter().all(|names| names.len() == 2) && seen.last().unwrap() == "n1",
            "{seen:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn gauge_follows_the_standby() {
    let nodes = cluster(&Network::new(), 1).await;
    for (is_standby, line) in [(true, "swim_standby 1.0"), (false, "swim_standby 0.0")] {
        nodes[0].set_standby(is_standby).await.unwrap();
        let mut metrics = nodes[0].info().await.unwrap().metrics();
        assert!(metrics.any(|metric| metric.to_string() == line), "{line}");
    }
}
