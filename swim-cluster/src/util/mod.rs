//! Files, locks, panics and text, which know nothing of a node.

pub mod file;
mod mutex;
pub(crate) mod panics;
pub mod run;
pub(crate) mod text;

pub use mutex::lock;
