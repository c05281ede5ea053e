//! Utilities that the crates above this one share with it. They are not part of the public API.

pub mod duration;
pub mod file;
pub mod home;
pub mod json;
mod right;
pub mod run;
#[cfg(feature = "_shell")]
pub mod shell;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use crate::discovery::host::host_name;
pub use right::Right;

/// Default port for datagrams and streams.
pub const DEFAULT_PORT: u16 = 7946;

/// Locks a mutex. No code panics while it holds a lock, so poisoning is ignored.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
