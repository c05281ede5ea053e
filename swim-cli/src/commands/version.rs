//! `swim version`: prints the versions of the program and of its formats.

use serde::Serialize;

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

#[derive(Serialize)]
struct Version {
    version: &'static str,
    /// Agents reject packets of another major version.
    wire_version: Wire,
}

#[derive(Serialize)]
struct Wire {
    major: u32,
    minor: u32,
}

const VERSION: Version = Version {
    version: env!("CARGO_PKG_VERSION"),
    wire_version: Wire {
        major: swim_cluster::swim_wire::MAJOR,
        minor: swim_cluster::swim_wire::MINOR,
    },
};

/// Prints the versions. It contacts no agent.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    match args.format {
        Format::Json => output::print_json(&VERSION),
        Format::Table => {
            let Version { version, wire_version: Wire { major, minor } } = VERSION;
            output::print(&format!("swim {version}, wire version {major}.{minor}"))
        }
    }
}
