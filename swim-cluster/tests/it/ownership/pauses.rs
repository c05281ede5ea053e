//! Members that stand still. Each has a runtime of its own, which the test does not run.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use swim_cluster::{Group, Lost};
use swim_transport::Network;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio::time::{advance, sleep, timeout};

use super::world::{Loss, SECOND, SHARDS, World};
use crate::support::{addr, spawn, sweep};

const STEP: Duration = Duration::from_millis(20);

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().start_paused(true).build().unwrap()
}

/// Runs the runtimes in turn, so that their clocks keep pace.
fn run(runtimes: &[&Runtime], time: Duration) {
    for runtime in (0..time.as_millis() / STEP.as_millis()).flat_map(|_| runtimes) {
        runtime.block_on(async { sleep(STEP).await });
    }
}

/// Pauses the leader, whose jobs are due just before. Returns how many of these two jobs have
/// worked right after the pause, and the losses of shards.
fn pause(seed: u64, length: Duration) -> (u32, Vec<Loss>) {
    let (own, rest) = (runtime(), runtime());
    let mut world = own.block_on(async { World::empty(Group::of(3), seed) });
    own.block_on(world.start(1));
    // The others make their calls on a runtime that goes on.
    for number in [2, 3] {
        let node = rest.block_on(async { world.builder(number).spawn().await.unwrap() });
        rest.spawn(async move {
            let _shards = node.shards(SHARDS, Group::of(3));
            node.lead(Group::of(3), pending).await
        });
    }
    run(&[&own, &rest], 12 * SECOND);

    let (is_due, rounds) = (Arc::new(Notify::new()), Arc::new(AtomicU32::new(0)));
    let job = {
        let (is_due, rounds) = (Arc::clone(&is_due), Arc::clone(&rounds));
        async move || loop {
            is_due.notified().await;
            rounds.fetch_add(1, Relaxed);
        }
    };
    let (node, shard_job) = (world.members[&1].0.clone(), job.clone());
    let shard = own.block_on(async { node.shards(SHARDS, Group::of(3)).gained().await.unwrap() });
    own.spawn(async move { shard.run(shard_job()).await });
    own.spawn(async move { node.lead(Group::of(3), || job()).await });
    run(&[&own, &rest], 2 * SECOND + STEP * seed as u32);
    world.take_changes();

    is_due.notify_waiters();
    run(&[&rest], length);
    own.block_on(advance(length));
    run(&[&own, &rest], SECOND / 5);
    let late_rounds = rounds.load(Relaxed);
    run(&[&own, &rest], 20 * SECOND);
    assert!(!own.block_on(async { world.held(1) }).is_empty());
    (late_rounds, world.take_changes().1)
}

#[test]
fn due_job_does_not_work_after_long_pause() {
    for seed in sweep(1..=36) {
        let (rounds, losses) = pause(seed, 15 * SECOND);
        assert_eq!((rounds, &losses[0].cause), (0, &Lost::Absent), "seed {seed}");
    }
}

#[test]
fn short_pause_drops_no_job() {
    assert_eq!(pause(1, 2 * SECOND), (2, Vec::new()));
}

#[test]
fn jobs_end_while_only_the_node_is_blocked() {
    let (blocked, program) = (runtime(), runtime());
    let node = blocked.block_on(async { spawn(&Network::new(), 1).await });
    let shards = program.block_on(async { node.shards(1, Group::of(1)) });
    run(&[&blocked, &program], SECOND);
    program.block_on(async {
        let shard = shards.gained().await.unwrap();
        assert_eq!(timeout(10 * SECOND, shard.run(pending::<()>())).await, Ok(Err(Lost::Absent)));
    });
    drop(blocked);
    assert!(program.block_on(shards.gained()).is_err());
}

#[tokio::test(start_paused = true)]
async fn member_that_was_declared_dead_loses_its_shards() {
    // With a group of one, the lack of a quorum does not come first.
    let mut world = World::empty(Group::of(1), 1);
    for number in 1..=3 {
        world.start(number).await;
    }
    sleep(20 * SECOND).await;
    let held = world.held(3);
    world.take_changes();
    [1, 2].into_iter().for_each(|other| world.network.cut(addr(3), addr(other)));
    sleep(10 * SECOND).await;
    world.network.heal_all();
    sleep(30 * SECOND).await;
    world.assert_settled();
    let (_, losses) = world.take_changes();
    for id in held {
        assert!(losses.contains(&Loss { member: 3, id, cause: Lost::Absent }), "{losses:?}");
    }
}
