//! Deterministic simulator of SWIM clusters.
//!
//! A [`World`](world::World) runs nodes in a [`Network`](network::Network), in virtual time. A
//! [`node::Node`] is a whole member as agents run it, the bare engine in any configuration, or the
//! crate foca. An [experiment](contender::Experiment) changes a world and measures the effects; its result is
//! a function of the seed. A [scenario](scenarios) runs experiments for many seeds and
//! [contenders](contender), and makes a [report] from the results. The [command line](cli) runs
//! scenarios: start with `swim-sim list`. The [search] judges random schedules of faults in the
//! same world.
#![forbid(unsafe_code)]

pub mod cli;
pub mod contender;
pub mod network;
pub mod node;
pub mod nodes {
    //! Implementations of SWIM that the simulator runs.

    pub mod foca;
    pub(crate) mod identity;
    pub mod swim;
    pub mod whole;
}
pub mod oracle;
mod queue;
pub mod report;
pub mod rng;
pub mod scenarios;
pub mod search;
pub mod size;
pub mod statistics;
pub mod world;
