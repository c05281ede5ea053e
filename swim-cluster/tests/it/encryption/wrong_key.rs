//! Tests of a first host, which has no seeds, and restarts with a wrong key. Virtual time.
#![cfg(feature = "seal")]

use std::path::PathBuf;
use std::time::Duration;

use swim_cluster::keys::{Keyring, Mode};
use swim_cluster::{Node, Options};
use swim_transport::Network;
use tokio::time::timeout;

use crate::membership::state::unused_dir;
use crate::support::encryption::{changeable, new_key};
use crate::support::{alive, builder, options};

const MINUTE: Duration = Duration::from_secs(60);

struct Hosts {
    network: Network,
    directory: PathBuf,
    starts: u32,
}

impl Hosts {
    /// Returns the nodes 2 and 3 of a cluster whose first host has stopped without a leave.
    async fn without_first(test: &str, ring: &Keyring) -> (Self, [Node; 2]) {
        let mut hosts = Self { network: Network::new(), directory: unused_dir(test), starts: 0 };
        let first = hosts.start(1, ring).await;
        let others = [hosts.start(2, ring).await, hosts.start(3, ring).await];
        alive(&first, 3).await;
        first.stop_for_restart().await.unwrap();
        (hosts, others)
    }

    async fn start(&mut self, number: u8, ring: &Keyring) -> Node {
        self.starts += 1;
        let options = Options { boot_epoch: self.starts, ..options(number.into()) };
        let builder = builder(&self.network, number).options(options);
        let builder = builder.data_dir(self.directory.join(number.to_string()));
        builder.seal(changeable(ring), Mode::Require).spawn().await.unwrap()
    }
}

async fn is_ready_within(node: &Node, time: Duration) -> bool {
    timeout(time, node.joined()).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn wrong_key_is_unready_until_members_stop() {
    let (mut hosts, others) = Hosts::without_first("key-stop", &Keyring::new(new_key())).await;
    let first = hosts.start(1, &Keyring::new(new_key())).await;
    assert!(!is_ready_within(&first, 10 * MINUTE).await);
    assert_eq!(first.info().await.unwrap().unreadable_by.names, ["n2", "n3"]);
    let error = first.joined_within(MINUTE).await.unwrap_err().to_string();
    assert!(error.ends_with("(n2, n3): check its key"), "{error}");
    for node in others {
        node.abort().await;
    }
    assert!(is_ready_within(&first, 2 * MINUTE).await);
    assert_eq!(first.info().await.unwrap().unreadable_by.count, 0);
}

#[tokio::test(start_paused = true)]
async fn foreign_agent_blocks_until_a_forced_leave() {
    let ring = Keyring::new(new_key());
    let (mut hosts, others) = Hosts::without_first("key-foreign", &ring).await;
    for node in others {
        node.abort().await;
    }
    let _foreign = hosts.start(2, &Keyring::new(new_key())).await;
    let first = hosts.start(1, &ring).await;
    assert!(!is_ready_within(&first, MINUTE).await);
    first.force_leave("n2", false).await.unwrap();
    assert!(first.info().await.unwrap().ready);
}

#[tokio::test(start_paused = true)]
async fn one_accepting_member_outweighs_a_rejection() {
    let ring = Keyring::new(new_key());
    let (mut hosts, others) = Hosts::without_first("key-outweighs", &ring).await;
    for node in others {
        node.abort().await;
    }
    let _foreign = hosts.start(2, &Keyring::new(new_key())).await;
    let first = hosts.start(1, &ring).await;
    assert!(!is_ready_within(&first, MINUTE).await);
    let _third = hosts.start(3, &ring).await;
    assert!(is_ready_within(&first, MINUTE / 6).await);
    assert_eq!(first.info().await.unwrap().unreadable_by.count, 0);
}
