//! Compiles the examples in `docs/` as doc tests.

#[doc = include_str!("../tests/it/data/embedding.md")]
mod embedding {}

#[doc = include_str!("../tests/it/data/events.md")]
mod events {}

#[doc = include_str!("../tests/it/data/keys-and-values.md")]
mod keys_and_values {}

#[doc = include_str!("../tests/it/data/leader-and-ring.md")]
mod leader_and_ring {}

#[doc = include_str!("../tests/it/data/moving-from-chitchat.md")]
mod moving_from_chitchat {}

#[doc = include_str!("../tests/it/data/moving-from-foca.md")]
mod moving_from_foca {}

#[doc = include_str!("../tests/it/data/moving-from-memberlist-and-serf.md")]
mod moving_from_memberlist_and_serf {}

#[doc = include_str!("../tests/it/data/requests.md")]
mod requests {}
