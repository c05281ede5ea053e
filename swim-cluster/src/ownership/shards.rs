//! Divides shards among the members of a group.

use std::fmt;
use std::sync::Arc;

use super::group::Group;
use super::owner::Owner;
use super::shard::Shard;
use super::shared::SharedTable;
use super::table::Table;
use crate::error::Stopped;
use crate::node::Node;
use crate::node::weak::WeakNode;

const MAX_SHARDS: u32 = 1 << 20;

/// # Divide shards
impl Node {
    /// Divides the shards from 0 to `count - 1` among the members that make this call with `group`.
    ///
    /// ```
    /// # use swim_cluster::{Group, Node};
    /// # async fn serve(_id: u32) {}
    /// # async fn example(node: Node) {
    /// let shards = node.shards(1024, Group::of(5).named("cache"));
    /// while let Ok(shard) = shards.gained().await {
    ///     tokio::spawn(async move { shard.run(serve(shard.id())).await });
    /// }
    /// # }
    /// ```
    ///
    /// Take about 100 shards for each member that the group may grow to. The owner of a shard is
    /// that of `id.to_be_bytes()` in the [ring](crate::Members::ring) of the callers, so weights
    /// and standby apply. A node gains its first shard once it has joined, and a majority is out of
    /// standby or the shards of another member have started.
    ///
    /// If members pass different counts, only the count with the most members out of standby works,
    /// or the lower one after a tie. Give each further set of shards its own [name](Group::named).
    ///
    /// The call is live until you drop the last [`Shards`] and the last [`Shard`]. Without a
    /// `Shards`, it also ends at the node's next gain, which your program cannot take.
    ///
    /// Shards that your program has not taken have no server, so call [`Shards::gained`] in a loop.
    ///
    /// The call starts a task, which ends with the last of those handles. That task runs on the
    /// caller's runtime, unless there is none or the node has its own thread.
    ///
    /// # Panics
    /// `count` is 0, or above 1,048,576.
    pub fn shards(&self, count: u32, group: Group) -> Shards {
        assert!((1..=MAX_SHARDS).contains(&count), "{count} shards are not 1 to {MAX_SHARDS}");
        let table = SharedTable::start(self, count, group);
        let taker = Arc::new(Taker(Arc::clone(&table)));
        Shards { count, table, _taker: taker, node: self.downgrade() }
    }
}

/// The shards of a group; from [`Node::shards`]. Clones share them. It does not keep the node
/// running.
#[derive(Clone)]
pub struct Shards {
    count: u32,
    table: Arc<SharedTable>,
    _taker: Arc<Taker>,
    node: WeakNode,
}

/// Notes in the table when the program can take no further shard.
struct Taker(Arc<SharedTable>);

impl Drop for Taker {
    fn drop(&mut self) {
        self.0.change(Table::close);
    }
}

impl Shards {
    /// Returns the shard of a key. The result is the same on every platform and in every release.
    pub fn of(&self, key: impl AsRef<[u8]>) -> u32 {
        shard_of(key.as_ref(), self.count)
    }

    /// Returns the member that owns a shard in this node's view. That also works in standby, and
    /// for an [observer](Group::as_observer).
    ///
    /// Returns `None` if no member owns the shard, and while this node cannot know the owner. That
    /// is so without a quorum, before the shards have started, with another count than the group's,
    /// just after a pause of the process, and after the node's stop.
    pub fn owner(&self, id: u32) -> Option<Owner> {
        self.table.current().owner(id).cloned()
    }

    /// Returns true if your program has a [`Shard`] of this ID that is not lost. Decline requests
    /// for other shards, because the sender's view can differ for a moment.
    pub fn holds(&self, id: u32) -> bool {
        self.table.current().is_held(id)
    }

    /// Waits for a shard that this node owns. Cancel safe.
    ///
    /// Your program has at most one [`Shard`] of an ID. If the node loses a shard and gains it
    /// again, this call returns it once you have dropped the lost one. A shard that you drop before
    /// its loss is returned again after a second.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn gained(&self) -> Result<Shard, Stopped> {
        let (id, tenure) = self.table.wait_for(Table::take_offer).await?;
        Ok(Shard::new(Arc::clone(&self.table), id, tenure))
    }

    /// Puts the node in [standby](Node::set_standby), and waits until your program has dropped or
    /// [handed over](Shard::hand_over) each [`Shard`]. Call it before you leave, and go on calling
    /// [`gained`](Self::gained) meanwhile.
    ///
    /// Use a timeout, because a handover waits while no member can take the shard.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn drain(&self) -> Result<(), Stopped> {
        self.node.upgrade().ok_or(Stopped)?.set_standby(true).await?;
        self.table.wait_for(|table| table.is_drained().then_some(())).await
    }
}

impl fmt::Debug for Shards {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shards").field("count", &self.count).finish_non_exhaustive()
    }
}

/// Users store data by this hash, so it must never change. It is FNV-1a, mixed once more because
/// the high bits of that are poor for short keys.
fn shard_of(key: &[u8], count: u32) -> u32 {
    let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = key.iter().fold(0xcbf2_9ce4_8422_2325, add);
    let hash = (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (((hash >> 32) * u64::from(count)) >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_of_a_key_never_changes() {
        let keys: [&[u8]; 5] = [b"", b"a", b"user-42", "größe".as_bytes(), &[255; 100]];
        assert_eq!(keys.map(|key| shard_of(key, 1)), [0; 5]);
        assert_eq!(keys.map(|key| shard_of(key, 1_000)), [521, 510, 37, 502, 725]);
        assert_eq!(
            keys.map(|key| shard_of(key, MAX_SHARDS)),
            [546_574, 535_321, 39_745, 526_641, 760_373]
        );
    }

    #[test]
    fn similar_keys_spread_evenly() {
        let mut sizes = [0; 64];
        for number in 0..64_000 {
            sizes[shard_of(format!("user-{number}").as_bytes(), 64) as usize] += 1;
        }
        assert!(sizes.iter().all(|size| (880..1_120).contains(size)), "{sizes:?}");
    }
}
