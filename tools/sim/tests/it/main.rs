//! All integration tests in one program, which links once.

mod cli;
mod determinism;
mod experiments;
mod foca;
mod leadership;
mod overload;
mod peaks;
mod quic;
mod reached;
mod rules;
mod search;
mod sizes;
mod storm;
mod verdicts;
mod whole_nodes;
