//! This host's services, their checks and their storage.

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
mod validation;
