//! `swim completions`: prints shell completions.

use clap_complete::Shell;

use crate::output;
use crate::output::failure::Failure;

/// Print a shell script that completes commands and flags.
#[derive(clap::Args)]
pub struct Args {
    /// The shell.
    #[arg(value_enum)]
    shell: Shell,
}

/// Prints the script.
pub(crate) fn run(args: &Args, mut program: clap::Command) -> Result<(), Failure> {
    // The script is written to memory first, because the generator panics when it cannot write.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut program, "swim", &mut script);
    output::print(String::from_utf8_lossy(&script).trim_end())
}
