//! Keys and values of each member, replicated to all members. Needs the feature `kv`.
//!
//! Each member writes only its own keys, and reads those of all:
//!
//! ```
//! # async fn example(node: swim_cluster::Node) -> Result<(), Box<dyn std::error::Error>> {
//! let kv = node.kv();
//! kv.set("shard/7", "loading").await?;
//! kv.update(|batch| {
//!     batch.remove("shard/7");
//!     batch.set("shard/8", "ready");
//! })
//! .await?;
//!
//! kv.synced().await?;
//! for (member, value) in kv.find("shard/8") {
//!     println!("{member}: {value:?}");
//! }
//! let mut shards = kv.watch("shard/");
//! while let Some(update) = shards.next().await {
//!     println!("{}: {:?}", update.member, update.changes);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The crate [`swim_kv`] has the guarantees.

mod key_watch;
pub(crate) mod lasting_keys;
mod live_members;
mod member_change;
mod member_follower;
mod member_watch;
pub(crate) mod stored;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use swim_kv::Replicator;
pub use swim_kv::{
    Batch, Change, Copies, Limits, MAX_KEY, MAX_VALUE, Snapshot, Stats, Update, WriteError,
};
use swim_node::Stopped;
use swim_node::extension::Context;
use tokio::sync::watch;

use crate::diagnostics::Metric;
use crate::driver::kv_view::KvView;
use crate::node::Node;
pub use key_watch::Watch;
pub use live_members::{LiveMembers, LiveMembersWatch};
pub use member_change::{MemberChange, MemberChangeKind};
pub use member_watch::MemberWatch;

const MAX_FIRST_KEYS_TIMEOUT: Duration = Duration::from_secs(86_400);

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KvError {
    /// A limit is exceeded. Nothing has changed.
    #[error(transparent)]
    Refused(#[from] WriteError),
    /// The node does not replicate keys and values.
    #[error(
        "this node has no keys and values: they are turned off, the codec has no frames, or \
         metadata_limit leaves no room to announce them"
    )]
    Unavailable,
    /// The node has stopped, or is about to leave and accepts no further write.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// Reports a write that is too late for a leave like one after it.
fn refusal(error: WriteError) -> KvError {
    if error == WriteError::Leaving { Stopped.into() } else { error.into() }
}

/// # Keys and values
impl Node {
    /// Returns the [keys and values](crate::kv) of all members.
    pub fn kv(&self) -> Kv {
        Kv { node: self.clone() }
    }
}

/// The keys and values of all members; from [`Node::kv`]. It keeps the node running. Reads never
/// wait, and return what this node has received so far.
#[derive(Debug, Clone)]
pub struct Kv {
    node: Node,
}

impl Kv {
    /// Sets a key of this node.
    ///
    /// # Errors
    /// As for [`update`](Self::update).
    pub async fn set(
        &self,
        key: impl Into<String>,
        value: impl AsRef<[u8]>,
    ) -> Result<u64, KvError> {
        self.update(|batch| batch.set(key, value)).await
    }

    /// Sets a key of this node, which the node removes after `ttl`. Repeat the call to keep the
    /// key. [`Batch::remove_after`] has the rules.
    ///
    /// # Errors
    /// As for [`update`](Self::update).
    pub async fn set_with_ttl(
        &self,
        key: impl Into<String>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<u64, KvError> {
        self.update(|batch| batch.set_with_ttl(key, value, ttl)).await
    }

    /// Removes a key of this node, if it exists.
    ///
    /// # Errors
    /// As for [`update`](Self::update).
    pub async fn remove(&self, key: impl Into<String>) -> Result<u64, KvError> {
        self.update(|batch| batch.remove(key)).await
    }

    /// Changes several keys of this node. Readers see all of the changes or none, also if the call
    /// is [cancelled](crate#cancellation). Returns their version, which this node shows at once.
    ///
    /// # Errors
    /// A limit is exceeded, or the node has stopped. Nothing has changed.
    pub async fn update(&self, change: impl FnOnce(&mut Batch)) -> Result<u64, KvError> {
        let mut batch = Batch::default();
        change(&mut batch);
        self.call(|replicator, cx| replicator.write(cx, batch)).await?.map_err(refusal)
    }

    /// Reads the keys of this node and changes them, with no other write in between. Returns the
    /// result of `change`.
    ///
    /// ```
    /// # async fn example(kv: swim_cluster::kv::Kv) -> Result<(), swim_cluster::kv::KvError> {
    /// let released = kv.modify(|keys, batch| {
    ///     batch.remove_prefix("shard/");
    ///     keys.prefix("shard/").count()
    /// });
    /// println!("released {} shards", released.await?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// `change` runs in the node's task, so it must not block. If it panics, the caller does, and
    /// nothing has changed.
    ///
    /// # Errors
    /// As for [`update`](Self::update).
    pub async fn modify<R: Send + 'static>(
        &self,
        change: impl FnOnce(&Snapshot, &mut Batch) -> R + Send + 'static,
    ) -> Result<R, KvError> {
        let modified = self.call(|replicator, cx| {
            let keys = replicator.copies().of(cx.name().as_str()).cloned().unwrap_or_default();
            let mut batch = Batch::default();
            // The node would stop an extension that panics.
            let result = catch_unwind(AssertUnwindSafe(|| change(&keys, &mut batch)));
            result.map(|result| replicator.write(cx, batch).map(|_| result))
        });
        modified.await?.unwrap_or_else(|panic| resume_unwind(panic)).map_err(refusal)
    }

