//! `swim check-config`: reports all errors of a configuration file at once.
//!
//! Each key is parsed separately, so that one error does not hide another.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use serde::Serialize;
use serde::de::DeserializeOwned;
use swim_cli::client::Format;
use swim_cli::client::address;
use swim_cli::output;
use swim_cli::output::failure::{self, Failure};
use swim_cli::output::secrets;
use swim_cluster::Seed;
use swim_cluster::access::Subnet;
use swim_cluster::internal::home;
use swim_cluster::swim_core::{ConfigError, Member};
use swim_handlers::filter::HandlerTable;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::agent::Args as AgentArgs;
use crate::agent::config::choices::Profile;
use crate::agent::config::environment;
use crate::agent::config::file::{self, File};
use crate::agent::config::keyring::{KeyringFile, NO_KEYRING};
use crate::agent::config::settings::Settings;
use crate::agent::config::tls::TlsError;
use crate::agent::config::{serf, validation};
use crate::agent::transport::Tls;

/// Check a configuration file and list all errors with their lines.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Configuration file of `swim agent`.
    #[arg(value_name = "FILE.toml")]
    file: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// The result as JSON.
#[derive(Serialize)]
struct CheckReport {
    file: String,
    ok: bool,
    errors: Vec<Problem>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// One error in the file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Problem {
    pub(crate) line: usize,
    /// The key with its table, or `null` if the text is not TOML.
    key: Option<String>,
    /// The value as written.
    value: Option<String>,
    pub(crate) error: String,
}

/// Checks a file and prints its errors.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let file = args.file.display().to_string();
    let text = file::read_text(&home::expand(&args.file).map_err(Failure::Usage)?)?;
    let mut environment = environment::agent_args()?;
    environment.config = Some(args.file.clone());
    let errors = Check::new(&text, &environment).problems();
    let lines = errors.iter().map(|problem| problem.line(&file)).collect();
    let ok = errors.is_empty();
    let mut warnings = Vec::new();
    if ok {
        let parsed = File::parse(&text).map_err(|why| Failure::Usage(format!("{file}{why}")))?;
        // The remaining errors are contradictions between the file and the environment.
        let mut settings = Settings::merge(environment, parsed).map_err(|(source, why)| {
            Failure::Usage(format!("{}: {why}", environment::source(&source)))
        })?;
        settings.warn_of_scripts();
        warnings = settings.warnings;
        warnings.extend(settings.untimely_certificate);
    }
    if !warnings.is_empty() {
        let line = |warning| format!("warning: {}: {warning}", output::printable(&file));
        failure::print_stderr(&warnings.iter().map(line).collect::<Vec<_>>().join("\n"));
    }
    match args.format {
        Format::Json => {
            output::print_json(&CheckReport { file: file.clone(), ok, errors, warnings })?;
        }
        Format::Table if ok => output::print(&format!("{}: ok", output::printable(&file)))?,
        Format::Table => {}
    }
    if ok {
        return Ok(());
    }
    match args.format {
        // The JSON on standard output contains the errors.
        Format::Json => Err(Failure::Several(vec![format!("{file}: not ok")])),
        Format::Table => Err(Failure::Several(lines)),
    }
}

impl Problem {
    pub(crate) fn line(&self, file: &str) -> String {
        let setting = match (&self.key, &self.value) {
            (Some(key), Some(value)) => format!("{key} = {value}: "),
            (Some(key), None) => format!("{key}: "),
            _ => String::new(),
        };
        output::printable(&format!("{file}:{}: {setting}{}", self.line, self.error)).into_owned()
    }
}

/// One entry of the file, with the table it is in.
struct Entry<'i> {
    table: Option<&'i str>,
    key: &'i Spanned<std::borrow::Cow<'i, str>>,
    value: &'i Spanned<DeValue<'i>>,
}

pub(crate) struct Check<'i> {
    text: &'i str,
    /// Settings from the environment, which override the file.
    environment: &'i AgentArgs,
    /// The offset at which each line begins.
    line_starts: Vec<usize>,
    problems: Vec<Problem>,
}

