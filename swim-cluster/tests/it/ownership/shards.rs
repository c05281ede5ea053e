//! Gains, losses and handovers of shards.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::rc::Rc;

use swim_cluster::{Fate, Group, Lost, Shard, Shards, Stopped};
use swim_transport::Network;
use tokio::time::{Instant, sleep, timeout};

use super::world::{SECOND, SHARDS, World, name};
use crate::support::{builder, cluster, cluster_of, spawn};

async fn all_gained(shards: &Shards) -> Vec<Shard> {
    let mut gained = Vec::new();
    while let Ok(shard) = timeout(SECOND / 10, shards.gained()).await {
        gained.push(shard.unwrap());
    }
    gained
}

#[tokio::test(start_paused = true)]
async fn join_names_both_owners() {
    let mut world = World::settled(5, 1).await;
    world.start(6).await;
    sleep(5 * SECOND).await;
    world.assert_settled();
    let (gains, losses) = world.take_changes();
    assert!(!gains.is_empty());
    assert_eq!([gains.len(), losses.len()], [world.held(6).len(); 2]);
    for gain in gains {
        let loss = losses.iter().find(|it| it.id == gain.id).unwrap();
        assert_eq!(gain.previous, Some((name(loss.member), Fate::Running)));
        assert_eq!(loss.cause.to_string(), "the shard has moved to n06");
    }
}

