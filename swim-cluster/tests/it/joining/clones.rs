//! Newcomers that have the name of a live member.

use std::time::Duration;

use swim_cluster::diagnostics::UnreachedReason;
use swim_cluster::{EventItem, EventKind, Node, Options};
use swim_transport::Network;
use tokio::time::sleep;

use crate::support::rerouted::{BALANCER, balanced};
use crate::support::{
    addr, alive, buffered, builder, cluster, node_builder, options, sized, until,
};

/// Starts a node with the name of an agent at address 50.
async fn namesake(network: &Network, name: &str, boot_epoch: u32, seeds: &[u8]) -> Node {
    namesake_at(network, 50, name, boot_epoch, seeds).await
}

async fn namesake_at(network: &Network, at: u8, name: &str, boot_epoch: u32, seeds: &[u8]) -> Node {
    let node = node_builder().name(name).transport(buffered(network.bind(addr(at)).unwrap()));
    let node = node.options(Options { boot_epoch, ..options(at.into()) });
    node.join(seeds.iter().map(|seed| addr(*seed).to_string())).spawn().await.unwrap()
}

async fn assert_original_stays(agents: &[Node], original: u8) {
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    sleep(Duration::from_secs(120)).await;
    for (agent, events) in agents.iter().zip(&mut streams) {
        assert_eq!(agent.members().get(&format!("n{original}")).unwrap().address, addr(original));
        while let Some(EventItem::Event(event)) = events.try_next() {
            assert_eq!(event.kind, EventKind::Conflict, "{}: {event:?}", agent.name());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn clone_is_refused_until_the_original_ends() {
    // The original may be the seed, and the clone may have the same incarnation.
    for (original, boot_epoch) in [(3, 9), (3, 1), (1, 9)] {
        let network = Network::new();
        let mut agents = cluster(&network, 4).await;
        let name = format!("n{original}");
        let clone = namesake(&network, &name, boot_epoch, &[1, 2]).await;
        assert_original_stays(&agents, original).await;
        let info = clone.info().await.unwrap();
        assert_eq!(info.unreached.map(|it| it.reason), Some(UnreachedReason::NameConflict));
        assert!(!info.ready && clone.members().len() == 1);
        drop(agents.remove(usize::from(original) - 1));
        until(&agents[2], "the clone", |it| it.get(&name).unwrap().address == addr(50)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn leave_of_a_clone_evicts_nobody() {
    for original in [1, 3] {
        let network = Network::new();
        let agents = cluster(&network, 4).await;
        let clone = namesake(&network, &format!("n{original}"), 9, &[1, 2]).await;
        let leave = async {
            sleep(Duration::from_secs(10)).await;
            clone.leave().await.unwrap();
        };
        tokio::join!(assert_original_stays(&agents, original), leave);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_clones_gain_nothing_from_pauses() {
    let network = Network::new();
    let start = |number| builder(&network, number).tolerate_pause(Duration::from_secs(60)).spawn();
    let agents = [start(1).await.unwrap(), start(2).await.unwrap()];
    alive(&agents[0], 2).await;
    let mut clones = Vec::new();
    for at in 50..53 {
        clones.push(namesake_at(&network, at, "n2", 9, &[1]).await);
        sleep(Duration::from_secs(7)).await;
    }
    network.cut(addr(1), addr(2));
    sleep(Duration::from_secs(50)).await;
    assert_eq!(agents[0].members().get("n2").unwrap().address, addr(2));
}

#[tokio::test(start_paused = true)]
async fn cloned_seed_evicts_nobody() {
    for (size, joining) in [(4, 1), (4, 2), (9, 0), (9, 7)].into_iter().take(sized(2, 4)) {
        let network = Network::new();
        let agents = cluster(&network, size).await;
        let _clone = namesake(&network, "n3", 9, &[]).await;
        // Whether the join succeeds does not matter.
        let _ = agents[joining].join(vec![addr(50).to_string()]).await;
        assert_original_stays(&agents, 3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn restart_from_a_silent_host_is_no_death() {
    let network = Network::new();
    let mut agents = cluster(&network, 3).await;
    let mut events = agents[0].events();
    [1, 2].into_iter().for_each(|other| network.cut(addr(3), addr(other)));
    drop(agents.pop());
    let _restarted = namesake(&network, "n3", 9, &[1]).await;
    until(&agents[1], "the new address", |it| it.get("n3").unwrap().address == addr(50)).await;
    let mut kinds = std::iter::from_fn(|| events.try_next());
    assert!(!kinds.any(|it| matches!(it, EventItem::Event(it) if it.kind == EventKind::Died)));
}

/// The old address still leads to the node, as after a change of `advertise` alone.
#[tokio::test(start_paused = true)]
async fn restarted_member_is_not_its_own_original() {
    let network = Network::new();
    let seed = node_builder().name("n1").options(options(1)).crash_evidence(false);
    let seed = seed.transport(buffered(balanced(&network, 1, || 2))).spawn().await.unwrap();
    let start = async |advertised: u8, boot_epoch| {
        let node = node_builder().name("n2").transport(buffered(network.bind(addr(2)).unwrap()));
        let node = node.advertise(addr(advertised)).join([addr(1).to_string()]);
        node.options(Options { boot_epoch, ..options(2) }).spawn().await.unwrap()
    };
    let first = start(2, 1).await;
    until(&seed, "the first run", |members| members.len() == 2).await;
    first.abort().await;
    let _second = start(BALANCER, 2).await;
    until(&seed, "the new address", |it| it.get("n2").unwrap().address == addr(BALANCER)).await;
}
