//! `swim keygen`: generates an encryption key.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use swim_cluster::keys::{Algorithm, Key, write_private};

use crate::output;
use crate::output::failure::Failure;

/// Generate an encryption key for the keyring files of a cluster.
#[derive(clap::Args)]
pub struct Args {
    /// Encryption algorithm.
    #[arg(long, value_enum, default_value_t = Cipher::Aes)]
    algorithm: Cipher,
    /// Write the key to this new file, readable only by its owner [default: standard output].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// An encryption algorithm, by its name in keyring files.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Cipher {
    /// For processors with AES instructions (almost all).
    #[value(name = "aes-256-gcm")]
    Aes,
    /// For processors without AES instructions.
    #[value(name = "chacha20-poly1305")]
    ChaCha,
}

/// Prints the key, or writes it to a file and prints its ID. It contacts no agent.
pub(crate) fn run(args: &Args) -> Result<(), Failure> {
    let algorithm = match args.algorithm {
        Cipher::Aes => Algorithm::Aes256Gcm,
        Cipher::ChaCha => Algorithm::ChaCha20Poly1305,
    };
    let key = Key::generate(algorithm).map_err(|error| Failure::Failed(error.to_string()))?;
    let mut text = key.to_text();
    let Some(path) = &args.out else { return output::print(&text) };
    text.push('\n');
    let result = check_is_new(path).and_then(|()| write_private(path, text.as_bytes()));
    result.map_err(|error| Failure::Failed(format!("--out {}: {error}", path.display())))?;
    output::print(&key.id().to_string())
}

/// Fails if a file exists. Keys are never overwritten, because a running cluster may use them.
pub(crate) fn check_is_new(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(_) => Err(io::Error::other("the file exists already")),
    }
}