#[tokio::test(start_paused = true)]
async fn gain_names_the_fate_of_the_owner() {
    for fate in [Fate::Left, Fate::Dead, Fate::Restarted] {
        let mut world = World::settled(5, 2).await;
        let (held, node) = (world.held(4), world.remove(4));
        let _restarted = match fate {
            Fate::Left => node.leave().await.map(|()| None).unwrap(),
            Fate::Restarted => {
                node.stop_for_restart().await.unwrap();
                Some(world.builder(4).standby(true).spawn().await.unwrap())
            }
            _ => {
                node.abort().await;
                None
            }
        };
        sleep(15 * SECOND).await;
        world.assert_settled();
        let (gains, losses) = world.take_changes();
        let previous = Vec::from_iter(gains.into_iter().map(|it| it.previous));
        assert_eq!(previous, vec![Some((name(4), fate)); held.len()]);
        assert!(fate == Fate::Left || losses.iter().all(|it| it.cause == Lost::Stopped));
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_restart_makes_another_owner() {
    let mut world = World::settled(5, 3).await;
    let (id, (observer, shards)) = (world.held(4)[0], world.members[&1].clone());
    let before = shards.owner(id).unwrap();
    world.members[&4].0.update_metadata("version", "2").await.unwrap();
    world.split(1);
    sleep(20 * SECOND).await;
    assert_eq!(shards.owner(id), None);
    world.network.heal_all();
    sleep(30 * SECOND).await;
    assert_eq!(shards.owner(id).as_ref(), Some(&before));
    assert_eq!(observer.shards(SHARDS, Group::of(5)).owner(id).as_ref(), Some(&before));

    world.remove(4).stop_for_restart().await.unwrap();
    world.start(4).await;
    sleep(5 * SECOND).await;
    let after = shards.owner(id).unwrap();
    assert!(after != before && after.name() == before.name());
}

#[tokio::test(start_paused = true)]
async fn minority_owns_nothing_until_the_repair() {
    let world = World::settled(5, 4).await;
    world.split(2);
    sleep(30 * SECOND).await;
    world.assert_each_job_runs_once();
    assert!(world.held(1).is_empty() && world.held(2).is_empty());
    assert!(world.take_changes().1.iter().all(|it| it.member <= 2 && it.cause == Lost::NoQuorum));
    world.network.heal_all();
    sleep(60 * SECOND).await;
    world.assert_settled();
}

#[tokio::test(start_paused = true)]
async fn gain_after_an_outage_names_the_stand_in() {
    let mut world = World::settled(7, 4).await;
    let of_leaver = world.held(7);
    world.split(2);
    sleep(30 * SECOND).await;
    world.drain(7).await;
    sleep(5 * SECOND).await;
    world.take_changes();
    world.network.heal_all();
    sleep(60 * SECOND).await;
    world.assert_settled();
    // The minority saw n07 as the last owner, but others have owned these shards since.
    let (mut gains, _) = world.take_changes();
    gains.retain(|it| it.member <= 2 && of_leaver.contains(&it.id));
    assert!(!gains.is_empty());
    for gain in gains {
        assert!(matches!(gain.previous, Some((_, Fate::Running))), "{gain:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn member_outside_the_group_only_finds_owners() {
    let mut world = World::empty(Group::of(3).among(|it| it.name != name(1)), 7);
    for number in 1..=4 {
        world.start(number).await;
    }
    sleep(20 * SECOND).await;
    world.assert_each_job_runs_once();
    assert!(world.held(1).is_empty());
    for id in world.held(2) {
        assert_eq!(world.members[&1].1.owner(id).unwrap().name(), name(2));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_program_sees_each_break_and_no_stale_gain() {
    let mut world = World::settled(3, 5).await;
    let (_, shards) = world.start_idle(4).await;
    sleep(5 * SECOND).await;
    let gained = all_gained(&shards).await;
    // While the program sleeps, n05 takes some of its shards and returns them. It also owns shards
    // of n02 for a while.
    world.start(5).await;
    sleep(2 * SECOND).await;
    let borrowed = world.held(5);
    world.drain(5).await;
    world.drain(2).await;
    sleep(2 * SECOND).await;
    world.start(2).await;
    sleep(2 * SECOND).await;
    assert!(all_gained(&shards).await.is_empty());
    let (broken, whole): (Vec<_>, Vec<_>) =
        gained.into_iter().partition(|it| borrowed.contains(&it.id()));
    assert!(!broken.is_empty() && whole.iter().all(|it| shards.holds(it.id())));
    for shard in broken {
        let id = shard.id();
        assert!(!shards.holds(id) && matches!(shard.run(async {}).await, Err(Lost::Moved(_))));
        drop(shard);
        let again = shards.gained().await.unwrap();
        assert_eq!((again.id(), again.previous().unwrap().0.name()), (id, "n05"));
    }
}

#[tokio::test(start_paused = true)]
async fn dropped_shard_returns_after_a_second() {
    let node = spawn(&Network::new(), 1).await;
    let (shards, started) = (node.shards(1, Group::of(1)), Instant::now());
    assert_eq!(
        shards.gained().await.unwrap().run(async { started.elapsed() }).await,
        Ok(SECOND / 2)
    );
    let shard = shards.gained().await.unwrap();
    assert_eq!((started.elapsed(), shard.previous()), (3 * SECOND / 2, None));
    assert_eq!((shards.owner(1), shards.holds(1)), (None, false), "there is no such shard");
    drop(node);
    assert_eq!(shard.lost().await, Lost::Stopped);
    assert_eq!(shards.gained().await.unwrap_err(), Stopped);
}

#[tokio::test]
async fn stop_during_a_check_is_no_absence() {
    for _ in 0..100 {
        let started = Instant::now();
        let node = builder(&Network::new(), 1).spawn_on_thread().await.unwrap();
        let shards = node.shards(1, Group::of(1));
        let shard = shards.gained().await.unwrap();
        let checks = std::thread::spawn(move || while shards.holds(0) {});
        drop(node);
        let lost = shard.lost().await;
        // A thread that a busy machine stalls for this long has an outdated snapshot.
        let may_have_stalled = started.elapsed() >= SECOND / 2;
        assert!(lost == Lost::Stopped || lost == Lost::Absent && may_have_stalled, "{lost:?}");
        checks.join().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn groups_of_one_node_are_independent() {
    let nodes = cluster(&Network::new(), 3).await;
    nodes[0].update_metadata("role", "db").await.unwrap();
    let [all, _second, _third] = [0, 1, 2].map(|at| nodes[at].shards(SHARDS, Group::of(3)));
    sleep(SECOND).await;
    let databases = nodes[0].shards(8, Group::of(1).among(|it| it.has_metadata("role", "db")));
    let (of_all, of_databases) = (all_gained(&all).await, all_gained(&databases).await);
    assert!((1..SHARDS as usize).contains(&of_all.len()) && of_databases.len() == 8);
    nodes[0].remove_metadata("role").await.unwrap();
    assert_eq!(of_databases[0].lost().await, Lost::NoQuorum);
    assert!(of_all.iter().all(|it| all.holds(it.id())));
}

#[tokio::test(start_paused = true)]
async fn first_member_out_of_standby_gets_nothing() {
    let network = Network::new();
    let nodes = cluster_of(1..=3, |number| builder(&network, number).standby(true)).await;
    let [shards, _second] = [0, 1].map(|at| nodes[at].shards(SHARDS, Group::of(3)));
    nodes[0].set_standby(false).await.unwrap();
    assert!(timeout(60 * SECOND, shards.gained()).await.is_err());
    nodes[1].set_standby(false).await.unwrap();
    assert!(timeout(SECOND, shards.gained()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_a_repeated_handover() {
    let nodes = cluster(&Network::new(), 2).await;
    let group = Group::of(1);
    let both = [0, 1].map(|at| nodes[at].shards(1, group.clone()));
    sleep(SECOND).await;
    let at = usize::from(both[0].owner(0).unwrap().name() == "n2");
    let (shard, tries) = (both[at].gained().await.unwrap(), Cell::new(0));
    let send = async |_| if tries.replace(tries.get() + 1) < 3 { Err(()) } else { Ok(()) };
    let drain = async { both[at].drain().await.map(|()| tries.get()) };
    let (to, drained) = tokio::join!(shard.hand_over(send), drain);
    assert_eq!((to.unwrap().name(), drained), (nodes[1 - at].name(), Ok(4)));
}

#[tokio::test(start_paused = true)]
async fn stuck_handover_follows_the_next_owner() {
    let nodes = cluster(&Network::new(), 3).await;
    let all = [0, 1, 2].map(|at| nodes[at].shards(1, Group::of(1)));
    sleep(SECOND).await;
    let owner =
        || nodes.iter().position(|it| it.name() == all[0].owner(0).unwrap().name()).unwrap();
    let (first, sent, open) = (owner(), RefCell::new(Vec::new()), Rc::new(()));
    let shard = all[first].gained().await.unwrap();
    let send = |to| {
        sent.borrow_mut().push(to);
        let open = Rc::clone(&open);
        async move {
            let _open = open;
            pending::<Result<(), ()>>().await
        }
    };
    let changes = async {
        for _ in 0..2 {
            nodes[owner()].set_standby(true).await.unwrap();
            sleep(SECOND).await;
            assert_eq!(sent.borrow().last(), all[0].owner(0).as_ref());
            assert_eq!(Rc::strong_count(&open), 2);
        }
        // Without any owner, the call stays open.
        nodes[owner()].set_standby(true).await.unwrap();
        sleep(SECOND).await;
        assert_eq!((sent.borrow().len(), Rc::strong_count(&open)), (2, 2));
        nodes[first].set_standby(false).await.unwrap();
    };
    assert_eq!(tokio::join!(shard.hand_over(send), changes).0, None);
    assert!(timeout(SECOND, all[first].gained()).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn restarted_member_serves_while_most_are_in_standby() {
    let mut world = World::settled(5, 1).await;
    for number in 3..=5 {
        world.members[&number].0.set_standby(true).await.unwrap();
    }
    for number in [2, 1] {
        sleep(5 * SECOND).await;
        world.remove(number).abort().await;
        world.start(number).await;
        sleep(20 * SECOND).await;
        world.assert_settled();
    }
}

#[tokio::test(start_paused = true)]
async fn call_ends_when_nobody_can_take_a_gain() {
    let nodes = cluster(&Network::new(), 3).await;
    let [first, second, third] = [0, 1, 2].map(|at| nodes[at].shards(SHARDS, Group::of(1)));
    sleep(SECOND).await;
    let kept = all_gained(&first).await;
    drop(first);
    assert!(timeout(10 * SECOND, kept[0].lost()).await.is_err());
    drop(second);
    assert!(matches!(kept[0].lost().await, Lost::Moved(Some(to)) if to.name() == "n3"));
    assert_eq!(all_gained(&third).await.len(), SHARDS as usize);
}

#[tokio::test(start_paused = true)]
async fn interrupted_handover_is_never_forgotten() {
    let node = spawn(&Network::new(), 1).await;
    let shards = node.shards(1, Group::of(1));
    let shard = shards.gained().await.unwrap();
    node.set_standby(true).await.unwrap();
    assert_eq!(shard.lost().await, Lost::Moved(None));
    node.set_standby(false).await.unwrap();
    assert_eq!(shard.hand_over(async |_| Ok::<_, ()>(())).await, None);
    // The shard is lost again before the program has taken it, and the data is still here.
    assert!(timeout(SECOND, shards.drain()).await.is_err());
    assert_eq!(shards.gained().await.unwrap().lost().await, Lost::Moved(None));
    assert_eq!(shards.drain().await, Ok(()));
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "0 shards are not 1 to 1048576")]
async fn zero_shards_are_rejected() {
    spawn(&Network::new(), 1).await.shards(0, Group::of(1));
}
