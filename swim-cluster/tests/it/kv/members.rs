//! The stream of members with their keys. Virtual time.

use std::time::Duration;

use swim_cluster::kv::{LiveMembers, MemberChangeKind, MemberWatch};
use swim_cluster::{MemberState, Node, Options};
use swim_transport::{Direction, Faulty, Network, Protocol};
use tokio::time::{sleep, timeout};

use crate::support::{addr, builder, cluster, options, over, skip_unless_sweep, spawn, state};

/// Returns the items until none has come for half a minute.
async fn read(watch: &mut MemberWatch) -> Vec<String> {
    let mut items = Vec::new();
    while let Ok(Some(it)) = timeout(Duration::from_secs(30), watch.next()).await {
        items.push(format!("{} {:?} {:?}", it.member.name, it.kind, it.changes));
    }
    items
}

async fn start(network: &Network, number: u8, boot_epoch: u32, key: &str) -> Node {
    let options = Options { boot_epoch, ..options(boot_epoch.into()) };
    builder(network, number).options(options).initial_keys([(key, "v")]).spawn().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn life_of_a_member_comes_in_order() {
    let network = Network::new();
    let reader = spawn(&network, 1).await;
    let mut watch = reader.kv().watch_members("s/");
    assert_eq!(read(&mut watch).await, ["n1 Joined []"]);
    // The delay keeps the join and the keys apart.
    network.set_delay(addr(2), Duration::from_millis(5));
    let node = start(&network, 2, 1, "s/1").await;
    assert_eq!(read(&mut watch).await, ["n2 Joined []", r#"n2 Changed ["s/1": Some("v")]"#]);
    node.kv().set("other", "v").await.unwrap();
    assert_eq!(read(&mut watch).await, [""; 0]);
    node.update_metadata("role", "db").await.unwrap();
    assert_eq!(read(&mut watch).await, ["n2 Changed []"]);

    node.abort().await;
    let node = start(&network, 2, 2, "s/2").await;
    let restart = [r#"n2 Restarted ["s/1": None]"#, r#"n2 Changed ["s/2": Some("v")]"#];
    assert_eq!(read(&mut watch).await, restart);
    node.abort().await;
    let last = watch.next().await.unwrap();
    assert_eq!((last.kind, last.keys.len()), (MemberChangeKind::Departed, 1));
    sleep(Duration::from_secs(400)).await;
    assert_eq!(read(&mut watch).await, [""; 0], "reaping is no second departure");
    drop(reader);
    assert_eq!(watch.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn slow_reader_gets_the_final_state() {
    for unread_events in [0, 700] {
        let network = Network::new();
        let reader = spawn(&network, 1).await;
        let (restarting, leaving) = (start(&network, 2, 1, "a").await, spawn(&network, 4).await);
        let mut watch = reader.kv().watch_members("");
        read(&mut watch).await;
        restarting.abort().await;
        let restarted = start(&network, 2, 2, "b").await;
        sleep(Duration::from_secs(5)).await;
        leaving.leave().await.unwrap();
        let _joined = spawn(&network, 3).await;
        for round in 0..=unread_events {
            restarted.update_metadata("round", round.to_string()).await.unwrap();
            sleep(Duration::from_millis(300)).await;
        }
        let merged = r#"n2 Restarted ["a": None, "b": Some("v")]"#;
        assert_eq!(read(&mut watch).await, [merged, "n4 Departed []", "n3 Joined []"]);
    }
}

#[tokio::test(start_paused = true)]
async fn many_unread_changes_are_no_restart() {
    if skip_unless_sweep() {
        return;
    }
    let network = Network::new();
    let (reader, writer) = (spawn(&network, 1).await, start(&network, 2, 1, "a").await);
    let mut watch = reader.kv().watch_members("");
    read(&mut watch).await;
    for round in 0..2_100 {
        writer.update_metadata("round", round.to_string()).await.unwrap();
        sleep(Duration::from_millis(200)).await;
    }
    assert_eq!(read(&mut watch).await, ["n2 Changed []"]);
}

#[tokio::test(start_paused = true)]
async fn departure_has_the_last_write() {
    let network = Network::new();
    let (mut nodes, mut readers) = (cluster(&network, 32).await, Vec::new());
    (1..=32).for_each(|number| network.set_delay(addr(number), Duration::from_millis(40)));
    sleep(Duration::from_secs(20)).await;
    let worker = nodes.pop().unwrap();
    for mut watch in nodes.iter().map(|node| node.kv().watch_members("")) {
        readers.push(tokio::spawn(async move {
            loop {
                let item = watch.next().await.unwrap();
                if item.kind == MemberChangeKind::Departed {
                    return item.keys.len();
                }
            }
        }));
    }
    worker.kv().set("checkpoint", vec![7; 30_000]).await.unwrap();
    worker.leave().await.unwrap();
    for reader in readers {
        assert_eq!(reader.await.unwrap(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn only_leave_with_missing_write_waits() {
    let network = Network::new();
    let nodes = cluster(&network, 3).await;
    let transport = Faulty::new(network.bind(addr(4)).unwrap(), 1);
    let (faults, reader) = (transport.faults(), over(transport, 4).spawn().await.unwrap());
    let mut watch = reader.kv().watch_members("");
    read(&mut watch).await;
    faults.block_protocol(Protocol::Tcp, Direction::Inbound);
    for node in &nodes[1..] {
        node.kv().set("checkpoint", vec![7; 3_000]).await.unwrap();
    }
    nodes[1].leave().await.unwrap();
    nodes[2].abort().await;
    state(&reader, "n3", MemberState::Dead).await;
    nodes[0].leave().await.unwrap();
    assert_eq!(read(&mut watch).await, ["n3 Departed []", "n1 Departed []", "n2 Departed []"]);
}

#[tokio::test(start_paused = true)]
async fn join_can_wait_for_the_first_keys() {
    let network = Network::new();
    let reader = start(&network, 1, 1, "s/1").await;
    let mut watch = reader.kv().watch_members_with_keys("s/", Duration::from_secs(3));
    read(&mut watch).await;
    network.set_delay(addr(3), Duration::from_millis(5));
    let _nodes = (start(&network, 2, 1, "other").await, start(&network, 3, 1, "s/3").await);
    assert_eq!(read(&mut watch).await, [r#"n3 Joined ["s/3": Some("v")]"#, "n2 Joined []"]);
}

#[tokio::test(start_paused = true)]
async fn restart_waits_for_the_first_keys_too() {
    let network = Network::new();
    let reader = start(&network, 1, 1, "s/1").await;
    network.set_delay(addr(2), Duration::from_millis(5));
    let mut node = start(&network, 2, 1, "s/a").await;
    let mut watch = reader.kv().watch_members_with_keys("s/", Duration::from_secs(3));
    read(&mut watch).await;
    for (epoch, key, item) in [
        (2, "s/b", r#"n2 Restarted ["s/a": None, "s/b": Some("v")]"#),
        (3, "other", r#"n2 Restarted ["s/b": None]"#),
    ] {
        node.stop_for_restart().await.unwrap();
        node = start(&network, 2, epoch, key).await;
        assert_eq!(read(&mut watch).await, [item]);
    }
}

#[tokio::test(start_paused = true)]
async fn restart_begins_the_wait_for_keys_anew() {
    let network = Network::new();
    let reader = start(&network, 1, 1, "s/1").await;
    let mut watch = reader.kv().watch_members_with_keys("s/", Duration::from_secs(10));
    read(&mut watch).await;
    let runs = async {
        let first = start(&network, 2, 1, "other").await;
        sleep(Duration::from_secs(8)).await;
        first.stop_for_restart().await.unwrap();
        let second = start(&network, 2, 2, "other").await;
        sleep(Duration::from_secs(8)).await;
        second.kv().set("s/2", "v").await.unwrap();
        second
    };
    let (items, _node) = tokio::join!(read(&mut watch), runs);
    assert_eq!(items, [r#"n2 Joined ["s/2": Some("v")]"#]);
}

#[tokio::test(start_paused = true)]
async fn same_metadata_and_keys_are_no_update() {
    let node = start(&Network::new(), 1, 1, "s/1").await;
    let set = async || {
        node.update_metadata("role", "db").await.unwrap();
        node.configure_metadata([("zone".to_owned(), "a".to_owned())].into()).await.unwrap();
        node.remove_metadata("missing").await.unwrap();
        (node.kv().set("s/1", "w").await.unwrap(), node.members().local().incarnation)
    };
    assert_eq!(set().await, set().await);
}

#[tokio::test(start_paused = true)]
async fn standby_is_a_change_of_the_member() {
    let network = Network::new();
    let nodes = cluster(&network, 2).await;
    let mut watch = nodes[0].kv().watch_members("");
    read(&mut watch).await;
    for is_standby in [true, false] {
        nodes[1].set_standby(is_standby).await.unwrap();
        let item = timeout(Duration::from_secs(1), watch.next()).await.unwrap().unwrap();
        assert_eq!((item.kind, item.member.is_standby), (MemberChangeKind::Changed, is_standby));
    }
    assert_eq!(read(&mut watch).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn snapshot_has_the_live_members_with_their_keys() {
    let network = Network::new();
    let reader = spawn(&network, 1).await;
    let mut watch = reader.kv().watch_live();
    let names = |live: &LiveMembers| {
        Vec::from_iter(
            live.iter().map(|(member, keys)| format!("{}:{}", member.name(), keys.len())),
        )
    };
    let first = watch.changed().await.unwrap();
    let writer = start(&network, 2, 1, "url").await;
    let second = watch.wait_for(|live| names(live) == ["n1:0", "n2:1"]).await.unwrap();
    writer.abort().await;
    let third = watch.wait_for(|live| live.get("n2").is_none()).await.unwrap();
    assert_eq!([&first, &third].map(names), [["n1:0"]; 2]);
    assert_eq!(second.get("n2").unwrap().1.get("url"), Some(&b"v"[..]));
    drop(reader);
    assert!(watch.wait_for(|_| false).await.is_err());
}
