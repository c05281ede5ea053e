//! Tests of the catalog through its public items.

mod checks;
mod choice;
mod client_certificates;
mod consul;
mod consul_applications;
mod consul_clients;
mod dns;
mod doubt;
mod edits;
mod faulty;
mod grpc;
mod index;
mod kinds;
mod log_targets;
mod outputs;
mod quiet_restarts;
mod reasons;
mod removal;
mod replication;
mod reports;
mod restored_health;
mod security;
mod shrinking;
mod stale;
mod storage;
mod support;
