//! The data directory of an agent that is given none.

use std::env;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use swim_cli::output::failure::Failure;
use swim_cluster::internal::{Arrival, check_path, host_name};
use tracing::warn;

use crate::renamed_host;
use crate::settings::Settings;

/// The ways out if the default directory cannot be used.
pub const REMEDY: &str = "set another directory with data_dir, --data-dir; or store \
                                 nothing with ephemeral, --ephemeral";

/// Longest name of a file in bytes, on the common file systems.
const MAX_NAME: usize = 255;

/// The directory of an agent that is given none.
enum DefaultDirectory {
    /// `swim/CLUSTER/NAME` in the user's folder for state.
    Named(PathBuf),
    /// The one that systemd has made for the unit.
    OfUnit(PathBuf),
}

/// Returns the default directory, or `None` if the agent has another one or stores nothing.
///
/// An agent that cannot leave loopback is a trial. With a directory, it would return to the cluster
/// of an earlier trial.
///
/// # Errors
/// The user has no folder for state.
fn find(settings: &Settings) -> Result<Option<DefaultDirectory>, String> {
    let may_use_network =
        settings.keyring_file.is_some() || settings.tls_cert.is_some() || settings.allow_plaintext;
    if settings.data_dir.is_some() || settings.ephemeral || !may_use_network {
        return Ok(None);
    }
    // The start reports a host without a name.
    let Some(name) = settings.name.clone().or_else(host_name) else { return Ok(None) };
    let named = state_folder().map(|folder| {
        folder.join("swim").join(file_name(&settings.cluster)).join(file_name(&name))
    });
    match (named, unit_directory()) {
        // The user's folder comes first, because earlier releases have stored their data there.
        (Some(named), Some(_)) if is_usable(&named) => Ok(Some(DefaultDirectory::Named(named))),
        // A disk that has become read-only must not lead to an empty directory.
        (Some(named), Some(of_unit)) if has_state(&named) && !has_state(&of_unit) => {
            Ok(Some(DefaultDirectory::Named(named)))
        }
        (_, Some(of_unit)) => Ok(Some(DefaultDirectory::OfUnit(of_unit))),
        (Some(named), None) => Ok(Some(DefaultDirectory::Named(named))),
        (None, None) => {
            Err(format!("this user has no home for the default data directory ({REMEDY})"))
        }
    }
}

/// The directory that an agent uses.
pub struct Choice {
    pub path: Option<PathBuf>,
    /// Whether the path depends on the host name.
    pub is_named_after_host: bool,
    /// The end of the search for the data of a former host name, if the disk hangs.
    pub arrival: Option<Arrival>,
}

/// Chooses the agent's directory. If the host was renamed, the former data is moved there.
///
/// # Errors
/// The user has no folder for state, or the former data cannot be moved.
pub async fn choose(settings: &Settings) -> Result<Choice, Failure> {
    let found = find(settings).map_err(Failure::Usage)?;
    if let Some(DefaultDirectory::Named(path)) = &found
        && let Some(of_unit) = unit_directory()
        && has_state(&of_unit)
        && !has_state(path)
    {
        warn!(
            "this agent starts with a new data directory in its user's home, although {of_unit:?} \
             has the state of an agent; to use that directory, set `data_dir`"
        );
    }
    let path = match found {
        Some(DefaultDirectory::Named(path)) if settings.name.is_none() => {
            let keyring = settings.keyring_file.as_ref().map(|it| it.path.clone());
            let name = host_name().unwrap_or_default();
            let taken = renamed_host::take_over(&path, name, keyring).await;
            let arrival = taken.map_err(|why| Failure::Failed(format!("{why} ({REMEDY})")))?;
            return Ok(Choice { path: Some(path), is_named_after_host: true, arrival });
        }
        Some(DefaultDirectory::Named(path) | DefaultDirectory::OfUnit(path)) => Some(path),
        None => settings.data_dir.clone(),
    };
    Ok(Choice { path, is_named_after_host: false, arrival: None })
}

/// Returns why this user could not start an agent with the default directory. It changes nothing.
pub(crate) fn warning(settings: &Settings) -> Option<String> {
    let (DefaultDirectory::Named(path) | DefaultDirectory::OfUnit(path)) = match find(settings) {
        Ok(found) => found?,
        Err(why) => return Some(why),
    };
    let why = format!("this user cannot write the default data directory {path:?} ({REMEDY})");
    (!is_usable(&path)).then_some(why)
}

fn has_state(directory: &Path) -> bool {
    directory.join("state").exists()
}

fn is_usable(path: &Path) -> bool {
    check_path(path).is_ok() && path.ancestors().find(|it| it.exists()).is_some_and(is_writable)
}

#[cfg(unix)]
fn is_writable(directory: &Path) -> bool {
    use rustix::fs::{Access, access};
    access(directory, Access::WRITE_OK | Access::EXEC_OK).is_ok()
}

#[cfg(not(unix))]
fn is_writable(_directory: &Path) -> bool {
    true
}

/// Follows the XDG Base Directory Specification, which ignores relative paths.
fn state_folder() -> Option<PathBuf> {
    let variable = |name| env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    variable("XDG_STATE_HOME")
        .or_else(|| if cfg!(windows) { variable("LOCALAPPDATA") } else { None })
        .or_else(|| swim_util::home::expand("~/.local/state").ok())
}

/// Returns the first path of `StateDirectory=`, as described in systemd.exec(5).
fn unit_directory() -> Option<PathBuf> {
    env::split_paths(&env::var_os("STATE_DIRECTORY")?).next().filter(|it| it.is_absolute())
}

/// Turns a name into one part of a path. The result must stay the same in all releases, or agents
/// would no longer find their directories.
fn file_name(name: &str) -> String {
    let mut escaped = String::new();
    for (at, byte) in name.bytes().enumerate() {
        // Dots alone name other directories, and Windows drops a dot at the end.
        let is_inner_dot = byte == b'.' && at > 0 && at + 1 < name.len();
        if byte.is_ascii_alphanumeric() || b"-_".contains(&byte) || is_inner_dot {
            escaped.push(byte.into());
        } else {
            let _ = write!(escaped, "%{byte:02X}");
        }
    }
    if escaped.len() > MAX_NAME {
        // FNV-1a. No shorter name has a `+`.
        let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let suffix = format!("+{:016x}", name.bytes().fold(0xcbf2_9ce4_8422_2325, step));
        escaped.truncate(MAX_NAME - suffix.len());
        escaped += &suffix;
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_one_part_of_a_path() {
        for (name, expected) in [
            ("web-1.Example_org", "web-1.Example_org"),
            (".", "%2E"),
            ("..", "%2E%2E"),
            ("../a\\b:", "%2E.%2Fa%5Cb%3A"),
            ("%2E", "%252E"),
            ("\u{e4} +", "%C3%A4%20%2B"),
        ] {
            assert_eq!(file_name(name), expected);
        }
    }

    #[test]
    fn long_names_fit_and_differ() {
        assert_eq!(file_name(&"a".repeat(255)), "a".repeat(255));
        let [one, other] = ["a", "b"].map(|end| file_name(&("/".repeat(254) + end)));
        assert_eq!((one.len(), other.len()), (MAX_NAME, MAX_NAME));
        assert_ne!(one, other);
        assert!(one.ends_with("%+d67173c3e7806ac2"), "{one}");
    }
}
