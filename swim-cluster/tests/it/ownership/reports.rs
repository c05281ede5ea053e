//! The log and the metrics of groups.

use std::future::pending;

use swim_cluster::{Group, Node};
use swim_transport::Network;
use tokio::time::sleep;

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
