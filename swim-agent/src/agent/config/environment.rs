//! Settings from the environment. Every flag of `swim agent` has a variable.
//!
//! A variable is inserted into the command line as its flag, so that one parser reads both. The
//! list of variables is the list of flags.

use std::env;
use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgAction, Command, Parser};
use swim_cli::output::failure::{self, Failure};
use swim_cli::output::log_line;

use crate::agent::Args;
use crate::agent::config::{file, value};

/// The end of `swim agent --help`.
pub(crate) const HELP: &str = "\
Environment: SWIM_LOG_LEVEL stands for --log-level, and so on. Several values are separated by
commas. Flags override variables, which override the configuration file. SWIM_HTTP_LISTEN stands
for --http-addr, because SWIM_HTTP_ADDR selects the agent that commands contact.";

/// The command whose flags all have variables.
const AGENT: &str = "agent";

/// A variable that is set, and the flag that it stands for.
struct Variable {
    name: String,
    /// The flag without its dashes.
    long: String,
    /// The flag with each value. It is empty if clap reads the variable.
    words: Vec<OsString>,
}

/// Parses the command line and the environment.
pub(crate) fn parse_command_line<C: Parser>() -> Result<C, clap::Error> {
    let line = env::args_os().collect();
    parse(line)
}

/// Returns the settings of an agent that is started without flags.
pub(crate) fn agent_args() -> Result<Args, Failure> {
    #[derive(Parser)]
    enum Program {
        Agent(Box<Args>),
    }
    match parse(vec!["swim".into(), AGENT.into()]) {
        Ok(Program::Agent(args)) => Ok(*args),
        Err(error) => Err(Failure::Usage(failure::usage_text(&error))),
    }
}

fn parse<C: Parser>(mut line: Vec<OsString>) -> Result<C, clap::Error> {
    let mut command = without_empty_variables(C::command());
    let variables = variables(&command, &line)?;
    // Flags follow the name of the command.
    let start = line.len().min(2);
    line.splice(start..start, variables.iter().flat_map(|variable| variable.words.clone()));
    let parsed = match command.try_get_matches_from_mut(&line) {
        Ok(matches) => C::from_arg_matches(&matches).map_err(|error| error.format(&mut command)),
        Err(error) => Err(error),
    };
    parsed.map_err(|error| {
        let is_agent = line.get(1).is_some_and(|word| word == AGENT);
        log_line::set_json(is_agent && has_json_log(&line));
        with_variable(error, &variables)
    })
}

/// Makes clap ignore variables that are set to nothing.
fn without_empty_variables(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        let value = arg.get_env().and_then(env::var_os);
        let is_empty = value.is_some_and(|value| value.is_empty());
        if is_empty { arg.env(None::<&'static str>) } else { arg }
    });
    command.mut_subcommands(without_empty_variables)
}

/// Returns the variables of a command that are set and not overridden by a flag.
fn variables(command: &Command, line: &[OsString]) -> Result<Vec<Variable>, clap::Error> {
    let mut variables = Vec::new();
    let Some(command) = line.get(1).and_then(|name| command.find_subcommand(name)) else {
        return Ok(variables);
    };
    if line.iter().any(|word| word == "--help" || word == "-h") {
        // An invalid variable must not hide the help.
        return Ok(variables);
    }
    for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
        let longs = arg.get_long_and_visible_aliases().unwrap_or_default();
        let name = match arg.get_env() {
            Some(name) => name.to_string_lossy().into_owned(),
            None if command.get_name() == AGENT => variable_name(arg.get_id().as_str()),
            None => continue,
        };
        let (Some(long), Some(text)) = (longs.first(), env::var_os(&name)) else { continue };
        // The old name of a renamed flag is a flag of its own, which conflicts with the new one.
        let conflicts = command.get_arg_conflicts_with(arg);
        let mut flags =
            longs.iter().copied().chain(conflicts.iter().filter_map(|arg| arg.get_long()));
        if flags.any(|long| flag_value(line, long).is_some()) {
            continue;
        }
        let Some(text) = text.to_str().map(str::trim) else {
            let why = format!("the variable {name} is not UTF-8\n");
            return Err(clap::Error::raw(ErrorKind::InvalidValue, why));
        };
        // Commands contain commas, so the variable of event handlers has one handler.
        let is_list = matches!(arg.get_action(), ArgAction::Append) && *long != "event-handler";
        let values = match text {
            _ if arg.get_env().is_some() => Vec::new(),
            "" => Vec::new(),
            list if is_list && list.contains(|c| c != ',') => value::comma_separated(list),
            text => vec![text.to_owned()],
        };
        let words = values.iter().map(|value| format!("--{long}={value}").into()).collect();
        variables.push(Variable { name, long: (*long).to_owned(), words });
    }
    Ok(variables)
}

