//! Publishes the data that users can see: snapshots, history, contacts and log lines.

#[path = "../../../../swim-node/src/guard/contacts.rs"]
pub(crate) mod contacts;
#[path = "../../../../swim-node/src/view/failed_members.rs"]
pub(crate) mod failed_members;
#[path = "../../../../swim-node/src/view/history.rs"]
pub(crate) mod history;
#[path = "../../../../swim-node/src/view/isolation.rs"]
pub(crate) mod isolation;
#[path = "../../../../swim-node/src/view/log.rs"]
pub(crate) mod log;
#[path = "../../../../swim-node/src/view/mod.rs"]
pub(crate) mod snapshot;
