//! Calls code of the embedding program, whose panics must not end the node.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Returns the result of a call, or `None` if it panics.
pub fn catch<T>(call: impl FnOnce() -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(result) => Some(result),
        Err(payload) => {
            // The value that a panic carries may panic again when it is dropped.
            if let Err(payload) = catch_unwind(AssertUnwindSafe(|| drop(payload))) {
                std::mem::forget(payload);
            }
            None
        }
    }
}
