//! Jobs on the leader and on the owners of shards. Virtual time.

mod cache;
mod faults;
mod lead;
mod pauses;
mod shards;
mod world;
