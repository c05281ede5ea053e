//! Tests of the catalog through its public items.

mod checks;
mod consul;
mod dns;
mod edits;
mod index;
mod replication;
mod reports;
mod security;
mod storage;
mod support;