/// Returns the variable if a flag such as `--http-addr` was not in the command line.
pub(crate) fn source(flag: &str) -> String {
    let line: Vec<_> = env::args_os().collect();
    match flag.strip_prefix("--") {
        Some(long) if flag_value(&line, long).is_none() => variable_name(&long.replace('-', "_")),
        _ => flag.to_owned(),
    }
}

/// Returns the name of the variable for the key of a flag of `swim agent`.
fn variable_name(key: &str) -> String {
    match key {
        // Commands contact the agent at SWIM_HTTP_ADDR, which may be on another host.
        "http_addr" => "SWIM_HTTP_LISTEN".to_owned(),
        key => format!("SWIM_{}", key.to_uppercase()),
    }
}

/// Returns the value of a flag in a command line. It is empty if the flag is the last word.
fn flag_value<'a>(line: &'a [OsString], long: &str) -> Option<&'a str> {
    let mut words = line.iter().filter_map(|word| word.to_str());
    while let Some(word) = words.next() {
        match word.strip_prefix("--").and_then(|flag| flag.strip_prefix(long)) {
            Some("") => return Some(words.next().unwrap_or_default()),
            Some(rest) if rest.starts_with('=') => return Some(&rest[1..]),
            _ => {}
        }
    }
    None
}

/// Returns whether the log of an agent is JSON, although its command line is invalid.
fn has_json_log(line: &[OsString]) -> bool {
    match (flag_value(line, "log-format"), flag_value(line, "config")) {
        (Some(format), _) => format == "json",
        (None, Some(path)) => {
            file::read_text(path.as_ref()).is_ok_and(|text| file::has_json_log(&text))
        }
        (None, None) => false,
    }
}

/// Names the variable in an error about its value.
fn with_variable(mut error: clap::Error, variables: &[Variable]) -> clap::Error {
    let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg) else { return error };
    // Clap adds the value, as in `--name <NAME>`.
    let long = flag.trim_start_matches("--").split([' ', '[', '=']).next();
    if let Some(variable) = variables.iter().find(|variable| long == Some(&variable.long)) {
        let name = ContextValue::String(variable.name.clone());
        error.insert(ContextKind::InvalidArg, name);
    }
    error
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    use super::*;

    /// Returns the names of all variables, without the old names of flags.
    fn names() -> Vec<String> {
        let command = Args::augment_args(Command::new(AGENT));
        let flags = command.get_arguments().filter(|arg| !arg.is_hide_set());
        flags.map(|flag| variable_name(flag.get_id().as_str())).collect()
    }

    #[test]
    fn variables_of_others_are_no_settings() {
        let names = names();
        assert!(names.len() > 25 && names.contains(&"SWIM_JOIN".to_owned()), "{names:?}");
        for name in &names {
            // Kubernetes sets these for a service named swim, or swim-NAME.
            assert!(!name.ends_with("_PORT") && !name.contains("_PORT_"), "{name}");
            assert!(!name.contains("_SERVICE_"), "{name}");
            // Commands read these.
            assert!(!["SWIM_HTTP_ADDR", "SWIM_TOKEN_FILE"].contains(&name.as_str()), "{name}");
            // Event handlers get these.
            assert!(!["SWIM_EVENT", "SWIM_SELF_NAME"].contains(&name.as_str()), "{name}");
            for prefix in ["SWIM_META_", "SWIM_USER_", "SWIM_QUERY_"] {
                assert!(!name.starts_with(prefix), "{name}");
            }
        }
    }

    #[test]
    fn flags_are_found_in_both_forms() {
        let line = ["swim", "agent", "--joined", "--join", "a:1", "--bind=x", "--meta"];
        let line = line.map(OsString::from);
        assert_eq!(flag_value(&line, "join"), Some("a:1"));
        assert_eq!(flag_value(&line, "bind"), Some("x"));
        assert_eq!(flag_value(&line, "meta"), Some(""));
        assert_eq!(flag_value(&line, "name"), None);
    }
}
