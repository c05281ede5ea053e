//! Tests of the catalog through its public items.

mod checks;
mod dns;
mod replication;
mod storage;
mod support;
