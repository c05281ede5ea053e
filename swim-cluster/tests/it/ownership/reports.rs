//! The log and the metrics of groups.

use std::future::pending;

use swim_cluster::{Group, Node};
use swim_transport::Network;
use tokio::time::{sleep, timeout};

use super::world::{SECOND, SHARDS, World};
use crate::support::log::Log;
use crate::support::{cluster, spawn};

fn count_lines(text: &str) -> usize {
    Log::lines().iter().filter(|line| line.contains(text)).count()
}

async fn metrics(node: &Node) -> Vec<String> {
    let all = node.info().await.unwrap().metrics().map(|it| it.to_string());
    all.filter(|it| it.starts_with("swim_group_")).collect()
}

#[tokio::test(start_paused = true)]
async fn missing_quorum_is_logged_once() {
    Log::start();
    let mut world = World::empty(Group::of(5), 1);
    for number in 1..=2 {
        world.start(number).await;
    }
    sleep(300 * SECOND).await;
    // Each node has two calls.
    assert_eq!([count_lines("no quorum"), count_lines("2 of 5 live, 3 needed")], [4, 4]);
    world.start(3).await;
    sleep(120 * SECOND).await;
    assert_eq!([count_lines("the group can work now"), count_lines("to spare")], [4, 0]);
    sleep(600 * SECOND).await;
    assert_eq!(count_lines("no member to spare: 3 of 5 live, 3 needed"), 6);
}

#[tokio::test(start_paused = true)]
async fn each_change_of_the_lead_is_logged() {
    Log::start();
    let mut world = World::settled_as(Group::of(3).named("x"), 3, 1).await;
    world.drain(1).await;
    sleep(20 * SECOND).await;
    let leaders = ["this node leads", r#"leads the group "n01""#, r#"leads the group "n02""#];
    assert_eq!(leaders.map(count_lines), [2, 2, 2]);
    assert_eq!(count_lines("quorum"), 0);
}

#[tokio::test(start_paused = true)]
async fn other_count_is_logged_once() {
    Log::start();
    let nodes = cluster(&Network::new(), 3).await;
    let _calls = [(0, 8), (1, 8), (2, 16)].map(|(at, count)| nodes[at].shards(count, Group::of(3)));
    sleep(120 * SECOND).await;
    assert_eq!(
        [count_lines("shards"), count_lines("16 shards and the group works with 8")],
        [1, 1]
    );
}

#[tokio::test(start_paused = true)]
async fn metrics_follow_each_call() {
    let world = World::settled_as(Group::of(3).named("x"), 3, 1).await;
    let expected = |leads: u8, held: usize, has_quorum: u8| {
        let (lead, shards) = (r#"call="lead",group="x""#, r#"call="shards",group="x",count="64""#);
        [
            format!("swim_group_leader{{{lead}}} {leads}.0"),
            format!("swim_group_shards_held{{{shards}}} {held}"),
            format!("swim_group_quorum{{{lead}}} {has_quorum}.0"),
            format!("swim_group_quorum{{{shards}}} {has_quorum}.0"),
        ]
    };
    let of = async |number| metrics(&world.members[&number].0).await;
    assert_eq!(of(1).await, expected(1, world.held(1).len(), 1));
    assert_eq!(of(2).await, expected(0, world.held(2).len(), 1));
    world.split(1);
    sleep(30 * SECOND).await;
    assert_eq!(of(1).await, expected(0, 0, 0));
    assert_eq!(of(2).await, expected(1, SHARDS as usize - world.held(3).len(), 1));
}

#[tokio::test(start_paused = true)]
async fn equal_calls_share_a_series_until_they_end() {
    let node = spawn(&Network::new(), 1).await;
    let lead = || node.lead(Group::of(1).named("a \"b\"\\\n"), pending);
    let lines = tokio::select! {
        biased;
        _ = async { tokio::join!(lead(), lead()) } => unreachable!(),
        lines = metrics(&node) => lines,
    };
    assert_eq!(lines[0], r#"swim_group_leader{call="lead",group="a \"b\"\\\n"} 0.0"#);
    assert_eq!((lines.len(), metrics(&node).await.len()), (2, 0));
}

#[tokio::test(start_paused = true)]
async fn missing_quorum_names_who_does_not_count() {
    Log::start();
    let nodes = cluster(&Network::new(), 3).await;
    let named = |name: &str| Group::of(3).named(name);
    let groups = [named("a"), named("b").among(|_| false), named("c").as_observer()];
    let _calls = groups.map(|group| nodes[0].shards(8, group));
    sleep(60 * SECOND).await;
    let lines = [
        "1 of 3 live, 2 needed; other live members that make no call for this group: 2 (check",
        "2 needed; `among` rejects this node; other live members that `among` rejects: 2",
        "0 of 3 live, 2 needed; this node is an observer, and does not count; other live",
    ];
    assert_eq!(lines.map(count_lines), [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn failed_members_put_no_blame_on_bystanders() {
    Log::start();
    let mut world = World::settled_as(Group::of(3).named("x"), 3, 1).await;
    let _bystander = world.builder(0).spawn().await.unwrap();
    for number in [2, 3] {
        world.remove(number).abort().await;
    }
    sleep(60 * SECOND).await;
    assert_eq!([count_lines("1 of 3 live, 2 needed"), count_lines("no call")], [2, 0]);
}

#[tokio::test(start_paused = true)]
async fn lasting_surplus_of_members_is_logged_once() {
    Log::start();
    let mut world = World::settled_as(Group::of(3).named("x"), 3, 1).await;
    world.start(4).await;
    sleep(12 * SECOND).await;
    world.drain(4).await;
    sleep(60 * SECOND).await;
    assert_eq!(count_lines("both sides"), 0);
    world.start(4).await;
    sleep(120 * SECOND).await;
    assert_eq!(count_lines("has 4 live members, but its size on this node is 3"), 8);
}

#[tokio::test(start_paused = true)]
async fn harmless_surplus_of_members_is_not_logged() {
    Log::start();
    for (size, members) in [(1, 3), (2, 3), (4, 5)] {
        let _world = World::settled_as(Group::of(size), members, 1).await;
    }
    assert_eq!(count_lines("both sides"), 0);
}

#[tokio::test(start_paused = true)]
async fn second_call_with_a_name_is_logged() {
    Log::start();
    let node = spawn(&Network::new(), 1).await;
    let (named, unnamed) = (|| Group::of(1).named("x"), || Group::of(1));
    let groups = [named(), named().as_observer(), named().as_observer(), unnamed(), unnamed()];
    let _calls = groups.map(|group| node.shards(8, group));
    let lead = || timeout(SECOND, node.lead(named(), pending));
    for _ in 0..2 {
        lead().await.unwrap_err();
    }
    assert_eq!(count_lines("already makes this call"), 0);
    let _second = node.shards(8, named());
    let _ = tokio::join!(lead(), lead());
    assert_eq!(count_lines("already makes this call"), 2);
}
