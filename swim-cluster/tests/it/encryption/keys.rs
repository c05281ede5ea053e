//! Tests of key rotation and keyring files. Virtual time.
#![cfg(feature = "seal")]

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use crate::support::encryption::{
    changeable, counters, encrypted_cluster, new_key, suspected_members,
};
use crate::support::{Raw, alive, builder, cluster_of, options, state, until};
use swim_cluster::keys::{Keyring, Keys, KeysError, Mode, read_private, write_private};
use swim_cluster::{BroadcastError, EventItem, Node, Query};
use swim_core::{GossipMessage, Hop, MemberState, Notice, Said, Stamp, UserNotice, UserQuery};
use swim_transport::Network;
use tempfile::TempDir;
use tokio::time::sleep;

/// Starts an agent that reads its keys from the file `n<number>` in that directory.
async fn spawn_with_keyring_file(network: &Network, directory: &TempDir, number: u8) -> Node {
    let keys = Keys::read(directory.path().join(format!("n{number}"))).expect("a keyring");
    let builder = builder(network, number).seal(keys, Mode::Require);
    builder.options(options(number.into())).spawn().await.expect("an agent")
}

#[tokio::test(start_paused = true)]
async fn failed_member_blocks_rotation_until_forced() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let (old, new) = (new_key(), new_key());
    let (first, second) = (old.id(), new.id());
    let text = Keyring::new(old).to_text();
    let mut agents = Vec::new();
    for number in 1..=3 {
        write_private(&directory.path().join(format!("n{number}")), text.as_bytes()).unwrap();
        agents.push(spawn_with_keyring_file(&network, &directory, number).await);
    }
    alive(&agents[0], 3).await;
    alive(&agents[1], 3).await;
    agents[2].abort().await;
    state(&agents[0], "n3", MemberState::Dead).await;

    let report = agents[0].install_key(&new).await.unwrap();
    assert_eq!((report.holding(second), report.using(second), report.total()), (2, 0, 3));
    assert_eq!(report.silent.keys().collect::<Vec<_>>(), ["n3"]);
    let error = agents[1].use_key(second, false).await.unwrap_err().to_string();
    assert!(error.contains("n3 (dead)"), "{error}");
    assert_eq!(agents[0].keys().await.unwrap().using(first), 2, "nothing has changed");
    let report = agents[1].use_key(second, true).await.unwrap();
    assert_eq!((report.using(second), report.total()), (2, 3));
    let error = agents[0].remove_key(second, true).await.unwrap_err().to_string();
    assert!(error.contains("is in use"), "{error}");
    let error = agents[0].remove_key(first, false).await.unwrap_err().to_string();
    assert!(error.contains("removing key") && error.contains("n3 (dead)"), "{error}");
    assert_eq!(agents[0].remove_key(first, true).await.unwrap().holding(first), 0);
    assert_eq!(
        fs::read(directory.path().join("n1")).unwrap(),
        fs::read(directory.path().join("n2")).unwrap()
    );

    let lost = spawn_with_keyring_file(&network, &directory, 3).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(lost.members().len(), 1, "packets with the old key are rejected");
    assert!(counters(&agents[0]).await.refused_key > 0);
    lost.abort().await;
    fs::copy(directory.path().join("n1"), directory.path().join("n3")).unwrap();
    let back = spawn_with_keyring_file(&network, &directory, 3).await;
    for agent in [&back, &agents[0], &agents[1]] {
        alive(agent, 3).await;
    }
    let report = agents[0].keys().await.unwrap();
    assert_eq!((report.using(second), report.total(), report.silent.len()), (3, 3, 0));
}

