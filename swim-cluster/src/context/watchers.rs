//! Passes snapshots to the receivers of `Node::watch`.
//!
//! A send blocks its thread while the receiver is borrowed, and Tokio cannot say whether it is. So
//! each receiver has its own channel, and the sends happen on threads that have no other work. One
//! thread serves all receivers, and waits for the next change. Further ones start only if it is
//! stuck.
//!
//! Tokio's blocking pool does not suit the sends: a borrow would stop paused time, delay the end of
//! the runtime, and take a thread that the data directory needs.

use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use swim_node::Members;
use swim_transport::internal::{blocking, boxed};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{sleep, timeout};

use crate::context::NodeContext;
use crate::util::lock;

/// Time after which the sending threads count as stuck, and the pause if no thread starts.
const SEND_TIMEOUT: Duration = Duration::from_millis(100);
/// Time without a change after which the sending thread ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The receivers of one node.
pub(crate) struct Watchers {
    source: watch::Receiver<Members>,
    runtime: Handle,
    /// Whether a run must be repeatable, which it is not with further threads.
    must_replay: bool,
    /// `None` once the node has stopped.
    all: Mutex<Option<Vec<Arc<Watcher>>>>,
    ended: Notify,
}

impl Watchers {
    /// Starts to follow `source`, until its sender is dropped.
    pub(crate) fn start(
        node: &NodeContext,
        source: watch::Receiver<Members>,
        is_seeded: bool,
    ) -> Arc<Self> {
        // Only such a runtime can pause its time or repeat a run.
        let may_be_test =
            !node.has_own_thread && node.runtime.runtime_flavor() == RuntimeFlavor::CurrentThread;
        let watchers = Arc::new(Self {
            source,
            runtime: node.runtime.clone(),
            must_replay: is_seeded && may_be_test,
            all: Mutex::new(Some(Vec::new())),
            ended: Notify::new(),
        });
        if !watchers.must_replay {
            node.runtime.spawn(boxed(Forwarder(Arc::clone(&watchers)).run(may_be_test)));
        }
        watchers
    }

    /// Returns a new receiver.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Members> {
        // Locked first, so that a change is either in the snapshot or sent later.
        let mut all = lock(&self.all);
        let mut source = self.source.clone();
        let (sender, receiver) = watch::channel(source.borrow_and_update().clone());
        if self.must_replay {
            drop(all);
            self.runtime.spawn(boxed(forward_in_task(source, sender)));
        } else if let Some(all) = &mut *all {
            if all.len() == all.capacity() {
                all.retain(|watcher| !watcher.sender.is_closed());
                all.reserve(all.len());
            }
            let progress = Mutex::new(Progress { source, is_claimed: false });
            all.push(Arc::new(Watcher { sender, progress }));
        }
        receiver
    }

    /// Waits until the last snapshot needs the runtime no more. Only one caller may wait.
    pub(crate) async fn ended(&self) {
        self.ended.notified().await;
    }

    /// Returns the watchers that need a send, and that no thread serves yet.
    fn claim_outdated(&self) -> Vec<Arc<Watcher>> {
        let mut all = lock(&self.all);
        let Some(all) = &mut *all else { return Vec::new() };
        all.retain(|watcher| !watcher.sender.is_closed());
        all.iter().filter(|watcher| watcher.claim()).cloned().collect()
    }
}

/// The sending end of one receiver.
struct Watcher {
    sender: watch::Sender<Members>,
    progress: Mutex<Progress>,
}

struct Progress {
    /// Has seen the snapshot that was sent last.
    source: watch::Receiver<Members>,
    /// Whether a thread will send the latest snapshot. So a borrow blocks at most one thread.
    is_claimed: bool,
}

impl Watcher {
    /// Returns true if the caller must arrange a call of [`catch_up`](Self::catch_up).
    fn claim(&self) -> bool {
        let mut progress = lock(&self.progress);
        let is_due = !progress.is_claimed && progress.source.borrow().has_changed();
        progress.is_claimed |= is_due;
        is_due
    }

    /// Sends snapshots until the receiver has the latest. Blocks while that is borrowed.
    fn catch_up(&self) {
        while let Some(members) = self.next_or_release() {
            self.sender.send_replace(members);
        }
    }

