//! Parses the command line, with the variables that commands read.

use std::env;
use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, FromArgMatches};

/// Parses a command line. An empty variable counts as not set, and an invalid one is named.
pub fn parse<C: FromArgMatches>(program: Command, line: &[OsString]) -> Result<C, clap::Error> {
    let mut command = without_unused_variables(program, line);
    match command.try_get_matches_from_mut(line) {
        Ok(matches) => C::from_arg_matches(&matches).map_err(|error| error.format(&mut command)),
        Err(error) => Err(flag_with_one_dash(&error, &command, line)
            .unwrap_or_else(|| with_variable(error, &command, line))),
    }
}

/// Clap reads `-http-addr` as `-h` and further letters, and would print the help and succeed.
/// Returns the error for such a flag.
fn flag_with_one_dash(
    error: &clap::Error,
    program: &Command,
    line: &[OsString],
) -> Option<clap::Error> {
    let (short, long) = match error.kind() {
        ErrorKind::DisplayHelp => ("-h", "--help"),
        ErrorKind::DisplayVersion => ("-V", "--version"),
        _ => return None,
    };
    let mut words = line.iter().skip(1).map(|word| word.to_string_lossy());
    let cause = words.find(|word| word.starts_with(short) || word == long)?;
    if [short, long, "-help"].contains(&&*cause) {
        return None;
    }
    // The value may be a secret.
    let flag = cause.split('=').next()?.to_owned();
    let mut error = clap::Error::new(ErrorKind::UnknownArgument).with_cmd(program);
    error.insert(ContextKind::InvalidArg, ContextValue::String(flag));
    Some(error)
}

/// Clap would check an overridden variable for a command, if the flag follows its subcommand.
fn without_unused_variables(command: Command, line: &[OsString]) -> Command {
    let command = command.mut_args(|arg| {
        let value = arg.get_env().and_then(env::var_os);
        let has_flag = |name| flag_value(line, &format!("--{name}")).is_some();
        let is_unused =
            value.is_some_and(|it| it.is_empty() || arg.get_long().is_some_and(has_flag));
        if is_unused { arg.env(None::<&'static str>) } else { arg }
    });
    command.mut_subcommands(|it| without_unused_variables(it, line))
}

/// Names the variable in an error about its value. Clap names the flag.
fn with_variable(mut error: clap::Error, program: &Command, line: &[OsString]) -> clap::Error {
    let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg) else { return error };
    // Clap adds the value, as in `--http-addr <ADDR>`.
    let flag = flag.split([' ', '[', '=']).next().unwrap_or_default();
    let command = line.get(1).and_then(|name| program.find_subcommand(name));
    let mut args = command.into_iter().flat_map(Command::get_arguments);
    let variable =
        args.find(|arg| arg.get_long() == flag.strip_prefix("--")).and_then(|it| it.get_env());
    if let Some(name) = variable.filter(|_| flag_value(line, flag).is_none()) {
        let name = ContextValue::String(name.to_string_lossy().into_owned());
        error.insert(ContextKind::InvalidArg, name);
    }
    error
}

/// Returns the value of a flag in a command line. It is empty if the flag is the last word.
pub fn flag_value<'a>(line: &'a [OsString], flag: &str) -> Option<&'a str> {
    let mut words = line.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    while let Some(word) = words.next() {
        match word.strip_prefix(flag) {
            Some("") => return Some(words.next().unwrap_or_default()),
            Some(rest) if rest.starts_with('=') => return Some(&rest[1..]),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_help_and_version_succeed_without_running() {
        let program = Command::new("swim").version("1").subcommand(Command::new("info"));
        for (line, code) in [
            ("swim info -h", 0),
            ("swim info -help", 0),
            ("swim info --help -http-addr", 0),
            ("swim help info", 0),
            ("swim -V", 0),
            ("swim info -http-addr=a:1", 2),
            ("swim info -host a -h", 2),
            ("swim -Verbose info", 2),
        ] {
            let words = Vec::from_iter(line.split(' ').map(OsString::from));
            let error = parse::<()>(program.clone(), &words).unwrap_err();
            assert_eq!(error.exit_code(), code, "{line}");
        }
    }

    #[test]
    fn flags_are_found_in_both_forms() {
        let line = ["swim", "agent", "--joined", "--join", "a:1", "--bind=x", "--meta"];
        let line = line.map(OsString::from);
        assert_eq!(flag_value(&line, "--join"), Some("a:1"));
        assert_eq!(flag_value(&line, "--bind"), Some("x"));
        assert_eq!(flag_value(&line, "--meta"), Some(""));
        assert_eq!(flag_value(&line, "--name"), None);
    }
}