#[tokio::test(start_paused = true)]
async fn reaped_member_still_blocks_rotation() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let (old, new) = (new_key(), new_key());
    let (first, second) = (old.id(), new.id());
    let ring = Keyring::new(old);
    let start = |number: u8, boot_epoch| {
        let builder = builder(&network, number).seal(changeable(&ring), Mode::Require);
        let options = swim_core::Options { boot_epoch, ..options(number.into()) };
        builder.options(options).data_dir(directory.path().join(format!("n{number}"))).spawn()
    };
    let mut agents = Vec::new();
    for number in 1..=4 {
        agents.push(start(number, 1).await.unwrap());
    }
    for agent in &agents {
        alive(agent, 4).await;
    }
    agents.pop().unwrap().abort().await;
    agents.pop().unwrap().abort().await;
    for agent in &agents {
        until(agent, "the dead members reaped", |members| members.len() == 2).await;
    }
    let refused = async |agent: &Node, who: &str| {
        let error = agent.use_key(second, false).await.unwrap_err().to_string();
        assert!(
            error.ends_with(&format!("not confirmed: {who} (`force` does it anyway)")),
            "{error}"
        );
    };
    let report = agents[0].install_key(&new).await.unwrap();
    assert_eq!((report.holding(second), report.total()), (2, 4));
    refused(&agents[0], "n3 (dead), n4 (dead)").await;
    assert_eq!(
        agents[0].info().await.unwrap().members_missing.count,
        0,
        "only a restart adds missing members"
    );

    // A member that returns confirms for itself. A member that was forced to leave is not waited
    // for.
    let back = start(3, 2).await.unwrap();
    alive(&agents[0], 3).await;
    back.install_key(&new).await.unwrap();
    refused(&agents[0], "n4 (dead)").await;
    // With a data directory, a restarted agent still knows the missing members.
    agents.remove(0).abort().await;
    let again = start(1, 2).await.unwrap();
    again.join(vec!["10.0.0.2:7946".to_owned()]).await.unwrap();
    alive(&again, 3).await;
    again.install_key(&new).await.unwrap();
    refused(&again, "n4 (dead)").await;
    again.force_leave("n4", false).await.unwrap();
    assert_eq!(again.use_key(second, false).await.unwrap().using(second), 3);
    assert_eq!(again.remove_key(first, false).await.unwrap().holding(first), 0);
}

