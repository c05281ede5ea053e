//! Settings for encryption: the keyring file and the mode.

use std::path::PathBuf;
use std::str::FromStr;

use clap::ValueEnum;
use swim_cluster::internal::home;
use swim_cluster::keys::{Keys, Mode};

/// Encryption modes: the steps from plaintext to encrypted traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Sealing {
    /// Send plaintext, accept plaintext and encrypted packets.
    Accept,
    /// Send encrypted packets, accept plaintext and encrypted packets.
    Send,
    /// Send and accept encrypted packets only.
    Require,
}

/// The keys of a keyring file, parsed from its path.
#[derive(Debug, Clone)]
pub(crate) struct KeyringFile(pub(crate) Keys);

impl FromStr for KeyringFile {
    type Err = String;

    fn from_str(path: &str) -> Result<Self, String> {
        Keys::read(home::expand(path)?).map(Self).map_err(|error| error.to_string())
    }
}

/// Combines keys and mode.
///
/// # Errors
/// There is a mode without keys, which would have no effect.
pub(crate) fn merged(
    keys: Option<KeyringFile>,
    sealing: Option<Sealing>,
) -> Result<Option<(Keys, Mode)>, String> {
    match (keys, sealing) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(NO_KEYRING.to_owned()),
        (Some(KeyringFile(keys)), sealing) => {
            Ok(Some((keys, sealing.map(Mode::from).unwrap_or_default())))
        }
    }
}

/// Error of a mode without keys.
pub(crate) const NO_KEYRING: &str = "this needs a keyring file (keyring_file, --keyring-file)";

/// Returns the path of the keyring file.
pub(crate) fn path(sealing: Option<&(Keys, Mode)>) -> Option<PathBuf> {
    sealing.and_then(|(keys, _)| keys.file()).map(PathBuf::from)
}

/// Checks that the keyring file is still valid. If a flag names the file, its keys were
/// parsed when the agent started.
///
/// # Errors
/// The file cannot be read or is invalid. The message contains its path.
pub(crate) fn validate_file(sealing: Option<&(Keys, Mode)>) -> Result<(), String> {
    let Some(path) = path(sealing) else { return Ok(()) };
    Keys::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(())
}

impl From<Sealing> for Mode {
    fn from(sealing: Sealing) -> Self {
        match sealing {
            Sealing::Accept => Self::Accept,
            Sealing::Send => Self::Send,
            Sealing::Require => Self::Require,
        }
    }
}
