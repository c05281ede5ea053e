//! Compiles the examples in `docs/` as doc tests. No package of a shipped crate has these pages.
#![cfg(doctest)]

#[doc = include_str!("../../../README.md")]
mod readme {}

#[doc = include_str!("../../../docs/tasks/embedding.md")]
mod embedding {}

#[doc = include_str!("../../../docs/events.md")]
mod events {}

#[doc = include_str!("../../../docs/tasks/keys-and-values.md")]
mod keys_and_values {}

#[doc = include_str!("../../../docs/tasks/leader-and-ring.md")]
mod leader_and_ring {}

#[doc = include_str!("../../../docs/tasks/moving-from-chitchat.md")]
mod moving_from_chitchat {}

#[doc = include_str!("../../../docs/tasks/moving-from-memberlist-and-serf.md")]
mod moving_from_memberlist_and_serf {}

#[doc = include_str!("../../../docs/tasks/requests.md")]
mod requests {}
