//! Tests of members that get a new key, and miss the rest of its rotation. Virtual time.
#![cfg(feature = "seal")]

use std::time::Duration;

use swim_cluster::Node;
use swim_cluster::keys::{Key, KeyId, Keyring, Keys, Mode, write_private};
use swim_core::MemberState;
use swim_transport::Network;
use tempfile::TempDir;

use crate::support::encryption::new_key;
use crate::support::{alive, builder, state};

const MINUTE: Duration = Duration::from_secs(60);

struct Hosts {
    network: Network,
    folder: TempDir,
}

impl Hosts {
    /// Returns a cluster of `count` nodes with this key.
    async fn running(key: &Key, count: u8) -> (Self, Vec<Node>) {
        let hosts = Self { network: Network::new(), folder: tempfile::tempdir().unwrap() };
        let mut nodes = Vec::new();
        for number in 1..=count {
            hosts.write(number, &[key]);
            nodes.push(hosts.start(number).await);
        }
        for node in &nodes {
            alive(node, count.into()).await;
        }
        (hosts, nodes)
    }

    /// Replaces the keyring file of a host. The primary key is first.
    fn write(&self, number: u8, keys: &[&Key]) {
        let mut ring = Keyring::new(keys[0].clone());
        for key in keys {
            ring.install((*key).clone()).unwrap();
        }
        let path = self.folder.path().join(format!("keyring{number}"));
        write_private(&path, ring.to_text().as_bytes()).unwrap();
    }

    fn keys(&self, number: u8) -> Keys {
        Keys::read(self.folder.path().join(format!("keyring{number}"))).unwrap()
    }

    fn primary(&self, number: u8) -> KeyId {
        self.keys(number).ring().primary().id()
    }

    async fn start(&self, number: u8) -> Node {
        let directory = self.folder.path().join(format!("data{number}"));
        let builder = builder(&self.network, number).data_dir(directory);
        builder.seal(self.keys(number), Mode::Require).spawn().await.unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn rebooting_members_catch_up_with_a_rotation() {
    // The first host has no seeds. Two hosts can find each other with the old key.
    for absent in [&[4][..], &[1], &[1, 4]] {
        let (old, unused, new) = (new_key(), new_key(), new_key());
        let (hosts, nodes) = Hosts::running(&old, 4).await;
        let operator = &nodes[1];
        operator.install_key(&new).await.unwrap();
        operator.install_key(&unused).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        for number in absent {
            let node = &nodes[usize::from(*number) - 1];
            node.leave().await.unwrap();
            state(operator, node.name(), MemberState::Left).await;
        }
        operator.use_key(new.id(), false).await.unwrap();
        operator.remove_key(old.id(), false).await.unwrap();
        let mut returned = Vec::new();
        for number in absent {
            returned.push(hosts.start(*number).await);
        }
        for node in returned.iter().chain([operator]) {
            node.joined_within(MINUTE).await.unwrap();
            alive(node, 4).await;
        }
        assert!(absent.iter().all(|number| hosts.primary(*number) == new.id()), "{absent:?}");
        assert_eq!(operator.keys().await.unwrap().holding(old.id()), absent.len());
        assert_eq!(operator.remove_key(old.id(), false).await.unwrap().holding(old.id()), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn key_from_a_reload_counts_as_installed() {
    let (old, new) = (new_key(), new_key());
    let (hosts, nodes) = Hosts::running(&old, 2).await;
    hosts.write(2, &[&old, &new]);
    nodes[1].reload_keys(Mode::Require).await.unwrap();
    nodes[1].leave().await.unwrap();
    hosts.write(1, &[&new]);
    nodes[0].reload_keys(Mode::Require).await.unwrap();
    hosts.start(2).await.joined_within(MINUTE).await.unwrap();
    assert_eq!(hosts.primary(2), new.id());
}

#[tokio::test(start_paused = true)]
async fn refusal_brings_back_no_old_key() {
    let (old, new) = (new_key(), new_key());
    for edits in
        [&[&[&new, &old][..]][..], &[&[&old, &new], &[&new, &old]], &[&[&new], &[&new, &old]]]
    {
        let (hosts, nodes) = Hosts::running(&old, 2).await;
        for keys in edits {
            hosts.write(2, keys);
            nodes[1].reload_keys(Mode::Require).await.unwrap();
        }
        nodes[1].abort().await;
        hosts.start(2).await.joined_within(MINUTE).await.unwrap_err();
        assert_eq!(hosts.primary(2), new.id());
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_of_both_keys_changes_nothing() {
    let old = new_key();
    let (hosts, nodes) = Hosts::running(&old, 2).await;
    nodes[0].install_key(&new_key()).await.unwrap();
    nodes[1].leave().await.unwrap();
    hosts.write(1, &[&new_key()]);
    nodes[0].reload_keys(Mode::Require).await.unwrap();
    hosts.start(2).await.joined_within(MINUTE).await.unwrap_err();
    assert_eq!(hosts.primary(2), old.id());
}

#[tokio::test(start_paused = true)]
async fn cluster_does_not_follow_one_early_host() {
    let (old, new) = (new_key(), new_key());
    let (hosts, nodes) = Hosts::running(&old, 5).await;
    for (number, node) in (1..=2).zip(&nodes) {
        hosts.write(number, &[&old, &new]);
        node.reload_keys(Mode::Require).await.unwrap();
    }
    nodes[4].stop_for_restart().await.unwrap();
    hosts.write(5, &[&new]);
    hosts.start(5).await.joined_within(MINUTE).await.unwrap_err();
    assert!((1..=4).all(|number| hosts.primary(number) == old.id()));
    alive(&nodes[0], 4).await;
}

#[tokio::test(start_paused = true)]
async fn reloaded_wrong_key_is_checked_at_restart() {
    let wrong = new_key();
    let (hosts, nodes) = Hosts::running(&new_key(), 5).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    for (number, node) in (1..=2).zip(&nodes) {
        hosts.write(number, &[&wrong]);
        node.reload_keys(Mode::Require).await.unwrap();
        node.stop_for_restart().await.unwrap();
    }
    let restarted = [hosts.start(1).await, hosts.start(2).await];
    restarted[1].joined_within(MINUTE).await.unwrap_err();
    assert_eq!(restarted[0].members().live_count(), 2);
}