/// Maximum number of errors of each step. A file with more is no configuration file.
const MAX_PROBLEMS: usize = 1_000;
/// The tables whose entries are checked one by one.
const TABLES: [&str; 2] = ["metadata", "protocol"];
/// The array of tables with event handlers.
const HANDLERS: &str = "event_handlers";
/// The array of tables with services.
const SERVICES: &str = "services";
/// Quotes and a space that web pages and word processors write in place of plain ones.
const LOOKALIKES: [char; 6] =
    ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}', '\u{a0}'];
/// Maximum number of characters of a value in an error.
const MAX_VALUE_LENGTH: usize = 60;

impl<'i> Check<'i> {
    pub(crate) fn new(text: &'i str, environment: &'i AgentArgs) -> Self {
        let line_starts = [0].into_iter().chain(text.match_indices('\n').map(|(at, _)| at + 1));
        Self { text, environment, line_starts: line_starts.collect(), problems: Vec::new() }
    }

    /// Returns all errors, sorted by line.
    pub(crate) fn problems(mut self) -> Vec<Problem> {
        if serf::is_json(self.text) {
            return self.json_problems();
        }
        let (root, errors) = DeTable::parse_recoverable(self.text);
        let mut last_line = 0;
        for error in errors {
            let line = error.span().map_or(1, |span| self.line(span.start));
            if std::mem::replace(&mut last_line, line) == line || self.is_full() {
                continue;
            }
            let mut error = error.message().trim().replace('\n', " ");
            let text = self.text[self.line_starts[line - 1]..].lines().next().unwrap_or_default();
            if let Some(char) = text.chars().find(|char| LOOKALIKES.contains(char)) {
                error.push_str(&format!(
                    " (replace U+{:04X} by a plain quote or space)",
                    char as u32
                ));
            }
            self.problems.push(Problem { line, key: None, value: None, error });
        }
        let entries = entries(root.get_ref());
        self.check_handlers(root.get_ref());
        let mut valid = DeTable::new();
        for entry in &entries {
            if self.is_full() {
                break;
            }
            let file = entry.as_file();
            match parse::<File>(file.clone()) {
                Ok(_) => merge(&mut valid, file),
                Err(_) if entry.name() == SERVICES => self.report_service(file),
                Err(error) => self.report(entry, error),
            }
        }
        if let Ok(file) = parse(valid) {
            self.check_values(&file, &entries);
        }
        self.problems.sort();
        // Only the first error of a line that is not TOML is reported.
        self.problems.dedup_by(|next, first| next.line == first.line && first.key.is_none());
        if self.is_full() {
            let error = "further errors are not listed".to_owned();
            let line = self.line_starts.len();
            self.problems.push(Problem { line, key: None, value: None, error });
        }
        self.problems
    }

    fn is_full(&self) -> bool {
        self.problems.len() >= MAX_PROBLEMS
    }

    /// Returns that the file is JSON, and our setting for each of its keys. No value is shown.
    fn json_problems(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (key, instead) in serf::translate::<File>(self.text) {
            let line = self.text.find(&format!("\"{key}\"")).map_or(1, |at| self.line(at));
            let (key, error) = (Some(shortened(&key)), instead.to_owned());
            problems.push(Problem { line, key, value: None, error });
        }
        problems.push(Problem { line: 1, key: None, value: None, error: serf::IS_JSON.to_owned() });
        if let Err(error) = serde_json::from_str::<serde::de::IgnoredAny>(self.text) {
            let (line, error) =
                (error.line(), "invalid JSON, so its keys are not translated".into());
            problems.push(Problem { line, key: None, value: None, error });
        }
        problems.sort();
        problems
    }

    /// Reports the first error of the services, at its own line.
    fn report_service(&mut self, file: DeTable<'_>) {
        let document = toml::de::Deserializer::from(Spanned::new(0..0, file));
        let Err(error) = <File as serde::Deserialize>::deserialize(document) else { return };
        let line = error.span().map_or(1, |span| self.line(span.start));
        let (key, error) =
            (Some(SERVICES.to_owned()), secrets::without_value(file::message(&error)));
        self.problems.push(Problem { line, key, value: None, error });
    }

