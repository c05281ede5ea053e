//! Runs jobs on the leader, or on the owners of shards. It sends no message of its own.
//!
//! A job is polled only right after its ownership was checked against the node's latest snapshot.
//! A notification alone would not do: after a pause of the process, the job can run before it.

mod group;
mod guard;
mod lead;
mod owner;
mod placement;
mod shard;
mod shards;
mod shared;
mod table;
mod view;

pub use group::Group;
pub use owner::{Fate, Lost, Owner};
pub use shard::Shard;
pub use shards::Shards;