#[tokio::test(start_paused = true)]
async fn rotation_waits_for_a_rebooting_member() {
    let (network, old, new) = (Network::new(), new_key(), new_key());
    let ring = Keyring::new(old.clone());
    let agents = cluster_of(1..=4, |number| {
        let options = options(number.into()).with_tombstone_retention(Duration::from_secs(300));
        builder(&network, number).options(options).seal(changeable(&ring), Mode::Require)
    });
    let agents = agents.await;
    let leave = async |at: usize| {
        agents[at].leave().await.unwrap();
        state(&agents[0], agents[at].name(), MemberState::Left).await;
    };
    leave(3).await;
    sleep(Duration::from_secs(60)).await;
    agents[0].install_key(&new).await.unwrap();
    for agent in &agents[..2] {
        let error = agent.use_key(new.id(), false).await.unwrap_err().to_string();
        assert!(error.contains("n4 (left, and may be rebooting: wait up to "), "{error}");
    }
    // Neither a later leave nor a repeated installation prolongs the wait.
    sleep(Duration::from_secs(200)).await;
    leave(2).await;
    agents[0].install_key(&new).await.unwrap();
    agents[0].use_key(new.id(), true).await.unwrap();
    let error = agents[0].remove_key(old.id(), false).await.unwrap_err().to_string();
    assert!(error.contains("n4 (left") && !error.contains("n3"), "{error}");
    sleep(Duration::from_secs(40)).await;
    assert_eq!(agents[0].remove_key(old.id(), false).await.unwrap().left.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn forced_leave_ends_the_wait_for_reboots() {
    for prune in [false, true] {
        let (network, ring, new) = (Network::new(), Keyring::new(new_key()), new_key());
        let agents = encrypted_cluster(&network, &ring, 2).await;
        agents[1].leave().await.unwrap();
        sleep(Duration::from_secs(1)).await;
        agents[0].install_key(&new).await.unwrap();
        agents[0].use_key(new.id(), false).await.unwrap_err();
        assert_eq!(agents[0].force_leave("n2", prune).await.unwrap(), MemberState::Left);
        agents[0].use_key(new.id(), false).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn restored_leave_blocks_rotation_only_for_retention() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let (ring, new) = (Keyring::new(new_key()), new_key());
    let retention = Duration::from_secs(30);
    let start = async |number: u8, name: &str| {
        let options = options(number.into()).with_tombstone_retention(retention);
        let builder = builder(&network, number).name(name).options(options);
        let builder = builder.data_dir(directory.path().join(name));
        builder.seal(changeable(&ring), Mode::Require).spawn().await.unwrap()
    };
    let (_seed, operator, old) = (start(1, "n1").await, start(2, "n2").await, start(3, "n3").await);
    alive(&operator, 3).await;
    old.leave().await.unwrap();
    state(&operator, "n3", MemberState::Left).await;
    let _successor = start(3, "successor").await;
    operator.stop_for_restart().await.unwrap();
    let operator = start(2, "n2").await;
    alive(&operator, 3).await;
    operator.install_key(&new).await.unwrap();
    let error = operator.use_key(new.id(), false).await.unwrap_err().to_string();
    assert!(error.contains("n3 (left"), "{error}");
    sleep(retention).await;
    operator.use_key(new.id(), false).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn rotation_in_a_larger_cluster_loses_no_member() {
    let network = Network::new();
    let (old, new) = (new_key(), new_key());
    let (first, second) = (old.id(), new.id());
    let agents = encrypted_cluster(&network, &Keyring::new(old), 8).await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    let error = agents[0].use_key(second, true).await.unwrap_err();
    assert_eq!(error.to_string(), format!("key {second} is not installed"));
    for _ in 0..2 {
        let report = agents[3].install_key(&new).await.unwrap();
        assert_eq!((report.holding(second), report.total()), (8, 8), "{report:?}");
    }
    assert_eq!(agents[5].use_key(second, false).await.unwrap().using(second), 8);
    assert_eq!(agents[2].remove_key(first, false).await.unwrap().holding(first), 0);
    let error = agents[2].remove_key(first, false).await.unwrap_err().to_string();
    assert!(error.contains("is not installed"), "{error}");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(suspected_members(&mut streams), BTreeSet::new());
    for agent in &agents {
        assert_eq!(counters(agent).await.refused_key, 0, "no packet was lost");
    }
}

#[tokio::test(start_paused = true)]
async fn unwritable_keyring_file_rejects_the_change() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let ring = Keyring::new(new_key());
    for number in 1..=2 {
        write_private(&directory.path().join(format!("n{number}")), ring.to_text().as_bytes())
            .unwrap();
    }
    let agents = [
        spawn_with_keyring_file(&network, &directory, 1).await,
        spawn_with_keyring_file(&network, &directory, 2).await,
    ];
    alive(&agents[0], 2).await;
    // Blocks the temporary file, which is written first.
    fs::create_dir(directory.path().join(".n2.new")).unwrap();
    let new = new_key();
    let report = agents[0].install_key(&new).await.unwrap();
    assert_eq!((report.holding(new.id()), report.total()), (1, 2));
    let why = report.members["n2"].refused.clone().unwrap();
    assert!(why.contains("cannot be written") && why.contains("n2"), "{why}");
    let error = agents[0].use_key(new.id(), false).await.unwrap_err().to_string();
    assert!(error.contains("n2"), "{error}");
    assert_eq!(agents[1].keys().await.unwrap().holding(new.id()), 1);
    let held = fs::read(directory.path().join("n2")).unwrap();
    assert_eq!(held, ring.to_text().as_bytes(), "the keyring file is unchanged");
}

/// Starts an agent that accepts changes, and `n2` with these keys.
async fn pair_with(network: &Network, keys: Keys) -> Vec<Node> {
    let both = [(1, changeable(keys.ring())), (2, keys)];
    cluster_of(both, |(number, keys)| builder(network, number).seal(keys, Mode::Require)).await
}

#[tokio::test(start_paused = true)]
async fn member_without_a_store_blocks_each_step() {
    let (network, [old, spare, new]) = (Network::new(), [(); 3].map(|()| new_key()));
    let mut ring = Keyring::new(old.clone());
    ring.install(spare.clone()).unwrap();
    let agents = pair_with(&network, ring.into()).await;
    let before = agents[0].keys().await.unwrap();
    for own_step in [
        agents[1].install_key(&new).await,
        agents[1].use_key(spare.id(), true).await,
        agents[1].remove_key(spare.id(), true).await,
    ] {
        assert!(matches!(own_step, Err(KeysError::NoStore)), "{own_step:?}");
    }
    // A step that changes nothing needs no store.
    assert_eq!(agents[1].install_key(&spare).await.unwrap(), before);

    let report = agents[0].install_key(&new).await.unwrap();
    assert!(report.unconfirmed(|keys| keys.holds(new.id()))["n2"].contains("`Keys::stored_by`"));
    let error = agents[0].use_key(new.id(), false).await.unwrap_err().to_string();
    assert!(error.contains("n2"), "{error}");
    assert_eq!(agents[0].use_key(spare.id(), false).await.unwrap().using(spare.id()), 1);
    let error = agents[0].remove_key(old.id(), false).await.unwrap_err().to_string();
    assert!(error.contains("n2"), "{error}");
    assert_eq!(agents[0].keys().await.unwrap().members["n2"], before.members["n2"]);
}

#[tokio::test(start_paused = true)]
async fn program_returns_with_the_keys_it_stored() {
    let (network, old, new) = (Network::new(), new_key(), new_key());
    let stored = Arc::new(Mutex::new(Keyring::new(old.clone())));
    let load = || {
        let (ring, stored) = (stored.lock().unwrap().clone(), Arc::clone(&stored));
        Keys::stored_by(ring, move |ring| {
            stored.lock().unwrap().clone_from(ring);
            Ok(())
        })
    };
    let agents = pair_with(&network, load()).await;
    agents[0].install_key(&new).await.unwrap();
    agents[0].use_key(new.id(), false).await.unwrap();
    assert_eq!(agents[0].remove_key(old.id(), false).await.unwrap().holding(old.id()), 0);
    agents[1].abort().await;

    let again = swim_core::Options { boot_epoch: 2, ..options(2) };
    let again = builder(&network, 2).options(again).seal(load(), Mode::Require);
    alive(&again.spawn().await.unwrap(), 2).await;
}

#[tokio::test(start_paused = true)]
async fn failing_store_of_a_program_changes_nothing() {
    type Store = fn(&Keyring) -> io::Result<()>;
    let stores: [(Store, _); 2] = [
        (|_| Err(io::Error::other("the vault is sealed")), "the vault is sealed"),
        (|_| panic!("a bug of the program"), "panicked"),
    ];
    for (store, why) in stores {
        let (network, new) = (Network::new(), new_key());
        let agents = pair_with(&network, Keys::stored_by(Keyring::new(new_key()), store)).await;
        for _ in 0..2 {
            let report = agents[0].install_key(&new).await.unwrap();
            assert!(report.unconfirmed(|keys| keys.holds(new.id()))["n2"].contains(why));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn key_queries_are_hidden_from_users() {
    let network = Network::new();
    let agents = encrypted_cluster(&network, &Keyring::new(new_key()), 2).await;
    let error = agents[0].query(Query::new("swim.keys")).await.unwrap_err();
    assert_eq!(error, BroadcastError::Reserved);
    let (mut events, mut queries) = (agents[1].events(), agents[1].queries());
    agents[0].install_key(&new_key()).await.unwrap();
    agents[0].query(Query::new("last")).await.unwrap();
    loop {
        match events.next().await.unwrap() {
            EventItem::Query(query) => break assert_eq!(query.name, "last"),
            EventItem::User(event) => panic!("{event:?}"),
            _ => {}
        }
    }
    let swim_cluster::QueryItem::Query(query) = queries.next().await.unwrap() else { panic!() };
    assert_eq!(query.event().name, "last");
}

#[tokio::test(start_paused = true)]
async fn plaintext_packet_cannot_change_keys() {
    let network = Network::new();
    let (one, other) = (new_key(), new_key());
    let mut ring = Keyring::new(one.clone());
    ring.install(other.clone()).unwrap();
    let agent = builder(&network, 1).seal(changeable(&ring), Mode::Send).spawn().await.unwrap();
    let raw = Raw::new(&network, 99);
    raw.introduce("raw", 1).await;
    for (number, request) in
        [(1, format!("use {}", other.id())), (2, format!("remove {}", other.id()))]
    {
        let mut query = UserQuery::new("swim.keys");
        (query.origin, query.payload) = ("raw".into(), request.into_bytes());
        let said = Said::Whole(UserNotice::Query(query.into()));
        let stamp = Stamp { ltime: number, id: number };
        let notices = vec![Notice { stamp, after: [].into(), said, hop: Hop::default() }];
        raw.send(1, &[GossipMessage::Notices { notices: notices.clone() }]);
        raw.ask(1, &[GossipMessage::Notices { notices }]).await;
    }
    sleep(Duration::from_secs(5)).await;
    let report = agent.keys().await.unwrap();
    assert_eq!((report.using(one.id()), report.holding(other.id())), (1, 1));
    assert_eq!(counters(&agent).await.key_queries_dropped, 4);
}

#[tokio::test(start_paused = true)]
async fn keyring_reload_applies_completely_or_not_at_all() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let (one, other) = (new_key(), new_key());
    let path = directory.path().join("n1");
    write_private(&path, Keyring::new(one.clone()).to_text().as_bytes()).unwrap();
    let agent = spawn_with_keyring_file(&network, &directory, 1).await;
    write_private(&path, b"rot13:secret\n").unwrap();
    let error = agent.reload_keys(Mode::Send).await.unwrap_err().to_string();
    assert!(error.contains("line 1") && !error.contains("secret"), "{error}");
    assert_eq!(agent.sealing(), Some(Mode::Require));
    write_private(&path, Keyring::new(other.clone()).to_text().as_bytes()).unwrap();
    agent.reload_keys(Mode::Send).await.unwrap();
    let report = agent.keys().await.unwrap();
    assert_eq!((report.using(other.id()), report.holding(one.id())), (1, 0));
    assert_eq!(agent.sealing(), Some(Mode::Send));
}

#[tokio::test(start_paused = true)]
async fn edited_keyring_is_not_overwritten_before_reload() {
    let (network, directory) = (Network::new(), tempfile::tempdir().unwrap());
    let (one, by_hand, new) = (new_key(), new_key(), new_key());
    let path = directory.path().join("n1");
    let mut ring = Keyring::new(one);
    write_private(&path, ring.to_text().as_bytes()).unwrap();
    let agent = spawn_with_keyring_file(&network, &directory, 1).await;
    ring.install(by_hand.clone()).unwrap();
    let edited = ring.to_text();
    // A partly written file too, because an editor may be saving it.
    for text in [&edited.as_bytes()[..edited.len() - 9], edited.as_bytes()] {
        write_private(&path, text).unwrap();
        let report = agent.install_key(&new).await.unwrap();
        assert_eq!((report.holding(new.id()), report.holding(by_hand.id())), (0, 0));
        let why = report.members["n1"].refused.clone().unwrap();
        assert!(why.contains("reload the keys") && why.contains("edited"), "{why}");
        assert_eq!(fs::read(&path).unwrap(), text, "the edited file is unchanged");
    }
    agent.reload_keys(Mode::Require).await.unwrap();
    let report = agent.install_key(&new).await.unwrap();
    assert_eq!((report.holding(new.id()), report.holding(by_hand.id())), (1, 1));
    let kept = Keys::read(&path).unwrap();
    assert!(kept.ring().get(by_hand.id()).is_some() && kept.ring().get(new.id()).is_some());
    // A file that already contains the change is accepted, because agents may share a file.
    let mut ring = kept.ring().clone();
    ring.use_key(new.id()).unwrap();
    write_private(&path, ring.to_text().as_bytes()).unwrap();
    assert_eq!(agent.use_key(new.id(), false).await.unwrap().using(new.id()), 1);
    // A deleted file is written again.
    fs::remove_file(&path).unwrap();
    agent.remove_key(by_hand.id(), false).await.unwrap();
    assert_eq!(Keys::read(&path).unwrap().ring().len(), 2);
}

#[test]
fn largest_limit_reads_the_whole_secret() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    write_private(&path, b"secret").unwrap();
    assert_eq!(**read_private(&path, usize::MAX).unwrap(), *b"secret");
}
