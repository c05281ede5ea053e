//! Tests of agents that have the same list of seeds, which names the agents themselves. Virtual
//! time.

use std::time::Duration;

use crate::support::rerouted::{Balanced, balanced};
use crate::support::{Buffered, addr, alive, buffered, builder, node_builder, options, over};
use swim_cluster::{Node, NodeBuilder};
use swim_core::Options;
use swim_transport::{Faulty, Network, Transport};
use tokio::time::{Instant, sleep};

/// Returns the seeds of agents 1 to `count`: all of them.
fn seeds(count: u8) -> Vec<String> {
    (1..=count).map(|number| addr(number).to_string()).collect()
}

/// Returns the timing of production, with a fixed random seed.
fn lan(number: u8) -> Options {
    Options { seed: Some(number.into()), boot_epoch: 1, ..Options::default() }
}

async fn start<T: Transport>(agent: NodeBuilder<T>, number: u8, count: u8) -> Node {
    agent.options(lan(number)).join(seeds(count)).spawn().await.expect("an agent")
}

async fn is_ready(agent: &Node) -> bool {
    agent.info().await.expect("a running agent").ready
}

#[tokio::test(start_paused = true)]
async fn identical_seeds_can_start_in_turn() {
    for order in [[1, 2, 3], [3, 1, 2]] {
        let network = Network::new();
        let mut agents = Vec::new();
        for number in order {
            let started = Instant::now();
            let agent = start(builder(&network, number), number, 3).await;
            if agents.is_empty() {
                sleep(Duration::from_millis(9_900)).await;
                let info = agent.info().await.unwrap();
                let missing: Vec<_> =
                    info.unanswered_seeds.iter().map(|seed| seed.address.as_str()).collect();
                let mut others = seeds(3);
                others.retain(|seed| *seed != addr(number).to_string());
                assert_eq!(
                    (info.joined, missing),
                    (false, others.iter().map(String::as_str).collect())
                );
            }
            while !is_ready(&agent).await {
                sleep(Duration::from_millis(50)).await;
            }
            let limit = if agents.is_empty() { 10_100 } else { 1_000 };
            assert!(started.elapsed() < Duration::from_millis(limit), "{:?}", started.elapsed());
            agents.push(agent);
        }
        for agent in &agents {
            alive(agent, 3).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn identical_seeds_join_at_once_within_a_second() {
    let network = Network::new();
    let started = Instant::now();
    let mut agents = Vec::new();
    for number in 1..=32 {
        agents.push(start(builder(&network, number), number, 32).await);
    }
    for agent in &agents {
        alive(agent, 32).await;
    }
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn last_of_many_seeds_find_each_other() {
    let network = Network::new();
    let started = Instant::now();
    let agents =
        [start(builder(&network, 59), 59, 60).await, start(builder(&network, 60), 60, 60).await];
    for agent in &agents {
        alive(agent, 2).await;
    }
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn node_outside_of_its_seeds_waits() {
    let network = Network::new();
    let third = start(builder(&network, 3), 3, 2).await;
    sleep(Duration::from_secs(600)).await;
    assert!(!is_ready(&third).await);
    let _first = start(builder(&network, 1), 1, 2).await;
    alive(&third, 2).await;
    sleep(Duration::from_secs(1)).await;
    assert!(is_ready(&third).await);
}

#[tokio::test(start_paused = true)]
async fn halves_that_started_apart_merge() {
    // Each half is a single node, or a cluster.
    for (half, apart) in [(1, 13), (1, 60), (2, 13), (2, 51), (5, 60)] {
        let network = Network::new();
        let (mut agents, mut faults) = (Vec::new(), Vec::new());
        for number in 1..=2 * half {
            let transport = Faulty::new(network.bind(addr(number)).unwrap(), number.into());
            let beyond = (1..=2 * half).filter(|other| (*other <= half) != (number <= half));
            beyond.for_each(|other| transport.faults().block(addr(other)));
            faults.push(transport.faults());
            agents.push(start(over(transport, number), number, 2 * half).await);
        }
        sleep(Duration::from_secs(apart)).await;
        for agent in &agents {
            assert!(is_ready(agent).await);
            assert_eq!(agent.members().len(), usize::from(half));
        }
        faults.iter().for_each(swim_transport::Faults::clear);
        let started = Instant::now();
        for agent in &agents {
            alive(agent, (2 * half).into()).await;
        }
        assert!(started.elapsed() < Duration::from_secs(25), "{:?}", started.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn isolated_agent_lists_no_unanswered_seeds() {
    let network = Network::new();
    let mut agents = Vec::new();
    for number in 1..=5 {
        agents.push(start(builder(&network, number), number, 5).await);
    }
    for agent in &agents {
        alive(agent, 5).await;
    }
    (2..=5).for_each(|number| network.cut(addr(1), addr(number)));
    sleep(Duration::from_secs(60)).await;
    let info = agents[0].info().await.unwrap();
    assert!(info.isolation.is_some());
    assert_eq!(info.unanswered_seeds, [], "it still has its members");
}

/// The load balancer passes every stream to the node that opened it.
async fn check_own_answer(
    adapt: impl FnOnce(NodeBuilder<Buffered<Balanced>>) -> NodeBuilder<Buffered<Balanced>>,
) {
    let network = Network::new();
    let transport = balanced(&network, 1, || 1);
    let agent = over(transport, 1).options(options(1)).join([addr(99).to_string()]);
    let agent = adapt(agent).spawn().await.unwrap();
    sleep(Duration::from_secs(9)).await;
    assert!(!is_ready(&agent).await);
    sleep(Duration::from_secs(2)).await;
    assert!(is_ready(&agent).await, "it is the only seed");
}

#[tokio::test(start_paused = true)]
async fn own_answer_is_no_join() {
    check_own_answer(|agent| agent).await;
}

#[cfg(feature = "seal")]
#[tokio::test(start_paused = true)]
async fn own_encrypted_answer_is_no_join() {
    use swim_cluster::keys::{Keyring, Mode};

    let ring = Keyring::new(crate::support::encryption::new_key());
    check_own_answer(|agent| agent.seal(ring, Mode::Require)).await;
}

#[tokio::test(start_paused = true)]
async fn rejected_seed_starts_no_cluster() {
    // A member of another cluster closes the connection. A member with a full table says why.
    for (cluster, max_members) in [("other", 10), ("swim", 1)] {
        let network = Network::new();
        let member = builder(&network, 1).cluster("swim").max_members(max_members);
        let member = start(member, 1, 2).await;
        sleep(Duration::from_secs(11)).await;
        let info = member.info().await.unwrap();
        assert!(info.ready && info.unanswered_seeds.len() == 1, "it still shows the missing seed");
        let rejected = start(builder(&network, 2).cluster(cluster), 2, 2).await;
        for _ in 0..60 {
            sleep(Duration::from_secs(10)).await;
            assert!(!is_ready(&rejected).await, "{cluster}");
        }
        member.leave().await.unwrap();
        sleep(Duration::from_secs(60)).await;
        assert!(is_ready(&rejected).await, "nobody rejects it any more");
    }
}

#[tokio::test(start_paused = true)]
async fn own_resolver_finds_seeds_or_names_the_reason() {
    let network = Network::new();
    let _seed = builder(&network, 3).spawn().await.unwrap();
    let node = builder(&network, 2).resolve_hosts(async |host| match &*host {
        "seed" => Ok(vec![addr(3).ip()]),
        "empty" => Ok(Vec::new()),
        "missing" => Err(std::io::Error::other("no such host")),
        _ => panic!("a bug in the resolver"),
    });
    let node = node.spawn().await.unwrap();
    for (host, why) in [("empty", "no address"), ("missing", "no such host"), ("bug", "panicked")] {
        let error = node.join(vec![format!("{host}:7946")]).await.unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
    assert_eq!(node.join(vec!["seed:7946".to_owned()]).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn new_seeds_replace_the_former_ones() {
    for (former, delay) in [(&[][..], 30), (&[4], 0), (&[4], 30), (&[2, 4], 30)] {
        let network = Network::new();
        let start = async |number: u8, seeds: &[u8]| {
            let node = node_builder().name(format!("n{number}")).options(lan(number));
            let node = node.join(seeds.iter().map(|it| addr(*it).to_string()));
            node.transport(buffered(network.bind(addr(number)).unwrap())).spawn().await.unwrap()
        };
        let (_new, agent) = (start(2, &[]).await, start(3, former).await);
        sleep(Duration::from_secs(delay)).await;
        agent.set_seeds(vec![addr(2).to_string()]).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        assert!(is_ready(&agent).await && agent.members().live().count() == 2);
        let removed = start(4, &[]).await;
        sleep(Duration::from_secs(300)).await;
        assert_eq!(removed.members().live().count(), 1, "{former:?}");
    }
}

/// Returns whether a node joins within a minute, while it gets these lists of seeds in turn.
async fn joins_despite(node: &Node, lists: &[Vec<String>]) -> bool {
    let polling = async {
        for list in lists.iter().cycle().take(60) {
            sleep(Duration::from_secs(1)).await;
            node.set_seeds(list.clone()).await.unwrap();
        }
    };
    tokio::select! {
        joined = node.joined() => joined.is_ok(),
        () = polling => false,
    }
}

#[tokio::test(start_paused = true)]
async fn same_seeds_do_not_restart_the_join() {
    let network = Network::new();
    let first = node_builder().name("n1").transport(network.bind(addr(1)).unwrap());
    let first = start(first, 1, 2).await;
    let reordered = [2, 1, 2].map(|number| addr(number).to_string()).to_vec();
    assert!(joins_despite(&first, &[seeds(2), reordered]).await);

    let slow =
        node_builder().name("n3").options(lan(3)).join(["seed:7946"]).resolve_hosts(async |_| {
            sleep(Duration::from_secs(3)).await;
            Ok(vec![addr(1).ip()])
        });
    let slow = slow.transport(network.bind(addr(3)).unwrap()).spawn().await.unwrap();
    assert!(joins_despite(&slow, &[vec!["seed:7946".to_owned()]]).await);
}
