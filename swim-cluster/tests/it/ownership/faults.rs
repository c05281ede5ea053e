//! The times with two owners and with none. `--nocapture` prints those of the manual.

use tokio::time::sleep;

use super::world::{SECOND, Times, World};
use crate::support::{addr, sized};

/// Causes a fault among five members, once for each seed. Returns the worst times of the leader and
/// of any shard together, until all is repaired.
async fn measure(name: &str, fault: impl AsyncFn(&mut World)) -> Times {
    let mut worst = [Times::default(); 2];
    for seed in 1..=sized(1, 20) {
        let mut world = World::settled(5, seed).await;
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
    let mute = async |world: &mut World| {
        for (from, to) in [1, 2].into_iter().flat_map(|from| [3, 4, 5].map(|to| (from, to))) {
            world.network.cut_one_way(addr(from), addr(to));
        }
    };
    let times = measure("one-way loss", mute).await;
    assert!(times.several < 2 * SECOND && times.none < 8 * SECOND, "{times:?}");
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
