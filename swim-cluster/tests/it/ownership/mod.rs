//! Jobs on the leader and on the owners of shards. Virtual time.

mod cache;
mod faults;
mod groups;
mod lead;
mod offers;
mod pauses;
mod reports;
mod rollouts;
mod shards;
mod world;
