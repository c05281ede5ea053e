//! One shard that this node has gained.

use std::fmt;
use std::sync::Arc;

use swim_transport::internal::boxed;
use tokio::time::{Instant, sleep};

use super::guard::{CHECK_INTERVAL, RESTART_DELAY, START_DELAY, guarded};
use super::owner::{Fate, Lost, Owner};
use super::shared::SharedTable;
use super::table::{Handover, Tenure};
use crate::context::tasks::sleep_until;

/// One unbroken time as the owner of a shard; from [`Shards::gained`](crate::Shards::gained). Once
/// it is lost, it stays lost. It does not keep the node running.
#[must_use = "a shard that is dropped is gained again"]
pub struct Shard {
    table: Arc<SharedTable>,
    id: u32,
    tenure: Arc<Tenure>,
}

impl Shard {
    pub(super) fn new(table: Arc<SharedTable>, id: u32, tenure: Arc<Tenure>) -> Self {
        Self { table, id, tenure }
    }

    /// Returns the number of the shard.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Returns the owner before this node, and its fate as of now. `None` if there is no such
    /// member.
    ///
    /// After its start or an outage, this node cannot know that owner. It then names the member
    /// that the ring has in its place, which may never have held the shard.
    pub fn previous(&self) -> Option<(Owner, Fate)> {
        let owner = self.tenure.previous.clone()?;
        let fate = self.table.current().fate(&owner);
        Some((owner, fate))
    }

    /// Waits until the shard is lost, and returns the cause. Cancel safe.
    pub async fn lost(&self) -> Lost {
        self.tenure.lost.wait().await.clone()
    }

    /// Runs `job` while this node owns the shard, from half a second after the gain. Ownership is
    /// checked before each poll of the job, which is dropped at the first doubt.
    ///
    /// # Errors
    /// The shard was lost before the job had ended.
    pub async fn run<F: Future>(&self, job: F) -> Result<F::Output, Lost> {
        let job = async {
            let start = self.tenure.since + START_DELAY;
            if Instant::now() < start {
                sleep_until(&self.table.context, start).await;
            }
            job.await
        };
        let check = || {
            drop(self.table.current());
            self.tenure.lost.get().cloned().map_or(Ok(()), Err)
        };
        guarded(job, check, self.lost()).await
    }

    /// Waits until the shard is lost. Then calls `send` with its owner, ten times a second, until
    /// that succeeds. Returns the owner of the successful call. Without a quorum, it waits.
    /// When the owner changes again, an open call of `send` is dropped.
    ///
    /// `send` moves your data. The receiver should fail it unless it
    /// [holds](crate::Shards::holds) the shard. `examples/cache.rs` is a whole program.
    ///
    /// The result is `None` if the node has stopped, or if the shard has come back. In the second
    /// case, keep the data: [`gained`](crate::Shards::gained) returns the shard again, even if it
    /// is lost by then.
    pub async fn hand_over<E, F>(self, mut send: impl FnMut(Owner) -> F) -> Option<Owner>
    where
        F: Future<Output = Result<(), E>>,
    {
        self.lost().await;
        loop {
            let next = self.table.wait_for(|table| table.next_handover(self.id)).await;
            let Ok(Handover::To(owner)) = next else { return None };
            let is_sent = tokio::select! {
                biased;
                result = send(owner.clone()) => result.is_ok(),
                () = self.table.moved_from(self.id, &owner) => continue,
            };
            if is_sent {
                return Some(owner);
            }
            sleep_until(&self.table.context, Instant::now() + CHECK_INTERVAL).await;
        }
    }
}

impl Drop for Shard {
    fn drop(&mut self) {
        let id = self.id;
        self.table.change(|table| table.release(id));
        if self.tenure.lost.initialized() {
            return self.table.change(|table| table.offer(id));
        }
        // Without the delay, a job that fails at once would spin.
        let table = Arc::downgrade(&self.table);
        self.table.runtime.spawn(boxed(async move {
            sleep(RESTART_DELAY).await;
            if let Some(table) = table.upgrade() {
                table.change(|table| table.offer(id));
            }
        }));
    }
}

impl fmt::Debug for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, lost) = (self.id, self.tenure.lost.get());
        f.debug_struct("Shard").field("id", &id).field("lost", &lost).finish_non_exhaustive()
    }
}