    /// Returns the error that [`update`](Self::update) would return now, and changes no key.
    pub async fn check(&self, batch: Batch) -> Result<(), KvError> {
        self.call(move |replicator, cx| replicator.check(cx, &batch)).await?.map_err(refusal)
    }

    /// Returns the data of a member, or `None` if it has written nothing. The data of a member that
    /// has died or left stays until the member restarts or is reaped.
    pub fn of(&self, member: &str) -> Option<Snapshot> {
        self.node.context.copies.borrow().of(member).cloned()
    }

    /// Returns the data of all members. O(1).
    pub fn all(&self) -> Copies {
        self.node.context.copies.borrow().clone()
    }

    /// Returns the live members whose data [is stale](Copies::is_stale), sorted by name.
    pub fn stale_members(&self) -> Vec<String> {
        self.node.outputs.kv_view.borrow().stale_members().map(str::to_owned).collect()
    }

    /// Returns each live member that has this key, with its value. Sorted by name.
    ///
    /// That includes the members in [standby](crate::Node::set_standby). To choose a member for
    /// work, check [`is_standby`](crate::MemberInfo::is_standby) too.
    pub fn find(&self, key: &str) -> Vec<(String, Vec<u8>)> {
        let (copies, members) = (self.all(), self.node.members());
        let is_live = |name| members.views().get(name).is_some_and(|it| it.state().is_live());
        let values = copies.iter().filter_map(|(name, snapshot)| Some((name, snapshot.get(key)?)));
        let values = values.filter(|(name, _)| is_live(name));
        values.map(|(name, value)| (name.to_owned(), value.to_vec())).collect()
    }

    /// Returns the keys with this prefix that exist, and then their changes.
    pub fn watch(&self, prefix: impl Into<String>) -> Watch {
        Watch::new(self.node.context.copies.clone(), prefix.into())
    }

    /// Follows one snapshot of the live members with their keys. For their single changes, use
    /// [`watch_members`](Self::watch_members). A member in [standby](crate::Node::set_standby) is
    /// live too, so leave it out of a list of servers:
    ///
    /// ```
    /// # async fn example(kv: swim_cluster::kv::Kv) -> Result<(), swim_cluster::Stopped> {
    /// let mut watch = kv.watch_live();
    /// loop {
    ///     let live = watch.changed().await?;
    ///     let serving = live.iter().filter(|(member, _)| !member.is_standby());
    ///     let urls: Vec<_> = serving.filter_map(|(_, keys)| keys.get("url")).collect();
    ///     println!("the servers are at {urls:?}");
    /// }
    /// # }
    /// ```
    pub fn watch_live(&self) -> LiveMembersWatch {
        let mut views = self.views();
        views.mark_changed();
        LiveMembersWatch(views)
    }

    /// Returns the live members with their keys, and then their joins, changes, restarts and
    /// departures. A change of keys is reported only if one of them begins with `prefix`.
    ///
    /// A member in [standby](crate::Node::set_standby) is live too. The start and the end of a
    /// standby are changes, so check [`is_standby`](crate::MemberInfo::is_standby) in each item.
    pub fn watch_members(&self, prefix: impl Into<String>) -> MemberWatch {
        self.watch_members_with_keys(prefix, Duration::ZERO)
    }

