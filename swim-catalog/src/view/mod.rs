//! The instances of the cluster, and the choice among them. Nothing here imports from `local`.

mod by_member;
pub(crate) mod certainty;
pub(crate) mod dead;
pub(crate) mod dead_file;
pub(crate) mod follower;
pub(crate) mod index;
mod key;
pub(crate) mod listing;
pub(crate) mod live_file;
pub(crate) mod member_versions;
pub(crate) mod missed_deploys;
pub(crate) mod roles;
pub(crate) mod selection;
pub(crate) mod watch;
