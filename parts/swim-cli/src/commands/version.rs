//! `swim version`: prints the versions of the program and of its formats.

use serde_json::json;
use swim_cluster::swim_wire::{MAJOR, MINOR};

use crate::client::Format;
use crate::output;
use crate::output::failure::Failure;

/// Show the versions of this program and of its wire format.
#[derive(clap::Args)]
pub struct Args {
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Prints the versions. It contacts no agent.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let version = env!("CARGO_PKG_VERSION");
    let wire_version = json!({ "major": MAJOR, "minor": MINOR });
    match args.format {
        Format::Json => {
            output::print_json(&json!({ "version": version, "wire_version": wire_version }))
        }
        Format::Table => output::print(&format!("swim {version}, wire version {MAJOR}.{MINOR}")),
    }
}
