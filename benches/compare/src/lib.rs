//! Benchmarks of any [`Transport`](swim_transport::Transport) or [`Codec`](swim_wire::Codec), beside
//! the shipped ones. A [`Suite`] runs them with criterion, and ends with a table of the results.
//!
//! `benches/README.md` has an example, and says how to read the table.
#![forbid(unsafe_code)]

mod arguments;
mod codec;
mod group;
mod suite;
mod table;
mod transport;

pub use group::Group;
pub use suite::Suite;
pub use table::Cell;

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}
