//! Runs jobs on the leader, or on the owners of shards.
//!
//! Only a member with a live call owns work. Each node announces its calls in its own record, so
//! groups send no message of their own.
//!
//! A job is polled only right after its ownership was checked against the node's latest snapshot.
//! A notification alone would not do: after a pause of the process, the job can run before it.

mod announcement;
mod filtered;
mod group;
mod guard;
mod lead;
mod leader;
mod log;
mod offer;
mod owner;
mod placement;
mod roster;
mod shard;
mod shards;
mod shared;
mod table;
mod view;

pub use group::Group;
pub use leader::{LeaderWatch, Leadership};
pub use owner::{Fate, Lost, Owner};
pub use shard::Shard;
pub use shards::Shards;
