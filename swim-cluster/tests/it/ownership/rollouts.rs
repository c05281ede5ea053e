//! Rolling changes of the name and the size of a group. Each member starts in standby.

use swim_cluster::Group;
use tokio::time::sleep;

use super::world::{SECOND, World, name};
use crate::support::sweep;

/// Restarts five members one by one with another group.
async fn roll_out(world: &mut World, group: Group) {
    (world.group, world.uses_standby) = (group, true);
    for number in (1..=5).rev() {
        world.drain(number).await;
        world.start(number).await;
        sleep(15 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn name_comes_and_goes_without_two_owners() {
    for seed in sweep(1..=10) {
        let mut world = World::settled(5, seed).await;
        for group in [Group::of(5).named("x"), Group::of(5).named("y"), Group::of(5)] {
            roll_out(&mut world, group).await;
            world.assert_settled();
            let times = world.take_times();
            println!("{:?}: {times:?}", world.group);
            assert!(times.iter().all(|it| it.several.is_zero()), "seed {seed}: {times:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn filter_keeps_foreign_standby_out_of_a_rollout() {
    let group = Group::of(5).among(|member| member.name != name(0));
    let mut world = World::settled_as(group.clone(), 5, 1).await;
    let _foreign = world.builder(0).standby(true).spawn().await.unwrap();
    roll_out(&mut world, group.named("x")).await;
    world.assert_each_job_runs_once();
    assert!(world.take_times().iter().all(|it| it.several.is_zero()));
}

#[tokio::test(start_paused = true)]
async fn group_scales_down_and_up_without_a_stop() {
    let mut world = World::settled_as(Group::of(5).named("x"), 5, 1).await;
    world.uses_standby = true;
    for (size, removed) in [(3, 4..=5), (2, 3..=3)] {
        for number in removed {
            world.drain(number).await;
        }
        world.group.set_size(size);
        sleep(15 * SECOND).await;
    }
    for (size, added) in [(3, 3..=3), (5, 4..=5)] {
        world.group.set_size(size);
        for number in added {
            world.start(number).await;
        }
        sleep(15 * SECOND).await;
    }
    world.assert_settled();
    let [lead, shard] = world.take_times();
    assert!(lead.none.is_zero() && lead.several.is_zero() && shard.several.is_zero(), "{lead:?}");
}

/// The survivors cannot tell this from a partition. So a quorum of all callers would stop them.
#[tokio::test(start_paused = true)]
async fn group_outlasts_the_kill_of_surplus_members() {
    let mut world = World::settled_as(Group::of(3).named("x"), 5, 1).await;
    for number in 3..=5 {
        world.remove(number).abort().await;
    }
    sleep(20 * SECOND).await;
    world.assert_settled();
}
