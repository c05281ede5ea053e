//! The command line: one file per command.

mod completions;
mod event;
mod force_leave;
pub(crate) mod history;
pub(crate) mod info;
mod join;
mod keygen;
mod keys;
mod kv;
mod leave;
mod man_pages;
mod members;
pub(crate) mod meta;
pub(crate) mod monitor;
pub(crate) mod query;
mod reachability;
mod ready;
mod rtt;
#[cfg(feature = "catalog")]
mod service;
#[cfg(feature = "catalog")]
mod services;
#[cfg(feature = "quic")]
mod tls;
mod version;

use std::env;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::agent::config::{check, environment};
use crate::output::failure;
use crate::signals::EarlySignals;
use crate::{agent, demo, top};

/// SWIM cluster membership: lists the members of a cluster and detects failures.
#[derive(Parser)]
#[command(name = "swim", version, arg_required_else_help = true, after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 done, 1 failed, 2 wrong usage, 3 no agent reachable.";

#[derive(Subcommand)]
enum Command {
    Demo(demo::Args),
    Agent(Box<agent::Args>),
    Members(members::Args),
    Join(join::Args),
    Leave(leave::Args),
    ForceLeave(force_leave::Args),
    Info(info::Args),
    Ready(ready::Args),
    Meta(meta::Args),
    Kv(kv::Args),
    #[cfg(feature = "catalog")]
    Service(service::Args),
    #[cfg(feature = "catalog")]
    Services(services::Args),
    Monitor(monitor::Args),
    Top(top::Args),
    CheckConfig(check::Args),
    Completions(completions::Args),
    ManPages(man_pages::Args),
    Version(version::Args),
    Event(event::Args),
    Query(query::Args),
    Reachability(reachability::Args),
    Rtt(rtt::Args),
    Keygen(keygen::Args),
    Keys(keys::Args),
    #[cfg(feature = "quic")]
    Tls(tls::Args),
}

/// Parses the command line, runs the command, and returns the exit code.
pub fn run() -> ExitCode {
    let early_signals = EarlySignals::default();
    // The command is the first argument, because there are no global options. Parsing the others
    // reads files.
    if env::args_os().nth(1).is_some_and(|command| command == "agent") {
        early_signals.handle();
    }
    let cli = match environment::parse_command_line::<Cli>() {
        Ok(cli) => cli,
        Err(error) => return failure::usage_exit(&error),
    };
    let result = match cli.command {
        Command::Demo(args) => demo::run(args),
        Command::Agent(args) => agent::run(*args, early_signals),
        Command::Members(args) => members::run(&args),
        Command::Join(args) => join::run(&args),
        Command::Leave(args) => leave::run(&args),
        Command::ForceLeave(args) => force_leave::run(&args),
        Command::Info(args) => info::run(&args),
        Command::Ready(args) => ready::run(&args),
        Command::Meta(args) => meta::run(&args),
        Command::Kv(args) => kv::run(&args),
        #[cfg(feature = "catalog")]
        Command::Service(args) => service::run(&args),
        #[cfg(feature = "catalog")]
        Command::Services(args) => services::run(&args),
        Command::Monitor(args) => monitor::run(&args),
        Command::Top(args) => top::run(&args),
        Command::CheckConfig(args) => check::run(&args),
        Command::Completions(args) => completions::run(&args),
        Command::ManPages(args) => man_pages::run(&args),
        Command::Version(args) => version::run(&args),
        Command::Event(args) => event::run(&args),
        Command::Query(args) => query::run(&args),
        Command::Reachability(args) => reachability::run(&args),
        Command::Rtt(args) => rtt::run(&args),
        Command::Keygen(args) => keygen::run(&args),
        Command::Keys(args) => keys::run(&args),
        #[cfg(feature = "quic")]
        Command::Tls(args) => tls::run(&args),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.exit(),
    }
}
