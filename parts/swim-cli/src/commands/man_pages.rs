//! `swim man-pages`: writes the man pages, for those who build packages.

use std::fs;
use std::path::PathBuf;

use crate::output::failure::Failure;

/// Write a man page for each command into a directory.
#[derive(clap::Args)]
pub struct Args {
    /// The directory; created if missing. Pages of the same names are replaced.
    directory: PathBuf,
}

/// Writes `swim.1`, `swim-agent.1` and so on.
pub(crate) fn run(Args { directory }: &Args, program: clap::Command) -> Result<(), Failure> {
    fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(program, directory))
        .map_err(|error| Failure::Failed(format!("cannot write to {directory:?}: {error}")))
}
