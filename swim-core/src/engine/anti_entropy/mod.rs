//! Anti-entropy: two members compare their views and exchange the records that differ.

pub(crate) mod digest_exchange;
pub(crate) mod full_sync;
