//! Shares a table of shards among its handles, and keeps it current.

use std::sync::{Arc, Mutex, MutexGuard, Weak};

use swim_transport::internal::boxed;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::group::Group;
use super::owner::{Lost, Owner};
use super::table::Table;
use super::view::{GroupView, Inputs};
use crate::context::NodeContext;
use crate::error::Stopped;
use crate::node::Node;
use crate::util::lock;

pub(super) struct SharedTable {
    table: Mutex<Table>,
    /// Notified after each change of the table.
    progress: Notify,
    /// Notified only when shards move, so that open handovers do not wake each other.
    moves: Notify,
    pub(super) runtime: Handle,
    pub(super) context: Arc<NodeContext>,
}

impl SharedTable {
    /// Creates the table, and starts its task.
    pub(super) fn start(node: &Node, count: u32, group: Group) -> Arc<Self> {
        // On the caller's runtime, the task ends the jobs even if the node's runtime is blocked.
        let callers = Handle::try_current().ok().filter(|_| !node.context.has_own_thread);
        let inputs = Inputs::new(node, &group);
        let shared = Arc::new(Self {
            table: Mutex::new(Table::new(GroupView::new(node, group, Some(count)), count)),
            progress: Notify::new(),
            moves: Notify::new(),
            runtime: callers.unwrap_or_else(|| node.context.runtime.clone()),
            context: Arc::clone(&node.context),
        });
        shared.runtime.spawn(boxed(Follower(Arc::downgrade(&shared)).run(inputs)));
        shared
    }

    /// Returns the table for the node's latest snapshot.
    pub(super) fn current(&self) -> MutexGuard<'_, Table> {
        let mut table = lock(&self.table);
        if table.refresh() {
            self.progress.notify_waiters();
            self.moves.notify_waiters();
        }
        table
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut Table)) {
        change(&mut lock(&self.table));
        self.progress.notify_waiters();
    }

    /// Waits until a shard has an owner other than this one. A stop or a doubt is no such move.
    pub(super) async fn moved_from(&self, id: u32, owner: &Owner) {
        loop {
            let moves = self.moves.notified();
            if self.current().owner(id).is_some_and(|it| it != owner) {
                return;
            }
            moves.await;
        }
    }

    /// Waits until `get` has a result. Cancel safe.
    pub(super) async fn wait_for<T>(
        &self,
        mut get: impl FnMut(&mut Table) -> Option<T>,
    ) -> Result<T, Stopped> {
        loop {
            let progress = self.progress.notified();
            {
                let mut table = self.current();
                if table.has_stopped() {
                    return Err(Stopped);
                }
                if let Some(result) = get(&mut table) {
                    return Ok(result);
                }
            }
            progress.await;
        }
    }
}

/// The task that refreshes the table while the program does not. It has no fixed tick, which would
/// cost more than an idle node.
struct Follower(Weak<SharedTable>);

impl Follower {
    async fn run(self, mut inputs: Inputs) {
        while let Some(shared) = self.0.upgrade() {
            let wait = shared.current().time_to_next_refresh();
            drop(shared);
            if inputs.changed(wait).await.is_err() {
                return;
            }
        }
    }
}

impl Drop for Follower {
    /// This also runs when the runtime ends.
    fn drop(&mut self) {
        if let Some(shared) = self.0.upgrade() {
            shared.change(|table| _ = table.lose_all(Lost::Stopped));
        }
    }
}