    /// Like [`watch_members`](Self::watch_members), but the join or restart of a member waits for
    /// its first key with this prefix. It waits until the member has been live for `timeout`, at
    /// most a day, and delays no item of another member. A process that departs meanwhile has no
    /// item, but the departure of its reported predecessor has one.
    pub fn watch_members_with_keys(
        &self,
        prefix: impl Into<String>,
        timeout: Duration,
    ) -> MemberWatch {
        MemberWatch::new(&self.node, prefix.into(), timeout.min(MAX_FIRST_KEYS_TIMEOUT))
    }

    /// Returns the members with their keys, for a reader that finds the changes itself. A borrow
    /// blocks the node, so clone the view at once.
    #[doc(hidden)]
    pub fn views(&self) -> watch::Receiver<KvView> {
        self.node.outputs.kv_view.clone()
    }

    /// Signals each new [view](Self::views), except those in which only members have changed.
    #[doc(hidden)]
    pub fn key_changes(&self) -> watch::Receiver<()> {
        self.node.outputs.key_changes.clone()
    }

    /// Waits until the node has joined, and has fetched the data that another member had then.
    /// Copies above a [limit](Limits) are not awaited.
    ///
    /// A node whose network fails before that keeps waiting, even if it reports all others dead. So
    /// you may want a timeout. It also keeps waiting if most members die before it has fetched
    /// their keys, until they return or are forced to leave. Cancel safe.
    ///
    /// The node waits only for members that it knows. If all seeds have just restarted without a
    /// data directory, it may know only those.
    ///
    /// # Errors
    /// The node has stopped, or has no keys and values.
    pub async fn synced(&self) -> Result<(), KvError> {
        self.node.joined().await?;
        let mut copies = self.node.context.copies.clone();
        copies.mark_unchanged();
        while !self.call(|replicator, _| replicator.is_synced()).await? {
            copies.changed().await.map_err(|_| Stopped)?;
        }
        Ok(())
    }

    /// Returns sizes and counters.
    ///
    /// # Errors
    /// The node has stopped, or has no keys and values.
    pub async fn stats(&self) -> Result<Stats, KvError> {
        self.call(|replicator, cx| replicator.stats(cx)).await
    }

    /// Returns the [`stats`](Self::stats) as metrics, for exporters.
    ///
    /// # Errors
    /// The node has stopped, or has no keys and values.
    pub async fn metrics(&self) -> Result<Vec<Metric>, KvError> {
        let stats = self.stats().await?;
        let refused = |count, labels| {
            let help = "Local writes, and keys of other members, that exceeded a limit.";
            Metric::counter("kv_refused", count, help).with_labels(labels)
        };
        Ok(vec![
            Metric::size("kv_members", stats.members, "Members whose keys the agent holds."),
            Metric::size("kv_keys", stats.keys, "Keys of all members."),
            Metric::size("kv_bytes", stats.bytes, "Bytes of the keys and values of all members."),
            Metric::size("kv_own_bytes", stats.own_bytes, "Bytes of this node's keys and values."),
            Metric::size(
                "kv_members_behind",
                stats.members_behind,
                "Members whose latest keys are being fetched.",
            ),
            Metric::size(
                "kv_members_stale",
                stats.members_stale,
                "Members whose latest keys and services do not arrive.",
            ),
            Metric::gauge(
                "kv_lag_seconds",
                stats.lag.as_secs_f64(),
                "Longest time for which this node has been waiting for a member's latest keys.",
            ),
            Metric::size(
                "kv_members_over_limit",
                stats.members_over_limit,
                "Members whose keys are outdated or missing here because of a size limit.",
            ),
            Metric::counter(
                "kv_versions_received",
                stats.versions_received,
                "New versions of other members' keys that were applied.",
            ),
            Metric::counter(
                "kv_frames_refused",
                stats.frames_refused,
                "Messages about keys that were unreadable, or had no valid signature.",
            ),
            refused(stats.refused_key, &[("limit", "key")]),
            refused(stats.refused_value, &[("limit", "value")]),
            refused(stats.refused_member_limit, &[("limit", "member")]),
            refused(stats.refused_total_limit, &[("limit", "total")]),
        ])
    }

    async fn call<R: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Replicator, &mut Context<'_>) -> R + Send + 'static,
    ) -> Result<R, KvError> {
        self.node.with_extension(call).await?.ok_or(KvError::Unavailable)
    }
}
