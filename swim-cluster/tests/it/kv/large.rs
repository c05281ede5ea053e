//! Keys of more members than one frame can list. Virtual time.

use std::time::Duration;

use swim_cluster::Node;
use swim_core::{GossipMessage, Member, MemberId};
use swim_kv::Replicator;
use swim_node::Extension as _;
use swim_transport::Network;
use tokio::time::{sleep, timeout};

use crate::support::{Raw, addr, builder, crowd, options, sized, skip_unless_sweep};

const MINUTE: Duration = Duration::from_secs(60);
/// A frame lists the heads of 2,048 members.
const TWO_PAGES: u16 = 2_200;

async fn spawn(network: &Network, number: u8) -> Node {
    // The crowd answers no probe.
    let mut quiet = options(number.into());
    quiet.gossip.base.probe_interval = 600_000;
    network.set_delay(addr(number), Duration::from_millis(5));
    builder(network, number).options(quiet).crash_evidence(false).spawn().await.unwrap()
}

/// Starts a node that lists further members with the longest names.
async fn spawn_with_crowd(network: &Network, count: u16) -> (Node, Vec<Member>) {
    let (node, mut members) = (spawn(network, 1).await, crowd(count));
    members.iter_mut().for_each(|it| it.id = MemberId(format!("{:x<255}", it.id.as_str())));
    Raw::new(network, 99).ask(1, &[GossipMessage::Sync { members: members.clone() }]).await;
    (node, members)
}

/// Gives a node one key of each member, which it does not pass on.
async fn give_keys(node: &Node, members: &[Member]) {
    let (mut frame, sender) = (vec![4], members[0].id.clone());
    for (history, member) in (1_u64..).zip(members) {
        let (history, incarnation) = (history.to_be_bytes(), member.incarnation.to_be_bytes());
        let (name, body) = (member.id.as_str().as_bytes(), b"\x01\x01\x01k\x02v\0");
        frame.extend([&[5][..], &history, &[1, 255], name, &incarnation, &[32], body].concat());
    }
    let given =
        node.with_extension(move |kv: &mut Replicator, cx| kv.on_frame(cx, &sender, &frame));
    given.await.unwrap();
    assert_eq!(copies(node), members.len());
}

fn copies(node: &Node) -> usize {
    node.kv().all().iter().count()
}

#[tokio::test(start_paused = true)]
async fn new_member_fetches_more_heads_than_one_frame() {
    let network = Network::new();
    let (first, members) = spawn_with_crowd(&network, sized(TWO_PAGES, 15_500)).await;
    give_keys(&first, &members).await;
    let new = spawn(&network, 2).await;
    timeout(MINUTE, new.kv().synced()).await.unwrap().unwrap();
    assert_eq!(copies(&new), members.len());
}

#[tokio::test(start_paused = true)]
async fn repair_and_pages_survive_large_gaps() {
    if skip_unless_sweep() {
        return;
    }
    let network = Network::new();
    let (first, members) = spawn_with_crowd(&network, 5_000).await;
    let second = spawn(&network, 2).await;
    first.kv().synced().await.unwrap();
    second.kv().synced().await.unwrap();
    sleep(MINUTE).await;
    give_keys(&first, &members).await;
    sleep(MINUTE).await;
    assert_eq!(copies(&second), members.len());

    // The network fails in the second page, and only one peer returns.
    let new = spawn(&network, 3).await;
    new.kv().views().wait_for(|view| view.copies.iter().count() > 2_100).await.unwrap();
    (1..=2).for_each(|old| network.cut(addr(old), addr(3)));
    assert!(timeout(MINUTE / 2, new.kv().synced()).await.is_err());
    first.abort().await;
    network.heal_all();
    timeout(3 * MINUTE, new.kv().synced()).await.unwrap().unwrap();
    assert_eq!(copies(&new), members.len());
}

#[tokio::test(start_paused = true)]
async fn new_members_do_not_end_each_others_pages() {
    if skip_unless_sweep() {
        return;
    }
    let network = Network::new();
    let (first, members) = spawn_with_crowd(&network, 5_000).await;
    let second = spawn(&network, 2).await;
    second.kv().synced().await.unwrap();
    first.kv().synced().await.unwrap();
    second.leave().await.unwrap();
    give_keys(&first, &members).await;
    let new = [spawn(&network, 3).await, spawn(&network, 4).await];
    let cut_in_first_page = async |node: &Node| {
        node.kv().views().wait_for(|view| view.copies.iter().count() > 0).await.unwrap();
        network.cut(addr(1), node.local_addr());
    };
    tokio::join!(cut_in_first_page(&new[0]), cut_in_first_page(&new[1]));
    new[0].join(vec![addr(4).to_string()]).await.unwrap();
    assert!(timeout(4 * MINUTE, new[0].kv().synced()).await.is_err(), "{}", copies(&new[0]));
    network.heal_all();
    timeout(3 * MINUTE, new[0].kv().synced()).await.unwrap().unwrap();
    assert_eq!(copies(&new[0]), members.len());
}

#[tokio::test(start_paused = true)]
async fn changes_during_first_fetch_cause_no_questions() {
    let network = Network::new();
    let (_first, new) = (spawn(&network, 1).await, spawn(&network, 2).await);
    new.watch().wait_for(|members| members.len() == 2).await.unwrap();
    let frames = async || new.info().await.unwrap().counters.frames_sent;
    let before = frames().await;
    let given = new.with_extension(|kv: &mut Replicator, cx| {
        (0..50).for_each(|_| kv.on_frame(cx, &"n1".into(), b"\x04\0unknown!\x02"));
        kv.is_synced()
    });
    assert_eq!(given.await.unwrap(), Some(false));
    assert!(frames().await - before < 5);
}
