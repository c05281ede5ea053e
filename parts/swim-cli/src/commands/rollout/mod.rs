//! The parts that `swim deploy` and `swim query --batch` share.

#[cfg(feature = "catalog")]
pub(super) mod hosts;
pub(super) mod members;
pub(super) mod order;
#[cfg(feature = "catalog")]
pub(super) mod records;
pub(super) mod signal;
