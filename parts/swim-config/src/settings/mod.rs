//! The settings of an agent. `table.rs` defines them, and [`load`] reads and checks them.
//!
//! The start, a reload, `check-config` and `tls check` all call [`load`], so they cannot disagree.
//! A flag overrides a variable, which overrides the file.
//!
//! Settings are not read by serde or clap. Both stop at the first error, and each would need its
//! own definition of a setting. Clap only collects texts.

mod bind;
mod choices;
mod consul;
mod declared;
mod document;
mod files;
mod flags;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod handlers;
mod hints;
mod keyring;
mod kind;
mod listeners;
mod metadata;
mod node;
mod plaintext;
mod protocol;
#[cfg(all(test, feature = "catalog"))]
mod reference;
mod report;
mod rules;
mod serf;
#[cfg(feature = "catalog")]
mod services;
mod setting;
pub mod shown;
mod table;
#[cfg(test)]
mod tests;
mod tls;
pub mod tokens;
pub(crate) mod values;
mod variables;

use swim_cli::output::failure::Failure;

pub(crate) use bind::Bind;
pub use choices::{LogFormat, LogLevel, Sealing, Transport};
pub(crate) use declared::Declared;
use document::Document;
use files::ConfigFile;
pub use flags::Flags;
pub use plaintext::needs_key;
pub(crate) use report::{Problem, Report, Severity};
use setting::{Reload, Sources};
pub use table::Settings;
use table::{TABLE, TUNABLES};
pub use tls::{Certificates, Tls};

/// A file with every key, for the tests of this crate and of the program.
pub const ALL_KEYS: &str = include_str!("all-keys.toml");

/// Settings with which an agent can start.
#[derive(Debug)]
pub struct Loaded {
    pub settings: Settings,
    /// The certificates for QUIC; `None` with UDP and TCP.
    pub tls: Option<Tls>,
    pub shown: shown::Shown,
    pub warnings: Vec<String>,
}

/// All reasons for which an agent cannot start.
#[derive(Debug)]
pub struct Rejected {
    pub report: Box<Report>,
    /// The errors of a start are already part of its log.
    pub log_format: LogFormat,
}

/// The settings to read.
#[derive(Clone, Copy)]
pub enum Scope<'a> {
    Start,
    /// All, for an agent that runs with these settings.
    Reload(&'a Settings),
    /// Only those with these keys. All others have their defaults.
    Only(fn(&str) -> bool),
}

/// Reads the flags with their variables, the configuration files, and the files that they name.
pub fn load(flags: &Flags, scope: Scope<'_>) -> Result<Loaded, Rejected> {
    let mut report = Report::default();
    let only_flags = Sources { overrides: &flags.0, entries: Vec::new(), table: &[] };
    // An error of this flag is reported with all others.
    let paths = TABLE.config.read(&only_flags, None, &mut Report::default());
    let files = files::read(&paths, &mut report);
    load_files(flags, files, scope, report)
}

/// Reports a file that was written for another program. Returns whether it is one.
fn report_foreign(file: &ConfigFile, report: &mut Report) -> bool {
    let ConfigFile { name, text } = file;
    if consul::is_its_file(name, text) {
        consul::report_file(name, text, report);
    } else if serf::is_json(text) {
        serf::report_json(name, text, &TABLE.all(), report);
    } else {
        return false;
    }
    true
}

#[cfg(any(test, feature = "fuzz"))]
fn load_text(text: &str) -> Result<Loaded, Rejected> {
    let files = vec![ConfigFile::new(String::new(), text)];
    load_files(&Flags::default(), files, Scope::Start, Report::default())
}

fn load_files(
    flags: &Flags,
    mut files: Vec<ConfigFile>,
    scope: Scope<'_>,
    mut report: Report,
) -> Result<Loaded, Rejected> {
    files.retain(|file| !report_foreign(file, &mut report));
    let is_unread = report.error_count() > 0;
    let documents: Vec<_> =
        files.iter().map(|it| Document::parse(&it.name, &it.text, &mut report)).collect();
    let mut entries: Vec<_> = documents.iter().flat_map(Document::entries).collect();
    let (table, mut overrides) = (TABLE.all(), flags.0.clone());
    let keys: Vec<_> = table.iter().filter(|it| !it.is_flag_only).map(|it| it.key).collect();
    for entry in entries.iter().filter(|entry| !table.iter().any(|it| it.has_key(entry.key))) {
        hints::report_unknown(entry, &keys, &table, &mut report);
    }
    if let Scope::Only(is_read) = scope {
        overrides.retain(|key, _| is_read(key));
        entries.retain(|entry| is_read(entry.key));
    }
    let running = if let Scope::Reload(running) = scope { Some(running) } else { None };
    let sources = Sources { overrides: &overrides, entries, table: &table };
    let mut settings = TABLE.read(&sources, running, &mut report);
    variables::warn(&sources, &mut report);
    let mut tls = None;
    // Without the file, the rules would miss settings that it has.
    if !is_unread {
        tls = tls::read(&settings, &mut report);
        if let (Some(tls), Scope::Start) = (&tls, scope) {
            rules::check_host_name(&settings, tls, &mut report);
        }
        rules::check(&settings, &mut report);
        settings.remove_covered_addresses();
    }
    report.finish();
    if report.error_count() > 0 {
        return Err(Rejected { report: Box::new(report), log_format: settings.log_format });
    }
    if running.is_some() {
        // The node reads its keys itself.
        settings.drop_keys();
    }
    let warnings = report.lines(report.warnings());
    Ok(Loaded { settings, tls, shown: shown::of(&sources), warnings })
}

impl From<Rejected> for Failure {
    /// A start that may succeed later is no usage error, so that a service manager tries again.
    fn from(Rejected { report, .. }: Rejected) -> Self {
        let is_final =
            |it: &Problem| matches!(it.severity, Severity::Invalid | Severity::NeedsFlag);
        let lines = report.lines(report.errors());
        match report.errors().iter().any(is_final) {
            true => Self::Several(lines),
            false => Self::Failed(lines.join("; ")),
        }
    }
}

impl Settings {
    /// Returns the keys that a reload applies, and whose values differ from the `former` ones.
    pub fn changes_to_apply(&self, former: &Self) -> Vec<String> {
        let changed = TABLE.differences(self, former).into_iter();
        changed.filter(|it| it.reload == Reload::Applies).map(|it| it.key.to_owned()).collect()
    }

    /// Returns the keys that need a restart, and whose values differ from those at the `start`.
    pub fn changes_for_restart(&self, start: &Self) -> Vec<String> {
        let changed = TABLE.differences(self, start).into_iter();
        let changed = changed.filter(|it| it.reload != Reload::Applies && it.key != "protocol");
        // Both use the same profile, or a new profile would list all of its options.
        let (now, before) = (self.options(), start.protocol.options(self.profile));
        let tuned = TUNABLES.iter().filter(|it| (it.show)(now) != (it.show)(before));
        let tuned = tuned.map(|tunable| format!("protocol.{}", tunable.key));
        changed.map(|it| it.key.to_owned()).chain(tuned).collect()
    }
}
