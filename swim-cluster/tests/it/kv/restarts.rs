//! The keys that the agent's handlers and streams get while a member restarts. Virtual time.

use std::time::Duration;

use swim_cluster::internal::LastingKeys;
use swim_cluster::{MemberState, Node, Options};
use swim_transport::Network;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::support::{addr, builder, options, spawn, state};

const SECOND: Duration = Duration::from_secs(1);

/// A node that follows the keys of the node 2.
struct Reader {
    network: Network,
    node: Node,
    changes: mpsc::UnboundedReceiver<String>,
    starts: u32,
}

impl Reader {
    /// Also returns the node 2, whose keys the reader has.
    async fn of(keys: &[&str]) -> (Self, Node) {
        let network = Network::new();
        let node = spawn(&network, 1).await;
        // The delay keeps the join and the keys apart.
        network.set_delay(addr(2), Duration::from_millis(5));
        let (mut lasting, (sender, changes)) = (LastingKeys::new(&node), mpsc::unbounded_channel());
        tokio::spawn(async move {
            let mut before = lasting.current();
            while let Some(now) = lasting.changed().await {
                for change in now.updates_since(&before, "").into_iter().flat_map(|it| it.changes) {
                    let sign = if change.value().is_some() { '+' } else { '-' };
                    let _ = sender.send(format!("{sign}{}", change.key()));
                }
                before = now;
            }
        });
        let mut reader = Self { network, node, changes, starts: 0 };
        let owner = reader.start_owner(keys).await;
        assert_eq!(reader.changes_in(20).await.len(), keys.len());
        (reader, owner)
    }

    async fn start_owner(&mut self, keys: &[&str]) -> Node {
        self.starts += 1;
        let options = Options { boot_epoch: self.starts, ..options(2) };
        let builder = builder(&self.network, 2).options(options);
        builder.initial_keys(keys.iter().map(|key| (*key, "v"))).spawn().await.unwrap()
    }

    async fn restart(&mut self, owner: Node, keys: &[&str]) -> Node {
        owner.stop_for_restart().await.unwrap();
        self.start_owner(keys).await
    }

    async fn changes_in(&mut self, seconds: u32) -> Vec<String> {
        sleep(seconds * SECOND).await;
        std::iter::from_fn(|| self.changes.try_recv().ok()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn restart_removes_only_keys_that_are_gone() {
    let (mut reader, owner) = Reader::of(&["ephemeral", "stored"]).await;
    let _owner = reader.restart(owner, &["stored"]).await;
    assert_eq!(reader.changes_in(2).await, ["-ephemeral"]);
    assert_eq!(reader.changes_in(60).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn services_may_follow_the_stored_keys() {
    let (mut reader, owner) = Reader::of(&["stored", "swim.service"]).await;
    let owner = reader.restart(owner, &["stored"]).await;
    sleep(2 * SECOND).await;
    owner.kv().set("swim.service", "v").await.unwrap();
    assert_eq!(reader.changes_in(60).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn new_write_waits_for_no_services() {
    let (mut reader, owner) = Reader::of(&["stored", "swim.service"]).await;
    let owner = reader.restart(owner, &["stored"]).await;
    assert_eq!(reader.changes_in(2).await, [""; 0]);
    owner.kv().set("new", "v").await.unwrap();
    assert_eq!(reader.changes_in(2).await, ["+new", "-swim.service"]);
}

#[tokio::test(start_paused = true)]
async fn restart_without_keys_removes_them_later() {
    let (mut reader, owner) = Reader::of(&["ephemeral"]).await;
    let _owner = reader.restart(owner, &[]).await;
    assert_eq!(reader.changes_in(14).await, [""; 0]);
    assert_eq!(reader.changes_in(2).await, ["-ephemeral"]);
}

#[tokio::test(start_paused = true)]
async fn leave_ends_the_wait_for_new_keys() {
    let (mut reader, owner) = Reader::of(&["ephemeral"]).await;
    let owner = reader.restart(owner, &[]).await;
    assert_eq!(reader.changes_in(2).await, [""; 0]);
    owner.leave().await.unwrap();
    assert_eq!(reader.changes_in(1).await, ["-ephemeral"]);
}

#[tokio::test(start_paused = true)]
async fn return_after_a_death_removes_at_once() {
    let (mut reader, owner) = Reader::of(&["ephemeral"]).await;
    owner.abort().await;
    state(&reader.node, "n2", MemberState::Dead).await;
    sleep(SECOND).await;
    let _owner = reader.start_owner(&[]).await;
    assert_eq!(reader.changes_in(1).await, ["-ephemeral"]);
}
