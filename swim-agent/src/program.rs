//! The command line of the program, and the commands that need the settings of an agent.

use std::env;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use swim_cli::commands;
use swim_cli::output::failure;

use crate::agent;
#[cfg(feature = "quic")]
use crate::agent::config::tls_check;
use crate::agent::config::{check, environment};
use crate::early_signals::EarlySignals;

/// SWIM cluster membership: lists the members of a cluster and detects failures.
#[derive(Parser)]
#[command(name = "swim", version, arg_required_else_help = true, after_help = EXIT_CODES)]
#[command(help_template = commands::help::template::<Command>())]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 done, 1 failed, 2 wrong usage, 3 no agent reachable.";

#[derive(Subcommand)]
enum Command {
    Agent(Box<agent::Args>),
    CheckConfig(check::Args),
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
        Err(error) => return failure::usage_exit(&commands::tips::improve(error, Cli::command())),
    };
    let result = match cli.command {
        Command::Agent(args) => agent::run(*args, early_signals),
        Command::CheckConfig(args) => check::run(&args),
        #[cfg(feature = "quic")]
        Command::Tls(TlsCommand::Create(command)) => commands::tls::run(&command),
        #[cfg(feature = "quic")]
        Command::Tls(TlsCommand::Check(args)) => tls_check::run(&args),
        Command::Other(command) => commands::run(command, Cli::command),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.exit(),
    }
}