    /// Checks all event handlers.
    fn check_handlers(&mut self, root: &DeTable<'_>) {
        let Some((key, value)) = root.get_key_value(HANDLERS) else { return };
        let array = Entry { table: None, key, value };
        let Some(tables) = value.get_ref().as_array() else {
            self.report(&array, "expected tables, [[event_handlers]]".to_owned());
            return;
        };
        for (number, value) in tables.iter().enumerate() {
            if self.is_full() {
                return;
            }
            let Some(table) = value.get_ref().as_table() else {
                self.report(&Entry { value, ..array }, "expected a table".to_owned());
                continue;
            };
            self.check_handler(&format!("{HANDLERS}[{number}]"), value.span().start, table);
        }
    }

    /// Checks one event handler, which begins at the offset `start`.
    fn check_handler(&mut self, name: &str, start: usize, table: &DeTable<'_>) {
        let entry = |(key, value)| Entry { table: Some(name), key, value };
        let entries: Vec<_> = table.iter().map(entry).collect();
        let mut valid = DeTable::new();
        for entry in entries.iter().take(MAX_PROBLEMS) {
            match parse::<HandlerTable>(entry.as_table()) {
                Ok(_) => merge(&mut valid, entry.as_table()),
                Err(error) => self.report(entry, error),
            }
        }
        let Ok(valid) = parse::<HandlerTable>(valid) else { return };
        for (key, error) in valid.problems() {
            match entries.iter().find(|entry| entry.key.get_ref() == key) {
                // The loop above has reported this entry.
                Some(entry) if parse::<HandlerTable>(entry.as_table()).is_err() => {}
                Some(entry) => self.report(entry, error),
                None => {
                    let line = self.line(start);
                    let key = Some(format!("{name}.{key}"));
                    self.problems.push(Problem { line, key, value: None, error });
                }
            }
        }
    }

