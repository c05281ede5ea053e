//! The program `swim`. To embed a node in your own program, use the crate [`swim_cluster`]. The
//! module `admin` adds the program's HTTP API and web page to it (feature `admin`).
//!
//! This crate also offers the library under its former names, so that programs written for it keep
//! compiling: [`Agent::builder`] returns an [`AgentBuilder`], whose `spawn` returns a [`Handle`].
//! These are the types [`swim_cluster::NodeBuilder`] and [`swim_cluster::Node`], with all their
//! methods. A program that uses them needs the crates `swim-agent` (with
//! `default-features = false`) and `tokio`:
//!
//! ```
//! use swim_agent::Agent;
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let any = "127.0.0.1:0".parse()?;
//!     let db = Agent::builder().name("db-1").bind(any).spawn().await?;
//!     let seed = db.advertise_addr().to_string();
//!     let web = Agent::builder().name("web-1").bind(any).join([seed]).spawn().await?;
//!     // Until the join is done, an agent may know only itself.
//!     web.joined().await?;
//!     assert_eq!(web.members().live_count(), 2);
//!     // Leave before you exit, or the other members report a failure.
//!     web.leave().await?;
//!     Ok(())
//! }
//! ```
#![forbid(unsafe_code)]

#[cfg(feature = "admin")]
pub mod admin;
#[cfg(feature = "cli")]
mod agent;
mod aliases;
#[cfg(feature = "cli")]
mod check_config;
#[cfg(feature = "cli")]
mod early_signals;
#[cfg(feature = "cli")]
mod program;
#[cfg(feature = "cli")]
mod settings;
#[cfg(feature = "quic")]
mod tls_check;

pub use aliases::*;
/// Runs the program `swim`. This function is public only for `main.rs`.
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use program::run as command;
/// Parses a configuration file as the program does; for fuzzers.
#[cfg(feature = "fuzz")]
#[doc(hidden)]
pub use settings::fuzz::config_file;
