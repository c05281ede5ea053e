//! Receivers of `Node::watch` whose node has no seed, and so updates them from other threads.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};
use std::thread::ThreadId;
use std::time::Duration;

use swim_cluster::{MemberState, Members, Node};
use swim_transport::Network;
use tokio::time::{Instant, timeout};

use crate::support::{addr, node_builder};

const MINUTE: Duration = Duration::from_secs(60);

async fn unseeded() -> Node {
    let transport = Network::new().bind(addr(1)).unwrap();
    node_builder().name("n1").transport(transport).spawn().await.unwrap()
}

fn has_left(members: &Members) -> bool {
    members.local().state == MemberState::Left
}

#[tokio::test(start_paused = true)]
async fn borrows_across_awaits_block_only_their_receivers() {
    let node = unseeded().await;
    let (mut before, mut held, mut after) =
        (node.watch(), [(); 5].map(|()| node.watch()), node.watch());
    let borrows = held.each_ref().map(|it| it.borrow());
    node.update_metadata("role", "db").await.unwrap();
    tokio::time::sleep(MINUTE).await;
    node.leave().await.unwrap();
    before.wait_for(has_left).await.unwrap();
    after.wait_for(has_left).await.unwrap();

    drop(borrows);
    for watch in &mut held {
        while watch.changed().await.is_ok() {}
        assert!(has_left(&watch.borrow()));
    }
}

#[tokio::test(start_paused = true)]
async fn paused_time_waits_for_the_snapshot() {
    let node = unseeded().await;
    let (mut watch, start) = (node.watch(), Instant::now());
    for round in 0..5 {
        node.update_metadata("round", round.to_string()).await.unwrap();
        timeout(MINUTE, watch.changed()).await.unwrap().unwrap();
    }
    assert!(start.elapsed() < Duration::from_secs(1));
}

#[test]
fn last_snapshot_arrives_after_the_runtime_ends() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut watch = runtime().block_on(async {
        let node = unseeded().await;
        let watch = node.watch();
        node.leave().await.unwrap();
        watch
    });
    runtime().block_on(async { while watch.changed().await.is_ok() {} });
    assert!(has_left(&watch.borrow()));
}

#[tokio::test(start_paused = true)]
async fn many_changes_start_few_threads() {
    /// Notes the threads that wake it.
    #[derive(Default)]
    struct Senders(Mutex<HashSet<ThreadId>>);

    impl Wake for Senders {
        fn wake(self: Arc<Self>) {
            self.0.lock().unwrap().insert(std::thread::current().id());
        }
    }

    let (node, senders) = (unseeded().await, Arc::new(Senders::default()));
    let (mut watch, waker) = (node.watch(), Waker::from(Arc::clone(&senders)));
    for round in 0..200 {
        watch.mark_unchanged();
        let mut changed = std::pin::pin!(watch.changed());
        let _ = changed.as_mut().poll(&mut Context::from_waker(&waker));
        node.update_metadata("round", round.to_string()).await.unwrap();
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // On a busy machine, a thread can count as stuck.
    let threads = senders.0.lock().unwrap().len();
    assert!((1..50).contains(&threads), "{threads} threads");
}
