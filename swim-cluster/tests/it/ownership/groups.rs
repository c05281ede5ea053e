//! The members that count in a group.

use std::future::pending;

use swim_cluster::{Group, LeaderWatch, Lost, Node};
use swim_transport::Network;
use tokio::time::{sleep, timeout};

use super::world::{SECOND, SHARDS, Times, World, name};
use crate::support::{addr, cluster, spawn, sweep};

fn named(size: usize) -> Group {
    Group::of(size).named("x")
}

/// Starts a member whose name sorts first, and that makes no call.
async fn bystander(world: &mut World) -> Node {
    world.builder(0).spawn().await.unwrap()
}

fn leader(watch: &mut LeaderWatch) -> Option<String> {
    watch.current().leader
}

#[tokio::test(start_paused = true)]
async fn bystander_takes_no_work_and_finds_the_leader() {
    for group in [Group::of(3), named(3)] {
        let mut world = World::settled_as(group.clone(), 3, 1).await;
        let admin = bystander(&mut world).await;
        let mut watch = admin.watch_leader_of(group);
        sleep(30 * SECOND).await;
        assert_eq!(world.take_times(), [Times::default(); 2]);
        assert_eq!(leader(&mut watch), Some(name(1)));
        assert_eq!(leader(&mut admin.watch_leader(10 * SECOND, 3)), Some(name(0)));
        world.remove(1).abort().await;
        let next = timeout(5 * SECOND, watch.wait_for(|it| it.leader == Some(name(2)))).await;
        assert!(!next.unwrap().unwrap().is_leader);
    }
}

