//! Errors of commands: one line on standard error and an exit code.

use std::fmt::Display;
use std::io;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::output::journal::Priority;
use crate::output::log_line::error_line;
use crate::output::secrets;
pub use crate::output::stderr::print_stderr;

/// The failure of a command. Its exit code is not 0.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The command failed.
    #[error("{0}")]
    Failed(String),
    /// The command line or the configuration is invalid.
    #[error("{0}")]
    Usage(String),
    /// Several parts of the configuration are invalid. Each has its own line.
    #[error("{}", .0.join("; "))]
    Several(Vec<String>),
    /// No agent answers at the address.
    #[error(
        "no agent at {address}: {why} (is it running? --http-addr or SWIM_HTTP_ADDR selects another)"
    )]
    Unreachable {
        /// The HTTP API that was tried.
        address: String,
        /// The error of the connection.
        why: String,
    },
    /// An agent accepts connections, but does not answer.
    #[error(
        "the agent at {address} accepts connections but does not answer: frozen or overloaded?"
    )]
    NoResponse {
        /// The HTTP API that was tried.
        address: String,
    },
    /// An agent stopped while it answered.
    #[error("the agent at {address} is gone: {why}")]
    Disconnected {
        /// The HTTP API of the agent.
        address: String,
        /// The error of the connection.
        why: String,
    },
    /// Standard output cannot be written to.
    #[error("cannot write to standard output: {0}")]
    Output(#[from] io::Error),
}

impl Failure {
    /// Returns the documented exit code.
    fn exit_code(&self) -> u8 {
        match self {
            Self::Failed(_) | Self::Output(_) => 1,
            Self::Usage(_) | Self::Several(_) => 2,
            Self::Unreachable { .. } | Self::NoResponse { .. } | Self::Disconnected { .. } => 3,
        }
    }

    /// Prints the error and returns the exit code.
    pub fn exit(&self) -> ExitCode {
        // A reader that closes the pipe, such as `head`, has seen enough. This is not a failure.
        if let Self::Output(error) = self
            && error.kind() == io::ErrorKind::BrokenPipe
        {
            return ExitCode::SUCCESS;
        }
        let errors = match self {
            Self::Several(errors) => errors.clone(),
            error => vec![error.to_string()],
        };
        let lines: Vec<_> = errors.iter().map(|error| error_line(error)).collect();
        print_stderr(&Priority::Error.mark(&lines.join("\n")));
        ExitCode::from(self.exit_code())
    }
}

/// Prints the message of clap: help and version unchanged, errors in one line.
pub fn usage_exit(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp
        | ErrorKind::DisplayVersion
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            if let Err(error) = error.print() {
                return Failure::Output(error).exit();
            }
        }
        _ => print_stderr(&Priority::Error.mark(&error_line(&usage_text(error)))),
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
}

/// Returns an error of clap in one line.
pub fn usage_text(error: &clap::Error) -> String {
    if error.kind() == ErrorKind::InvalidUtf8 {
        // Clap does not report which argument is invalid.
        let wrong = std::env::args_os().find(|argument| argument.to_str().is_none());
        return format!("an argument is not UTF-8: {:?}", wrong.unwrap_or_default());
    }
    let mut text = error.to_string();
    if let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg)
        && let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue)
        && secrets::is_secret_name(flag)
    {
        text =
            text.replacen(&format!("'{value}'"), &format!("'{}'", secrets::shown_path(value)), 1);
    }
    // Serf's commands take a key where ours take its ID or its file.
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue] {
        if let Some(ContextValue::String(value)) = error.get(kind)
            && secrets::is_key(value)
        {
            text = text.replace(value, secrets::HIDDEN);
        }
    }
    one_line(&text)
}

/// Joins the paragraphs of an error of clap to one line.
fn one_line(rendered: &str) -> String {
    let mut line = String::new();
    let mut help = "";
    let rendered = rendered.strip_prefix("error: ").unwrap_or(rendered);
    for part in rendered.lines().map(str::trim).filter(|part| !part.is_empty()) {
        if let Some(rest) = part.strip_prefix("For more information, try ") {
            help = rest.trim_end_matches('.');
        } else if !part.starts_with("Usage:") {
            let separator = match part {
                _ if line.is_empty() => "",
                _ if part.starts_with("tip:") => "; ",
                _ => " ",
            };
            line.push_str(separator);
            line.push_str(part);
        }
    }
    if help.is_empty() { line } else { format!("{line}; see {help}") }
}

/// Returns a function that turns an error into the failure `cannot ACTION: ERROR`.
pub fn cannot<E: Display>(action: &str) -> impl Fn(E) -> Failure + Copy {
    move |error| Failure::Failed(format!("cannot {action}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::one_line;

    #[test]
    fn usage_error_is_one_line() {
        let rendered = "error: the following required arguments were not provided:\n  <ADDR>...\n\n\
                        Usage: swim join <ADDR>...\n\nFor more information, try '--help'.\n";
        assert_eq!(
            one_line(rendered),
            "the following required arguments were not provided: <ADDR>...; see '--help'"
        );
    }

    #[test]
    fn tip_in_usage_error_is_kept() {
        let rendered = "error: unexpected argument '--bnd' found\n\n  tip: a similar argument exists: \
                        '--bind'\n\nUsage: swim agent --bind <IP:PORT>\n\nFor more information, try \
                        '--help'.\n";
        assert_eq!(
            one_line(rendered),
            "unexpected argument '--bnd' found; tip: a similar argument exists: '--bind'; \
             see '--help'"
        );
    }
}