    /// Checks values that have the right types.
    fn check_values(&mut self, file: &File, entries: &[Entry<'_>]) {
        let environment = self.environment;
        let profile = environment.profile.or(file.profile).unwrap_or(Profile::Lan);
        let mut options = profile.options();
        file.protocol.apply(&mut options);
        for problem in options.problems() {
            let problem = file.protocol.with_written_key(problem);
            let keys = related_keys(&problem);
            let mut error = problem.to_string();
            if let Some(key) = keys.iter().find(|key| !file.protocol.has_key(key)) {
                error.push_str(&format!(" ({key} is from profile {})", profile.as_str()));
            }
            self.report_keys(entries, Some("protocol"), &keys, error);
        }
        for repeated in file.repeated_keys() {
            self.report_keys(entries, repeated.table, &[repeated.old], repeated.error);
        }
        for seed in file.join.iter().flatten() {
            if let Err(why) = seed.parse::<Seed>() {
                self.report_keys(entries, None, &["join"], format!("{why}, not {seed:?}"));
            }
        }
        for net in file.allow.iter().flatten() {
            if let Err(why) = net.parse::<Subnet>() {
                self.report_keys(entries, None, &["allow"], format!("{why}, not {net:?}"));
            }
        }
        for (key, error) in addresses_outside_networks(file, environment) {
            self.report_keys(entries, None, &[key], error);
        }
        for (key, value) in &file.metadata {
            let entry = [(key.clone(), value.clone())];
            if let Err(error) = validation::metadata(entry, usize::MAX) {
                self.report_keys(entries, Some("metadata"), &[key], error);
            }
        }
        let mut metadata = file.metadata.clone();
        // The loop above has reported reserved keys.
        metadata.retain(|key, _| !key.starts_with(Member::RESERVED));
        if let Err(error) = validation::metadata(metadata, options.metadata_limit) {
            self.report_keys(entries, Some("metadata"), &[], error);
        }
        let keyring = file.keyring_file.as_ref().map(|path| path.parse::<KeyringFile>());
        let token =
            file.http_token_file.as_ref().map(|path| swim_cli::client::token_file::read(path));
        let has_token = token.is_some() || environment.http_token_file.is_some();
        let has_keyring = keyring.is_some() || environment.keyring_file.is_some();
        let sealing =
            if file.sealing.is_some() && !has_keyring { Some(NO_KEYRING.to_owned()) } else { None };
        let max_members = file.max_members.map(validation::max_members);
        let name = file.name.as_deref().map(validation::name);
        let cluster = file.cluster.as_deref().map(validation::cluster);
        let discover = file.discover.as_deref().map(address::mdns_group);
        let advertise = file.advertise.as_deref().map(validation::advertise);
        let http_addr = file.http_addr.as_ref().filter(|_| environment.http_addr.is_none());
        let http_addr = http_addr.map(|address| validation::http_addr(address, has_token));
        let tls = environment.tls.clone().or(file.tls());
        if let Err(TlsError { key, why, is_untimely: false }) = tls.complete(Tls::read) {
            self.report_keys(entries, None, &[key, "transport"], why);
        }
        #[cfg(feature = "catalog")]
        if let Err(why) = environment.listeners.clone().or(file.listeners()).check_access(has_token)
        {
            self.report_keys(entries, None, &["consul_listen"], why);
        }
        for (key, error) in [
            ("keyring_file", keyring.and_then(Result::err)),
            ("sealing", sealing),
            ("max_members", max_members.and_then(Result::err)),
            ("name", name.and_then(Result::err)),
            ("cluster", cluster.and_then(Result::err)),
            ("discover", discover.and_then(Result::err)),
            ("advertise", advertise.and_then(Result::err)),
            ("http_token_file", token.and_then(Result::err)),
            ("http_addr", http_addr.and_then(Result::err)),
        ] {
            if let Some(error) = error {
                self.report_keys(entries, None, &[key], error);
            }
        }
    }

    /// Reports an error at the first of these keys that the table contains. If `keys` is empty, the
    /// error is reported at the first entry of the table.
    fn report_keys(
        &mut self,
        entries: &[Entry<'_>],
        table: Option<&str>,
        keys: &[&str],
        error: String,
    ) {
        if self.is_full() {
            return;
        }
        let find = |key: &str| {
            entries.iter().find(|entry| entry.table == table && entry.key.get_ref() == key)
        };
        let entry = match keys {
            [] => entries.iter().find(|entry| entry.table == table),
            _ => keys.iter().find_map(|key| find(key)),
        };
        match entry {
            Some(entry) => self.report(entry, error),
            None => self.problems.push(Problem { line: 1, key: None, value: None, error }),
        }
    }

    /// Reports an error of an entry.
    fn report(&mut self, entry: &Entry<'_>, error: String) {
        let line = self.line(entry.key.span().start);
        let mut value = self.text.get(entry.value.span()).map(shortened);
        let mut error = error;
        if entry.may_be_secret(&error) {
            (value, error) = (None, secrets::without_value(error));
        }
        self.problems.push(Problem { line, key: Some(entry.name()), value, error });
    }

    /// Returns the number of the line at an offset.
    fn line(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset)
    }
}

impl<'i> Entry<'i> {
    fn name(&self) -> String {
        let key = self.key.get_ref();
        match self.table {
            Some(table) => format!("{table}.{key}"),
            None => key.to_string(),
        }
    }

    /// Returns whether the value of an entry with this error must not be shown. An unknown key may
    /// hold anything.
    fn may_be_secret(&self, error: &str) -> bool {
        let key = self.key.get_ref();
        let is_file = ["keyring_file", "http_token_file", "tls_key"].contains(&key.as_ref());
        let text = self.value.get_ref().as_str();
        let is_path = is_file && text.is_some_and(|text| secrets::shown_path(text) == text);
        // A command may have a secret too.
        let is_nested = self.value.get_ref().is_table() || key == HANDLERS;
        error.starts_with("unknown field") || is_nested || secrets::is_secret_name(key) && !is_path
    }

    /// Returns a table with only this entry.
    fn as_table(&self) -> DeTable<'i> {
        let mut table = DeTable::new();
        table.insert(self.key.clone(), self.value.clone());
        table
    }

