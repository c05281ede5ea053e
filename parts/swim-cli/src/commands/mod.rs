//! The commands: one file per command.
//!
//! A new command needs a variant of [`Command`], an arm in [`run`], and a group in `help.rs`.

mod completeness;
mod completions;
mod debug;
#[cfg(feature = "catalog")]
mod deploy;
#[cfg(feature = "catalog")]
mod deploys;
mod event;
mod event_line;
mod force_leave;
pub mod help;
mod history;
mod info;
mod join;
mod keygen;
mod keys;
mod kv;
mod leave;
#[cfg(feature = "catalog")]
mod maintenance;
mod man_pages;
mod members;
pub mod meta;
mod monitor;
pub(crate) mod query;
mod reachability;
mod ready;
mod reload;
mod rollout;
mod rtt;
#[cfg(feature = "catalog")]
mod service;
#[cfg(feature = "catalog")]
mod services;
pub mod tips;
#[cfg(feature = "tls")]
pub mod tls;
mod top;
mod version;
mod versions;

use clap::Subcommand;

use crate::demo;
use crate::output::failure::Failure;

/// The commands that do not need the settings of an agent.
#[derive(Subcommand)]
pub enum Command {
    Demo(demo::Args),
    Members(members::Args),
    Join(join::Args),
    Leave(leave::Args),
    ForceLeave(force_leave::Args),
    Info(info::Args),
    Ready(ready::Args),
    Reload(reload::Args),
    Meta(meta::Args),
    Kv(kv::Args),
    #[cfg(feature = "catalog")]
    Service(service::Args),
    #[cfg(feature = "catalog")]
    Services(services::Args),
    #[cfg(feature = "catalog")]
    Maintenance(maintenance::Args),
    #[cfg(feature = "catalog")]
    Deploy(deploy::Args),
    #[cfg(feature = "catalog")]
    Deploys(deploys::Args),
    Monitor(monitor::Args),
    Top(top::Args),
    Completions(completions::Args),
    ManPages(man_pages::Args),
    Version(version::Args),
    Event(event::Args),
    Query(query::Args),
    Reachability(reachability::Args),
    Rtt(rtt::Args),
    Versions(versions::Args),
    Debug(debug::Args),
    Keygen(keygen::Args),
    Keys(keys::Args),
}

/// Runs a command. `program` describes all commands, for completions and man pages.
pub fn run(command: Command, program: fn() -> clap::Command) -> Result<(), Failure> {
    match command {
        Command::Demo(args) => demo::run(&args),
        Command::Members(args) => members::run(&args),
        Command::Join(args) => join::run(&args),
        Command::Leave(args) => leave::run(&args),
        Command::ForceLeave(args) => force_leave::run(&args),
        Command::Info(args) => info::run(&args),
        Command::Ready(args) => ready::run(&args),
        Command::Reload(args) => reload::run(&args),
        Command::Meta(args) => meta::run(&args),
        Command::Kv(args) => kv::run(&args),
        #[cfg(feature = "catalog")]
        Command::Service(args) => service::run(&args),
        #[cfg(feature = "catalog")]
        Command::Services(args) => services::run(&args),
        #[cfg(feature = "catalog")]
        Command::Maintenance(args) => maintenance::run(&args),
        #[cfg(feature = "catalog")]
        Command::Deploy(args) => deploy::run(&args),
        #[cfg(feature = "catalog")]
        Command::Deploys(args) => deploys::run(&args),
        Command::Monitor(args) => monitor::run(&args),
        Command::Top(args) => top::run(&args),
        Command::Completions(args) => completions::run(&args, program()),
        Command::ManPages(args) => man_pages::run(&args, program()),
        Command::Version(args) => version::run(&args),
        Command::Event(args) => event::run(&args),
        Command::Query(args) => query::run(&args),
        Command::Reachability(args) => reachability::run(&args),
        Command::Rtt(args) => rtt::run(&args),
        Command::Versions(args) => versions::run(&args),
        Command::Debug(args) => debug::run(&args),
        Command::Keygen(args) => keygen::run(&args),
        Command::Keys(args) => keys::run(&args),
    }
}
