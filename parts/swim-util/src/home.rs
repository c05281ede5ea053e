//! Paths that begin with the home directory.

use std::env;
use std::path::{Path, PathBuf};

/// Replaces a leading `~` by the home directory. Shells do this only where a word begins, and files
/// and service managers never do it.
///
/// # Errors
/// The user has no home directory, as in some containers.
pub fn expand(path: impl AsRef<Path>) -> Result<PathBuf, String> {
    let path = path.as_ref();
    let Ok(rest) = path.strip_prefix("~") else { return Ok(path.to_owned()) };
    match env::home_dir() {
        Some(home) if home.is_absolute() => Ok(home.join(rest)),
        _ => Err("this user has no home directory: write the path without ~".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::expand;

    #[test]
    fn only_a_leading_tilde_is_replaced() {
        // Some containers have a user without a home directory.
        if let Some(home) = std::env::home_dir() {
            assert_eq!(expand("~/swim/ring").unwrap(), home.join("swim/ring"));
        }
        for path in ["/etc/~/ring", "ring~", "~other/ring", ""] {
            assert_eq!(expand(path).unwrap(), Path::new(path));
        }
    }
}
