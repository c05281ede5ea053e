//! Members that have joined, and offer to work only later.

use std::time::Duration;

use swim_cluster::{Group, Node};
use tokio::time::sleep;

use super::world::{SECOND, Times, World, name};
use crate::support::{addr, sweep};

/// The change by which a member offers to work.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    Call,
    EndOfStandby,
    Role,
}

const CHANGES: [Change; 3] = [Change::Call, Change::EndOfStandby, Change::Role];

fn groups(size: usize) -> [Group; 2] {
    let group = Group::of(size).among(|it| !it.has_metadata("role", "none"));
    [group.clone(), group.named("x")]
}

/// Starts all members of a group. Only this change is missing on n00, whose name sorts first.
async fn prepare(group: Group, size: u8, seed: u64, change: Change) -> (World, Node) {
    let mut world = World::empty(group, seed);
    for number in 1..size {
        world.start(number).await;
    }
    let role = if change == Change::Role { "none" } else { "worker" };
    let builder = world.builder(0).metadata([("role", role)]);
    let node = builder.standby(change == Change::EndOfStandby).spawn().await.unwrap();
    if change != Change::Call {
        world.call(0, &node);
    }
    sleep(20 * SECOND + Duration::from_millis(seed * 137)).await;
    world.assert_each_job_runs_once();
    world.take_times();
    (world, node)
}

async fn offer(world: &mut World, node: &Node, change: Change) {
    match change {
        Change::Call => world.call(0, node),
        Change::EndOfStandby => node.set_standby(false).await.unwrap(),
        Change::Role => node.update_metadata("role", "worker").await.unwrap(),
    }
}

/// Lets n00 offer to work just after a fault. It must take no work until the repair.
async fn offer_after(size: u8, fault: fn(&World)) {
    for (seed, change) in sweep(1..=10).flat_map(|seed| CHANGES.map(|it| (seed, it))) {
        for group in groups(size.into()) {
            let case = format!("{change:?} in {group:?}, seed {seed}");
            let (mut world, node) = prepare(group, size, seed, change).await;
            world.take_changes();
            fault(&world);
            sleep(3 * SECOND / 10).await;
            offer(&mut world, &node, change).await;
            sleep(20 * SECOND).await;
            assert!(world.take_changes().0.iter().all(|it| it.member != 0), "{case}");
            // With another member on its side, that one's work passes on as in any partition.
            if size == 3 {
                assert_eq!(world.take_times(), [Times::default(); 2], "{case}");
            }
            world.network.heal_all();
            sleep(40 * SECOND).await;
            world.assert_settled();
            for (node, _) in world.members.values() {
                node.abort().await;
            }
        }
    }
}

fn block(world: &World, last: u8, is_one_way: bool) {
    for (one, other) in (0..=last).flat_map(|one| (last + 1..5).map(move |other| (one, other))) {
        world.network.cut_one_way(addr(one), addr(other));
        if !is_one_way {
            world.network.cut_one_way(addr(other), addr(one));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn member_that_cannot_send_takes_no_work() {
    offer_after(3, |world| block(world, 0, true)).await;
}

#[tokio::test(start_paused = true)]
async fn member_that_is_cut_off_takes_no_work() {
    offer_after(3, |world| block(world, 0, false)).await;
}

#[tokio::test(start_paused = true)]
async fn ack_of_a_minority_gives_no_work() {
    offer_after(5, |world| block(world, 1, false)).await;
}

#[tokio::test(start_paused = true)]
async fn offer_outlasts_a_short_fault() {
    for (seed, change) in sweep(1..=10).flat_map(|seed| CHANGES.map(|it| (seed, it))) {
        let [_, group] = groups(3);
        let (mut world, node) = prepare(group, 3, seed, change).await;
        block(&world, 0, false);
        offer(&mut world, &node, change).await;
        sleep(SECOND).await;
        world.network.heal_all();
        sleep(5 * SECOND).await;
        world.assert_settled();
        let [_, shard] = world.take_times();
        assert!(shard.several.is_zero() && shard.none < 2 * SECOND, "{change:?} {seed} {shard:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn stability_counts_from_join_or_standby() {
    let [unnamed, named] = groups(3);
    for (group, change, leader) in [
        (unnamed.clone(), Change::Call, 0),
        (unnamed, Change::EndOfStandby, 1),
        (named, Change::Call, 1),
    ] {
        let (mut world, node) = prepare(group.clone(), 3, 1, change).await;
        offer(&mut world, &node, change).await;
        sleep(5 * SECOND).await;
        assert_eq!(node.watch_leader_of(group).current().leader, Some(name(leader)));
        assert!(world.take_times().iter().all(|it| it.several.is_zero() && it.none < SECOND));
    }
}
