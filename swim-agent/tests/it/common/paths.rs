//! The files of tests. No two tests may use the same name.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the path for a name. It has a space and a quote, so that a test which does not quote it
/// fails on every machine.
pub(crate) fn path_of(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("it's ours");
    fs::create_dir_all(&folder).expect("a directory");
    folder.join(name)
}

/// Returns an empty directory.
pub(crate) fn directory(name: &str) -> PathBuf {
    let path = path_of(name);
    // The directory exists only if the test ran before.
    let _ = fs::remove_dir_all(&path);
    fs::create_dir_all(&path).expect("a directory");
    path
}

/// Returns a path without a file, also as a word of the shell.
#[cfg(unix)]
pub(crate) fn unused_path(name: &str) -> (PathBuf, String) {
    let path = path_of(name);
    let _ = fs::remove_file(&path);
    let word = super::shell::quoted(&path);
    (path, word)
}

/// Writes a file and returns its path.
pub(crate) fn file(name: &str, text: &str) -> String {
    let path = path_of(name);
    fs::write(&path, text).expect("the file can be written");
    path.to_str().expect("its path is text").to_owned()
}

/// Like [`file`], for a file that only its owner may read.
#[cfg(unix)]
pub(crate) fn private_file(name: &str, text: &str) -> String {
    use std::os::unix::fs::PermissionsExt;
    let path = file(name, text);
    fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).expect("it is our file");
    path
}

/// Returns an empty directory that other users can reach, and that has room for a socket's name.
#[cfg(unix)]
pub(crate) fn public_directory() -> tempfile::TempDir {
    use std::os::unix::fs::PermissionsExt;
    let directory = tempfile::tempdir_in(short_folder()).expect("a directory");
    fs::set_permissions(&directory, PermissionsExt::from_mode(0o755)).expect("it is ours");
    directory
}

/// Returns an unused path that is short enough for a socket, and the value of `--http-addr` for it.
pub(crate) fn socket_path() -> (tempfile::TempPath, String) {
    let path = tempfile::Builder::new().make_in(short_folder(), |_| Ok(())).expect("a path");
    let address = format!("unix:{}", path.path().display());
    (path.into_temp_path(), address)
}

/// Prefers `/tmp`, because `TMPDIR` can be private, or too long for a socket's path.
fn short_folder() -> PathBuf {
    let is_writable = tempfile::tempfile_in("/tmp").is_ok();
    if is_writable { "/tmp".into() } else { std::env::temp_dir() }
}

/// Returns a path or a command as a string of TOML, with its quotes.
pub(crate) fn toml_string(text: impl AsRef<Path>) -> String {
    // TOML has the escapes of JSON.
    serde_json::to_string(text.as_ref()).expect("it is text")
}
