//! Keys and values.

mod calls;
mod delivery;
mod large;
mod members;
mod model;
mod synced;
mod zones;
