//! Keys and values.

mod calls;
mod delivery;
mod departed;
mod extensions;
mod joins;
mod large;
mod members;
mod model;
mod restarts;
mod synced;
mod total_limit;
mod zones;
