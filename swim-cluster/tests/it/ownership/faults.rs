//! The times with two owners and with none. `--nocapture` prints those of the manual.

use swim_cluster::Group;
use tokio::time::sleep;

use super::world::{SECOND, Times, World};
use crate::support::{sized, sweep};

/// Causes a fault among five members, once for each seed. Returns the worst times of the leader and
/// of any shard together, until all is repaired.
async fn measure(name: &str, fault: impl AsyncFn(&mut World)) -> Times {
    let unnamed = measure_in(Group::of(5), name, &fault).await;
    unnamed.max(measure_in(Group::of(5).named("x"), &format!("{name}, named"), &fault).await)
}

async fn measure_in(group: Group, name: &str, fault: &impl AsyncFn(&mut World)) -> Times {
    let mut worst = [Times::default(); 2];
    for seed in 1..=sized(1, 20) {
        let mut world = World::settled_as(group.clone(), 5, seed).await;
        fault(&mut world).await;
        sleep(20 * SECOND).await;
        world.faults.iter().for_each(|it| it.set_loss(0.0));
        world.network.heal_all();
        sleep(40 * SECOND).await;
        world.assert_settled();
        let times = world.take_times();
        worst = [0, 1].map(|at| worst[at].max(times[at]));
        for (node, _) in world.members.values() {
            node.abort().await;
        }
    }
    println!("{name}: leader {:?}, shard {:?}", worst[0], worst[1]);
    worst[0].max(worst[1])
}

fn set_loss(world: &World, loss: f64) {
    world.faults.iter().for_each(|it| it.set_loss(loss));
}

#[tokio::test(start_paused = true)]
async fn planned_changes_never_overlap() {
    let join = async |world: &mut World| {
        world.uses_standby = true;
        world.start(0).await;
    };
    let join = measure("join in standby", join).await;
    let leave = measure("leave", async |world| world.drain(1).await).await;
    let restart = async |world: &mut World| {
        world.remove(1).stop_for_restart().await.unwrap();
        world.start(1).await;
    };
    for times in [join, leave, measure("restart", restart).await] {
        assert!(times.several.is_zero() && times.none < 2 * SECOND, "{times:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn join_without_standby_overlaps_briefly() {
    // The gossip of a join can reach one member late.
    let times = measure("join", async |world| world.start(0).await).await;
    assert!(times.several < 3 * SECOND && times.none < 2 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn crash_leaves_a_short_gap() {
    let times = measure("crash", async |world| world.remove(1).abort().await).await;
    assert!(times.several.is_zero() && times.none < 2 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn minority_stops_before_the_majority_starts() {
    let times = measure("partition", async |world| world.split(2)).await;
    assert!(times.several < 2 * SECOND && times.none < 8 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn minority_that_cannot_send_stops() {
    let times = measure("one-way loss", async |world| world.mute(2)).await;
    assert!(times.several < 2 * SECOND && times.none < 8 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn new_metadata_revives_no_minority() {
    let mute = async |world: &mut World| {
        world.mute(2);
        for load in 0..20 {
            world.members[&3].0.update_metadata("load", load.to_string()).await.unwrap();
            sleep(SECOND).await;
        }
    };
    let times = measure("one-way loss with new metadata", mute).await;
    assert!(times.several < 2 * SECOND && times.none < 8 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn restart_revives_no_minority() {
    for seed in sweep(1..=20) {
        let mut world = World::settled(5, seed).await;
        world.mute(2);
        sleep(20 * SECOND).await;
        world.take_changes();
        world.remove(5).stop_for_restart().await.unwrap();
        world.start(5).await;
        sleep(20 * SECOND).await;
        world.assert_each_job_runs_once();
        assert!(world.take_changes().0.iter().all(|gain| gain.member > 2), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn ack_restores_the_quorum_after_new_metadata() {
    let split = async |world: &mut World| {
        world.split(2);
        sleep(10 * SECOND).await;
        for (node, _) in world.members.values() {
            node.update_metadata("load", "1").await.unwrap();
        }
    };
    let times = measure("partition with new metadata", split).await;
    // The minority waits for an ack. Without acks, the gap would be over 14 s.
    assert!(times.several < 2 * SECOND && times.none < 10 * SECOND, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn packet_loss_drops_no_job() {
    let lossy = async |world: &mut World| {
        set_loss(world, 0.2);
        sleep(100 * SECOND).await;
    };
    assert_eq!(measure("20 % loss", lossy).await, Times::default());
}

#[tokio::test(start_paused = true)]
async fn minority_stops_under_packet_loss() {
    let split = async |world: &mut World| {
        set_loss(world, 0.2);
        sleep(10 * SECOND).await;
        world.split(2);
    };
    let times = measure("partition at 20 % loss", split).await;
    // Poor local health can delay the probe that ends the quorum of the minority.
    assert!(times.several < 10 * SECOND && times.none < 10 * SECOND, "{times:?}");
}
