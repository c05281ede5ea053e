//! This host's services, their checks and their storage. Nothing here imports from `view`.

pub(crate) mod change_log;
pub(crate) mod checks;
mod edits;
mod monitor;
mod publisher;
pub(crate) mod registry;
mod restored;
pub(crate) mod running;
pub(crate) mod sources;
pub(crate) mod storage;
