//! `swim check-config`: reads a configuration as a start would, and reports all errors.

use std::ffi::OsString;
use std::path::Path;

use clap::ValueHint;
use serde::Serialize;
use swim_cli::client::Format;
use swim_cli::output::failure::{self, Failure};
use swim_cli::output::journal::Priority;
use swim_cli::output::{self, printable};

use crate::default_directory;
use crate::settings::{self, Flags, Problem, Rejected, Scope, Severity};

/// Check configuration files and list all errors with their lines.
#[derive(Debug, clap::Args)]
#[command(mut_args = hide_settings)]
#[command(after_help = "The flags and variables of `swim agent` apply too, except SWIM_CONFIG.")]
pub struct Args {
    /// Configuration files of `swim agent`, or their directories.
    #[arg(value_name = "FILE.toml", value_hint = ValueHint::AnyPath)]
    #[arg(required_unless_present = "config")]
    files: Vec<OsString>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
    #[command(flatten)]
    flags: Flags,
}

fn hide_settings(flag: clap::Arg) -> clap::Arg {
    let is_setting = flag.get_help_heading().is_some();
    flag.hide(is_setting)
}

/// The result as JSON.
#[derive(Serialize)]
struct CheckReport<'a> {
    file: &'a str,
    ok: bool,
    errors: &'a [Problem],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// Warns of a keyring that root can check, but that the agent probably cannot read. The agent's
/// user is unknown here, so the owner of the directory stands for it.
#[cfg(unix)]
fn owner_warning(keyring: &Path) -> Option<String> {
    use std::os::unix::fs::MetadataExt as _;

    let directory = keyring.parent()?.join(".");
    let (file, user) = (keyring.metadata().ok()?, directory.metadata().ok()?.uid());
    let is_private = file.mode() & 0o044 == 0;
    if user == 0 || user == file.uid() || !is_private {
        return None;
    }
    let (keyring, directory) = (keyring.display(), directory.display());
    Some(format!(
        "keyring_file: an agent that runs as the owner of the directory cannot read this file; \
         run `chown --reference={directory} {keyring}`"
    ))
}

#[cfg(not(unix))]
fn owner_warning(_keyring: &Path) -> Option<String> {
    None
}

/// A running agent logs these itself, also for the services that clients register.
#[cfg(feature = "catalog")]
fn dns_warnings(settings: &settings::Settings) -> std::collections::BTreeSet<String> {
    let services = settings.services.iter().filter(|_| !settings.dns_listen.is_empty());
    services.filter_map(swim_catalog::Service::dns_warning).collect()
}

/// Checks the files and prints their errors.
pub fn run(Args { mut files, format, mut flags }: Args) -> Result<(), Failure> {
    files.extend(flags.get("config").cloned());
    flags.set_all("config", files);
    let file = Vec::from_iter(flags.get("config").map(|path| path.to_string_lossy())).join(", ");
    let (mut errors, lines, warnings) =
        match settings::load(&flags.with_environment(), Scope::Start) {
            Ok(mut loaded) => {
                let keyring = loaded.settings.keyring_file.as_ref().map(|it| it.path.as_path());
                loaded.warnings.extend(keyring.and_then(owner_warning));
                loaded.warnings.extend(default_directory::warning(&loaded.settings));
                let bind = loaded.settings.bind.as_ref();
                loaded.warnings.extend(bind.and_then(|bind| bind.absence_warning()));
                #[cfg(feature = "catalog")]
                loaded.warnings.extend(dns_warnings(&loaded.settings));
                (Vec::new(), Vec::new(), loaded.warnings)
            }
            Err(Rejected { report, .. }) => {
                // The file may be meant for another day, or for an agent with further flags.
                let is_error =
                    |it: &Problem| matches!(it.severity, Severity::Invalid | Severity::Unavailable);
                let (errors, others): (Vec<_>, Vec<_>) =
                    report.errors().iter().cloned().partition(is_error);
                let lines = report.lines(&errors);
                (errors, lines, report.lines(others.iter().chain(report.warnings())))
            }
        };
    let ok = errors.is_empty();
    if ok && !warnings.is_empty() {
        let lines: Vec<_> =
            warnings.iter().map(|it| format!("warning: {}", printable(it))).collect();
        failure::print_stderr(&Priority::Warning.mark(&lines.join("\n")));
    }
    if format == Format::Json {
        // An error names its file only if that is one of several.
        for error in errors.iter_mut().filter(|error| error.place.file == file) {
            error.place.file.clear();
        }
        output::print_json(&CheckReport { file: &file, ok, errors: &errors, warnings })?;
    }
    match (format, ok) {
        (Format::Table, true) => output::print(&format!("{}: ok", printable(&file))),
        (Format::Table, false) => Err(Failure::Several(lines)),
        (Format::Json, true) => Ok(()),
        (Format::Json, false) => Err(Failure::Usage(format!("{file}: not ok"))),
    }
}
