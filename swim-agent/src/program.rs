//! The command line of the program, which passes each command to its crate.

use std::env;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use swim_cli::output::failure::{self, Failure};
use swim_cli::{command_line, commands};
use swim_config::check_config;
use swim_config::settings::Flags;
use swim_config::setup::{init, invitation, invite};
#[cfg(feature = "quic")]
use swim_config::tls_check;

use crate::agent;
use crate::early_signals::EarlySignals;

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
    Init(init::Args),
    Invite(invite::Args),
    Agent(agent::Args),
    CheckConfig(check_config::Args),
    /// Create or check certificates for `swim agent --transport quic`.
    #[cfg(feature = "quic")]
    #[command(subcommand)]
    Tls(TlsCommand),
    #[command(flatten)]
    Other(commands::Command),
}

#[cfg(feature = "quic")]
#[derive(Subcommand)]
enum TlsCommand {
    #[command(flatten)]
    Create(commands::tls::TlsCommand),
    /// Check certificate files as an agent would, without starting one.
    Check(tls_check::Args),
}

fn program() -> clap::Command {
    commands::help::with_groups(Cli::command())
}

/// Parses the command line, runs the command, and returns the exit code.
pub fn run() -> ExitCode {
    let (line, early_signals) = (Vec::from_iter(env::args_os()), EarlySignals::default());
    // Any later error could quote the argument.
    if line.iter().any(|argument| invitation::is_in(argument)) {
        let why = "an invitation is the cluster's key, and other users can see arguments: give it \
                   to `swim init --invitation -` on standard input";
        return Failure::Usage(why.to_owned()).exit();
    }
    // The command is the first argument, because there are no global options.
    let is_agent = line.get(1).is_some_and(|command| command == "agent");
    if is_agent {
        early_signals.handle();
    }
    let cli = match command_line::parse::<Cli>(program(), &line) {
        Ok(cli) => cli,
        Err(error) => {
            if is_agent && error.use_stderr() {
                // This only sets the format of the error.
                let _ = agent::load(&Flags::for_log_format(&line));
            }
            return failure::usage_exit(&commands::tips::improve(error, program()));
        }
    };
    let result = match cli.command {
        Command::Init(args) => init::run(&args),
        Command::Invite(args) => invite::run(args),
        Command::Agent(args) => agent::run(args, early_signals),
        Command::CheckConfig(args) => check_config::run(args),
        #[cfg(feature = "quic")]
        Command::Tls(TlsCommand::Create(command)) => commands::tls::run(&command),
        #[cfg(feature = "quic")]
        Command::Tls(TlsCommand::Check(args)) => tls_check::run(args),
        Command::Other(command) => commands::run(command, program),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.exit(),
    }
}
