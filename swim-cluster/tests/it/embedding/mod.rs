//! Handles, runtimes, seeded tests and the examples.

mod borrowed_watches;
mod cancellation;
mod equal_seeds;
pub(crate) mod examples;
mod handles;
mod own_thread;
mod panics;