#[tokio::test(start_paused = true)]
async fn serving_bystander_gives_a_minority_no_quorum() {
    for group in [Group::of(3), named(3)] {
        let mut world = World::settled_as(group, 3, 1).await;
        let _admin = bystander(&mut world).await;
        sleep(20 * SECOND).await;
        world.split(1);
        [2, 3].into_iter().for_each(|other| world.network.cut(addr(0), addr(other)));
        sleep(60 * SECOND).await;
        world.assert_each_job_runs_once();
        assert!(world.held(1).is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn restarted_member_counts_at_once_among_bystanders() {
    let mut world = World::settled_as(named(3), 3, 1).await;
    let mut bystanders = Vec::new();
    for number in 10..40 {
        bystanders.push(world.builder(number).spawn().await.unwrap());
    }
    sleep(5 * SECOND).await;
    world.remove(2).abort().await;
    sleep(2 * SECOND).await;
    world.start(2).await;
    sleep(SECOND).await;
    world.remove(3).abort().await;
    sleep(12 * SECOND).await;
    let [lead, shard] = world.take_times();
    assert!(lead.none.is_zero() && shard.none < 3 * SECOND, "{lead:?} {shard:?}");
}

#[tokio::test(start_paused = true)]
async fn late_calls_of_followers_interrupt_no_leader() {
    let mut world = World::settled(3, 1).await;
    for number in [2, 3] {
        world.drain(number).await;
        sleep(SECOND).await;
        let node = world.builder(number).spawn().await.unwrap();
        sleep(2 * SECOND).await;
        tokio::spawn(async move { node.lead(Group::of(3), pending).await });
        sleep(SECOND).await;
    }
    assert_eq!(world.take_times()[0], Times::default());
}

#[tokio::test(start_paused = true)]
async fn named_group_never_works_with_two_counts() {
    let nodes = cluster(&Network::new(), 3).await;
    let calls = [(0, 8), (1, 8), (1, 16), (2, 16)].map(|(at, it)| nodes[at].shards(it, named(3)));
    sleep(SECOND).await;
    assert_eq!(calls.each_ref().map(|it| it.owner(0).is_some()), [true, true, false, false]);
}

#[tokio::test(start_paused = true)]
async fn witness_in_standby_allows_a_failover() {
    let observer = || Some(Group::of(3).as_observer());
    for (group, call, is_witness) in [
        (Group::of(3), None, true),
        (Group::of(3), observer(), false),
        (Group::of(3), Some(named(3)), false),
        (named(3), None, false),
        (named(3), Some(named(3)), true),
        (named(3), Some(named(3).as_observer()), false),
    ] {
        let case = format!("{group:?} beside {call:?}");
        let mut world = World::settled_as(group, 2, 1).await;
        let third = world.builder(0).standby(true).spawn().await.unwrap();
        let _call = call.map(|group| third.shards(SHARDS, group));
        sleep(20 * SECOND).await;
        world.assert_each_job_runs_once();
        world.remove(1).abort().await;
        sleep(20 * SECOND).await;
        assert_eq!(world.held(2).len(), if is_witness { SHARDS as usize } else { 0 }, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn observer_finds_owners_and_gains_nothing() {
    let mut world = World::settled_as(named(3), 3, 1).await;
    let router = bystander(&mut world).await;
    // The second observer is on a node that also works.
    for node in [&router, &world.members[&2].0] {
        let shards = node.shards(SHARDS, named(3).as_observer());
        assert!(timeout(5 * SECOND, shards.gained()).await.is_err());
        assert!(world.held(2).iter().all(|id| shards.owner(*id).unwrap().name() == name(2)));
    }
    assert_eq!(world.take_times(), [Times::default(); 2]);
}

#[tokio::test(start_paused = true)]
async fn leader_of_named_group_outlasts_a_newcomer() {
    for seed in sweep(1..=20) {
        let mut world = World::settled_as(named(5), 4, seed).await;
        world.start(0).await;
        sleep(30 * SECOND).await;
        assert_eq!(world.take_times()[0], Times::default());
        for (node, _) in world.members.values() {
            let now = node.watch_leader_of(named(5)).current();
            assert_eq!((now.leader, now.is_leader), (Some(name(1)), node.name() == name(1)));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn leader_outlasts_the_loss_of_earlier_names() {
    for seed in sweep(1..=10) {
        let mut world = World::empty(named(5), seed);
        for numbers in [3..=5, 1..=2] {
            for number in numbers {
                world.start(number).await;
            }
            sleep(20 * SECOND).await;
        }
        world.take_times();
        let mut watch = world.members[&1].0.watch_leader_of(named(5));
        world.split(2);
        assert!(timeout(30 * SECOND, watch.wait_for(|it| it.is_leader)).await.is_err());
        assert_eq!((world.take_times()[0], leader(&mut watch)), (Times::default(), None));
    }
}

#[tokio::test(start_paused = true)]
async fn leader_outlasts_a_partition_from_bystanders() {
    for seed in sweep(1..=5) {
        let mut world = World::settled_as(named(3), 3, seed).await;
        let mut bystanders = Vec::new();
        for number in 4..=7 {
            bystanders.push(world.builder(number).spawn().await.unwrap());
        }
        sleep(10 * SECOND).await;
        world.split(3);
        sleep(20 * SECOND).await;
        world.network.heal_all();
        sleep(40 * SECOND).await;
        assert_eq!(world.take_times()[0], Times::default(), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn former_leader_does_not_take_the_lead_back() {
    for (seed, size) in sweep(1..=10).flat_map(|seed| [(seed, 1), (seed, 3)]) {
        let world = World::settled_as(named(size), 3, seed).await;
        world.split(1);
        sleep(30 * SECOND).await;
        world.network.heal_all();
        sleep(60 * SECOND).await;
        world.assert_settled();
        for (node, _) in world.members.values() {
            assert_eq!(leader(&mut node.watch_leader_of(named(size))), Some(name(2)), "{seed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_call_passes_on_without_an_event() {
    let nodes = cluster(&Network::new(), 3).await;
    sleep(10 * SECOND).await;
    let (mut events, mut watch) = (nodes[2].events(), nodes[2].watch_leader_of(Group::of(1)));
    let calls = [0, 1].map(|at| {
        let node = nodes[at].clone();
        tokio::spawn(async move { node.lead(Group::of(1), pending).await })
    });
    sleep(SECOND).await;
    assert_eq!(leader(&mut watch).unwrap(), "n1");
    calls[0].abort();
    sleep(SECOND).await;
    assert_eq!(leader(&mut watch).unwrap(), "n2");
    assert!(timeout(SECOND, events.next()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn size_changes_while_the_group_runs() {
    let world = World::settled(3, 1).await;
    world.group.set_size(7);
    sleep(SECOND / 100).await;
    assert_eq!(world.take_changes().1.len(), SHARDS as usize);
    world.group.set_size(5);
    sleep(SECOND).await;
    world.assert_settled();
    assert!(!world.take_times()[0].none.is_zero());
}

#[tokio::test(start_paused = true)]
async fn count_of_most_members_prevails() {
    let nodes = cluster(&Network::new(), 3).await;
    let first = nodes[0].shards(1, Group::of(1));
    let shard = first.gained().await.unwrap();
    let second = nodes[1].shards(2, Group::of(1));
    sleep(SECOND).await;
    assert!(first.holds(0) && second.owner(0).is_none(), "a tie goes to the lower count");
    let third = nodes[2].shards(2, Group::of(1));
    assert_eq!(shard.lost().await, Lost::OtherCount(2));
    sleep(SECOND).await;
    assert!(second.owner(0).is_some() && second.owner(0) == third.owner(0));
}

#[tokio::test(start_paused = true)]
async fn fifteen_named_jobs_fit() {
    let node = spawn(&Network::new(), 1).await;
    let group = |number: usize| Group::of(1).named(number.to_string());
    for number in 0..20 {
        let node = node.clone();
        tokio::spawn(async move { node.lead(group(number), pending).await });
    }
    sleep(20 * SECOND).await;
    // Without the feature `kv`, the list of extensions leaves room for one more.
    let leads = |it: &usize| node.watch_leader_of(group(*it)).current().is_leader;
    assert_eq!((0..20).filter(leads).count(), if cfg!(feature = "kv") { 15 } else { 16 });
}

#[tokio::test(start_paused = true)]
async fn call_without_room_waits_for_it() {
    let node = spawn(&Network::new(), 1).await;
    let call = |number: usize| node.shards(1_024, Group::of(1).named(number.to_string()));
    let mut all = Vec::from_iter((0..20).map(call));
    sleep(SECOND).await;
    assert_eq!(all.iter().filter(|it| it.owner(0).is_some()).count(), 11);
    all.drain(..15);
    sleep(SECOND).await;
    assert!(all.iter().all(|it| it.owner(0).is_some()));
}