    fn next_or_release(&self) -> Option<Members> {
        let Progress { source, is_claimed } = &mut *lock(&self.progress);
        let members = source.borrow_and_update();
        *is_claimed = members.has_changed();
        is_claimed.then(|| members.clone())
    }
}

/// Claimed watchers that wait for a thread.
#[derive(Clone)]
struct Queue(Arc<Mutex<Vec<Arc<Watcher>>>>);

impl Queue {
    fn new(watchers: Vec<Arc<Watcher>>) -> Self {
        Self(Arc::new(Mutex::new(watchers)))
    }

    fn len(&self) -> usize {
        lock(&self.0).len()
    }

    fn pop(&self) -> Option<Arc<Watcher>> {
        lock(&self.0).pop()
    }

    /// Lets the idle thread or a new one empty the queue, and then drop `token`. Returns that thread,
    /// or `None` if the system starts none.
    fn hand_over(&self, idle: Option<SendingThread>, token: &Token) -> Option<SendingThread> {
        let takes =
            |thread: &SendingThread| thread.0.send((self.clone(), Arc::clone(token))).is_ok();
        idle.filter(takes).or_else(|| SendingThread::start().filter(takes))
    }

    /// Returns when a thread has taken each watcher. Doubles the threads while they are stuck.
    async fn serve(self, idle: &mut Option<SendingThread>, may_be_paused: bool) {
        let mut threads = 1_usize;
        while self.len() > 0 {
            let ((done, ended), (hold, released)) =
                (oneshot::channel::<()>(), mpsc::channel::<()>());
            let token: Token = Arc::new((done, hold));
            let wanted = 0..threads.min(self.len());
            let mut busy =
                Vec::from_iter(wanted.map_while(|_| self.hand_over(idle.take(), &token)));
            drop(token);
            if busy.is_empty() {
                sleep(SEND_TIMEOUT).await;
                continue;
            }
            if may_be_paused {
                // Paused time does not advance while a blocking task runs.
                let wait = move || released.recv_timeout(SEND_TIMEOUT);
                drop(blocking::try_spawn(&Handle::current(), wait));
            }
            threads = 2 * busy.len();
            if timeout(SEND_TIMEOUT, ended).await.is_ok() {
                *idle = busy.pop();
            }
        }
    }
}

/// Shows by its drop that all threads are done with a queue.
type Token = Arc<dyn Send + Sync>;

/// A thread that empties queues. When this is dropped, it ends after its last one.
struct SendingThread(mpsc::Sender<(Queue, Token)>);

impl SendingThread {
    fn start() -> Option<Self> {
        let (sender, queues) = mpsc::channel::<(Queue, Token)>();
        let send = move || {
            while let Ok((queue, _token)) = queues.recv_timeout(IDLE_TIMEOUT) {
                while let Some(watcher) = queue.pop() {
                    watcher.catch_up();
                }
            }
        };
        thread::Builder::new().name("swim-watch".to_owned()).spawn(send).ok()?;
        Some(Self(sender))
    }
}

/// The task that starts the threads. The receivers end when it is dropped.
struct Forwarder(Arc<Watchers>);

impl Forwarder {
    async fn run(self, may_be_paused: bool) {
        let (mut source, mut idle) = (self.0.source.clone(), None);
        while source.changed().await.is_ok() {
            Queue::new(self.0.claim_outdated()).serve(&mut idle, may_be_paused).await;
        }
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        // The runtime may end right after the node, before the task has seen the last snapshot.
        let mut watchers = lock(&self.0.all).take().unwrap_or_default();
        watchers.retain(|watcher| watcher.claim());
        if !watchers.is_empty() {
            Queue::new(watchers).hand_over(None, &(Arc::new(()) as Token));
        }
        self.0.ended.notify_one();
    }
}

/// Forwards snapshots to one receiver without a thread. A borrow blocks the runtime.
async fn forward_in_task(mut source: watch::Receiver<Members>, sender: watch::Sender<Members>) {
    loop {
        tokio::select! {
            biased;
            () = sender.closed() => return,
            changed = source.changed() => if changed.is_err() { return },
        }
        let members = source.borrow_and_update().clone();
        sender.send_replace(members);
    }
}
