//! The flags and variables of the settings. Clap only collects their texts.

use std::env;
use std::ffi::{OsStr, OsString};

use clap::builder::{PossibleValuesParser, ValueParser};
use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint};

use crate::settings::kind::Syntax;
use crate::settings::report::{Given, Place};
use crate::settings::setting::{About, Arity, Overrides, Reload, comma_separated};
use crate::settings::table::TABLE;

/// The settings of a command line.
#[derive(Debug, Clone, Default)]
pub struct Flags(pub(super) Overrides);

impl Flags {
    /// Adds the variables of the settings that have no flag. An empty variable counts as not set.
    pub fn with_environment(mut self) -> Self {
        for about in TABLE.all() {
            let Some(name) = &about.variable else { continue };
            let Some(text) = env::var_os(name) else { continue };
            let texts: Vec<OsString> = match text.to_str().map(str::trim) {
                Some("") => continue,
                Some(text) => split(about, text.as_ref()),
                None => vec![text],
            };
            let values = texts.into_iter().map(|text| given(name, text)).collect();
            self.0.entry(about.key).or_insert(values);
        }
        self
    }

    /// Returns the texts of a flag.
    pub(crate) fn get(&self, key: &str) -> impl Iterator<Item = &OsString> {
        self.0.get(key).into_iter().flatten().map(|given| &given.text)
    }

    /// Sets a flag that takes one value.
    pub(crate) fn set(&mut self, key: &'static str, text: impl Into<OsString>) {
        self.set_all(key, vec![text.into()]);
    }

    /// Sets a flag that can be repeated.
    pub(crate) fn set_all(&mut self, key: &'static str, texts: Vec<OsString>) {
        let flag = format!("--{}", key.replace('_', "-"));
        self.0.insert(key, texts.into_iter().map(|text| given(&flag, text)).collect());
    }

    /// Returns the flags that decide the format of the log, from a line that clap has rejected.
    pub fn for_log_format(line: &[OsString]) -> Self {
        let mut flags = Self::default();
        for (key, flag) in [("config", "--config"), ("log_format", "--log-format")] {
            if let Some(value) = swim_cli::command_line::flag_value(line, flag) {
                flags.set(key, value);
            }
        }
        flags.with_environment()
    }
}

/// Returns the values in the text of a flag or a variable.
fn split(about: &About, text: &OsStr) -> Vec<OsString> {
    let values = text.to_str().map(comma_separated).unwrap_or_default();
    if about.arity != Arity::List || values.is_empty() {
        return vec![text.to_owned()];
    }
    values.into_iter().map(OsString::from).collect()
}

fn given(name: &str, text: OsString) -> Given {
    let value = Some(text.to_string_lossy().into_owned());
    Given { text, place: Place { value, ..Place::of_key(name) } }
}

/// Returns the flag of a setting.
fn arg(about: &About) -> Option<Arg> {
    let flag = about.flag.as_ref()?;
    let mut arg = Arg::new(about.key).long(flag).value_name(about.form.value_name);
    arg = arg.visible_aliases(about.alias).help(help(about)).help_heading(about.group);
    // The choices are for the help and the completions.
    arg = match about.form.choices.clone() {
        choices if choices.is_empty() => arg.value_parser(ValueParser::os_string()),
        choices => arg.value_parser(PossibleValuesParser::new(choices)),
    };
    if matches!(about.form.syntax, Syntax::Path | Syntax::File) {
        arg = arg.value_hint(ValueHint::AnyPath);
    }
    arg = match about.arity {
        Arity::One => arg,
        Arity::Switch => arg.num_args(0..=1).require_equals(true).default_missing_value("true"),
        Arity::List | Arity::Repeated => arg.action(ArgAction::Append),
    };
    Some(arg)
}

fn help(about: &About) -> String {
    let mut notes = vec![format!("default: {}", about.default)];
    notes.extend(about.form.range.clone());
    if matches!(about.arity, Arity::List | Arity::Repeated) {
        notes.push("can be repeated".to_owned());
    }
    if about.reload != Reload::NeedsRestart {
        notes.push("reloads".to_owned());
    }
    format!("{} [{}]", about.help, notes.join("; "))
}

impl clap::Args for Flags {
    fn augment_args(command: Command) -> Command {
        command.args(TABLE.all().into_iter().filter_map(arg))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches).map(|()| flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for about in TABLE.all() {
            let Some(flag) = about.flag.as_ref().map(|it| format!("--{it}")) else { continue };
            let Some(texts) = matches.get_raw(about.key) else { continue };
            let values = texts.flat_map(|text| split(about, text));
            self.0.insert(about.key, values.map(|text| given(&flag, text)).collect());
        }
        Ok(())
    }
}