    /// Returns a file with only this entry.
    fn as_file(&self) -> DeTable<'i> {
        let table = self.as_table();
        let Some(name) = self.table else { return table };
        let mut file = DeTable::new();
        let span = self.value.span();
        file.insert(
            Spanned::new(span.clone(), name.into()),
            Spanned::new(span, DeValue::Table(table)),
        );
        file
    }
}

/// Returns all entries of a file, including those of [`TABLES`].
fn entries<'i>(root: &'i DeTable<'i>) -> Vec<Entry<'i>> {
    let mut all = Vec::new();
    for (key, value) in root {
        let name = key.get_ref().as_ref();
        match value.get_ref() {
            DeValue::Table(table) if TABLES.contains(&name) => {
                let entry = |(key, value)| Entry { table: Some(name), key, value };
                all.extend(table.iter().map(entry));
            }
            // `check_handlers` checks them.
            _ if name == HANDLERS => {}
            _ => all.push(Entry { table: None, key, value }),
        }
    }
    all
}

fn parse<T: DeserializeOwned>(table: DeTable<'_>) -> Result<T, String> {
    let document = toml::de::Deserializer::from(Spanned::new(0..0, table));
    T::deserialize(document).map_err(|error| file::message(&error))
}

/// Adds the entries of one table to another, nested tables included.
fn merge<'i>(target: &mut DeTable<'i>, source: DeTable<'i>) {
    for (key, value) in source {
        match (target.get_mut(&key).map(Spanned::get_mut), value.get_ref()) {
            (Some(DeValue::Table(table)), DeValue::Table(entries)) => {
                table.extend(entries.clone());
            }
            _ => {
                target.insert(key, value);
            }
        }
    }
}

fn shortened(value: &str) -> String {
    let line = value.lines().next().unwrap_or_default();
    match line.char_indices().nth(MAX_VALUE_LENGTH) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None if line.len() < value.len() => format!("{line}..."),
        None => line.to_owned(),
    }
}

/// Returns the keys whose values cause an error.
fn related_keys(problem: &ConfigError) -> Vec<&'static str> {
    match problem {
        ConfigError::OutOfRange { name, .. } => vec![*name],
        ConfigError::TimeoutAboveInterval { .. } => vec!["probe_timeout", "probe_interval"],
        ConfigError::MetadataAboveBudget { .. } => vec!["metadata_limit", "datagram_budget"],
        _ => Vec::new(),
    }
}

/// Returns the addresses of a file that are not in its allowed networks, each with its key.
fn addresses_outside_networks(file: &File, environment: &AgentArgs) -> Vec<(&'static str, String)> {
    let mut networks = environment.allow.clone();
    if networks.is_empty() {
        let texts = file.allow.iter().flatten();
        networks = texts.filter_map(|text| text.parse().ok()).collect();
    }
    if networks.is_empty() {
        return Vec::new();
    }
    let mut addresses = Vec::new();
    if environment.join.is_empty() {
        for seed in file.join.iter().flatten() {
            addresses.push(("join", parse_ip(seed)));
        }
    }
    if environment.advertise.is_some() {
        // The agent checks this address when it starts.
    } else if let Some(given) = &file.advertise {
        addresses.push(("advertise", parse_ip(given)));
    } else if environment.bind.is_none()
        && let Some(bound) = file.bind
        && !bound.ip().is_unspecified()
    {
        // The agent advertises the address that it binds.
        addresses.push(("bind", Some(bound.ip())));
    }
    let mut errors = Vec::new();
    for (key, ip) in addresses {
        if let Some(ip) = ip
            && !networks.iter().any(|network| network.contains(ip))
        {
            let error = format!("{ip} is not in the allowed networks (allow)");
            errors.push((key, error));
        }
    }
    errors
}

/// Parses an IP address with or without a port. Returns `None` for a host name.
fn parse_ip(text: &str) -> Option<IpAddr> {
    match text.parse::<SocketAddr>() {
        Ok(address) => Some(address.ip()),
        Err(_) => text.parse().ok(),
    }
}
