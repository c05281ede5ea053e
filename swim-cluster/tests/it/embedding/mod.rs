//! Handles, runtimes, seeded tests and the examples.

mod equal_seeds;
mod examples;
mod handles;
mod own_thread;
