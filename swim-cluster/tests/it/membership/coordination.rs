//! Tests the ring, the leader hint and the quorum check of a snapshot. Virtual time.

use std::time::Duration;

use crate::support::{
    addr, alive, builder, cluster, cluster_of, options, sized, state, sweep, until,
};
use swim_cluster::{MemberState, Node, Options};
use swim_transport::Network;
use tokio::time::sleep;

const STABLE: Duration = Duration::from_secs(10);

/// Returns the name of the leader in the view of each agent.
fn leaders(agents: &[Node]) -> Vec<Option<String>> {
    let leader = |agent: &Node| agent.members().leader(STABLE).map(|leader| leader.name.clone());
    agents.iter().map(leader).collect()
}

fn all(name: &str, agents: &[Node]) -> Vec<Option<String>> {
    vec![Some(name.to_owned()); agents.len()]
}

/// Returns the agents that lead a cluster of `expected` members in their own view.
fn leading(agents: &[Node], expected: usize) -> Vec<&str> {
    let leads = |agent: &&Node| agent.members().is_leader(STABLE, expected);
    agents.iter().filter(leads).map(Node::name).collect()
}

#[tokio::test(start_paused = true)]
async fn all_members_compute_the_same_ring() {
    let network = Network::new();
    let mut agents = Vec::new();
    for (number, weight, zone) in [(1, "1", "north"), (2, "0", "north"), (3, "many", "south")] {
        let agent = builder(&network, number).metadata([("weight", weight), ("zone", zone)]);
        agents.push(agent.spawn().await.expect("an agent"));
    }
    for agent in &agents {
        alive(agent, 3).await;
        assert_eq!(agent.members().ring(), agents[0].members().ring());
    }
    let ring = agents[0].members().ring();
    let mut owners = ring.owners("key", 3);
    owners.sort_unstable();
    assert_eq!(owners, ["n1", "n3"], "n2 has weight 0, and an invalid weight is 1");

    agents[1].update_metadata("weight", "2").await.unwrap();
    until(&agents[2], "a new ring", |members| members.ring() != ring).await;
    assert_eq!(agents[2].members().ring().owners("key", 3).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn leader_is_the_lowest_member_that_is_stable() {
    let network = Network::new();
    let mut agents = cluster(&network, 4).await;
    assert_eq!(leaders(&agents), [None, None, None, None], "nobody is stable yet");
    sleep(STABLE).await;
    assert_eq!(leaders(&agents), all("n1", &agents));
    assert_eq!(leading(&agents, 4), ["n1"]);

    // The next member leads as soon as the leader is dead.
    agents.remove(0).abort().await;
    for agent in &agents {
        state(agent, "n1", MemberState::Dead).await;
    }
    assert_eq!(leaders(&agents), all("n2", &agents));

    // The former leader returns, and leads again when it has been live for a while.
    let options = Options { boot_epoch: 2, ..options(1) };
    let returned = builder(&network, 1).join([addr(2).to_string()]).options(options);
    agents.push(returned.spawn().await.unwrap());
    for agent in &agents {
        alive(agent, 4).await;
    }
    sleep(STABLE / 2).await;
    assert_eq!(leaders(&agents[..3]), all("n2", &agents[..3]));
    assert_eq!(leading(&agents, 4), ["n2"]);
    sleep(STABLE).await;
    assert_eq!(leaders(&agents), all("n1", &agents));
}

#[tokio::test(start_paused = true)]
async fn restart_interrupts_stability_and_updates_do_not() {
    let network = Network::new();
    let mut agents = cluster(&network, 3).await;
    sleep(Duration::from_secs(60)).await;
    agents[0].update_metadata("role", "db").await.unwrap();
    sleep(Duration::from_secs(1)).await;
    let live_for = |agent: &Node| agent.members().get("n1").unwrap().live_for();
    assert!(live_for(&agents[1]) >= Duration::from_secs(60));

    // It returns before the others notice that it was away.
    agents.remove(0).abort().await;
    let options = Options { boot_epoch: 2, ..options(1) };
    let returned = builder(&network, 1).join([addr(2).to_string()]).options(options);
    let returned = returned.spawn().await.unwrap();
    alive(&returned, 3).await;
    sleep(Duration::from_secs(2)).await;
    assert!(live_for(&agents[0]) <= Duration::from_secs(3), "{:?}", live_for(&agents[0]));
    assert_eq!(leaders(&agents), all("n2", &agents));
}

/// Cuts the first members off from the others for a minute. Checks that only the larger side has
/// a quorum, and that its leader is the only one during the partition and afterwards.
async fn cut_off(count: u8, first: u8, seed: u64) {
    let context = format!("{first} of {count} cut off, seed {seed}");
    let network = Network::new();
    let agents = cluster_of(1..=count, |number| {
        let options = options(100 * seed + u64::from(number));
        builder(&network, number).options(options)
    })
    .await;
    sleep(2 * STABLE).await;
    for one in 1..=first {
        (first + 1..=count).for_each(|other| network.cut(addr(one), addr(other)));
    }
    sleep(Duration::from_secs(20)).await;
    let expected = usize::from(count);
    let next = format!("n{}", first + 1);
    for _ in 0..40 {
        for (agent, number) in agents.iter().zip(1..) {
            let members = agent.members();
            assert_eq!(members.has_quorum(expected), number > first, "{context}: n{number}");
        }
        assert_eq!(leading(&agents, expected), [next.as_str()], "{context}");
        sleep(Duration::from_secs(1)).await;
    }
    network.heal_all();
    let mut with_two_leaders = Duration::ZERO;
    for _ in 0..300 {
        let step = Duration::from_millis(100);
        sleep(step).await;
        if leading(&agents, expected).len() > 1 {
            with_two_leaders += step;
        }
    }
    // When the lead returns to the first member, the others notice it a moment apart.
    assert!(with_two_leaders < Duration::from_secs(1), "{context}: {with_two_leaders:?}");
    assert_eq!(leaders(&agents), all("n1", &agents), "{context}");
    assert!(agents.iter().all(|agent| agent.members().has_quorum(expected)), "{context}");
}

#[tokio::test(start_paused = true)]
async fn smaller_side_of_a_partition_does_not_lead() {
    for seed in sweep(0..3) {
        cut_off(5, 2, seed).await;
    }
}

#[tokio::test(start_paused = true)]
async fn isolated_leader_does_not_lead() {
    for seed in sweep(0..3) {
        cut_off(5, 1, seed).await;
        cut_off(3, 1, seed).await;
    }
}

/// The leader is declared dead and returns at once: for the others it is new, so it must not lead.
#[tokio::test(start_paused = true)]
async fn leader_that_was_declared_dead_steps_back() {
    for seed in sweep(0..5) {
        let network = Network::new();
        let agents = cluster_of(1..=5, |number| {
            let options = options(100 * seed + u64::from(number));
            builder(&network, number).options(options)
        })
        .await;
        sleep(2 * STABLE).await;
        (2..=5).for_each(|other| network.cut(addr(1), addr(other)));
        state(&agents[1], "n1", MemberState::Dead).await;
        network.heal_all();
        for agent in &agents {
            alive(agent, 5).await;
        }
        sleep(STABLE / 2).await;
        assert_eq!(leading(&agents, 5), ["n2"], "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_node_does_not_lead() {
    let network = Network::new();
    let agents = cluster(&network, 3).await;
    sleep(2 * STABLE).await;
    assert!(agents[0].members().is_leader(STABLE, 3));
    agents[0].abort().await;
    let members = agents[0].members();
    assert!(!members.is_leader(STABLE, 3) && !members.has_quorum(3));
}

#[tokio::test(start_paused = true)]
async fn members_that_left_are_not_missing() {
    let network = Network::new();
    let mut agents = cluster(&network, 4).await;
    agents.pop().unwrap().leave().await.unwrap();
    agents.pop().unwrap().abort().await;
    // The dead member is reaped, and counts as long as it is listed as failed.
    sleep(Duration::from_secs(sized(120, 600))).await;
    let side = agents[0].members().side();
    assert_eq!((side.live, side.known), (2, 3));
    assert!(agents[0].members().has_quorum(3) && !agents[0].members().has_quorum(4));
}
