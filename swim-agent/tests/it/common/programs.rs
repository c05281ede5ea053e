//! Builds the commands of all tests, so that none depends on its user's variables or agents.

use std::env::{self, consts::EXE_SUFFIX};
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::{Command, Stdio};

use super::skip::skipped;

/// The program under test.
pub(crate) const SWIM: &str = env!("CARGO_BIN_EXE_swim");

/// The variables for temporary files and for coverage, and those that Windows needs.
const INHERITED: [&str; 7] =
    ["TMPDIR", "TMP", "TEMP", "LLVM_PROFILE_FILE", "SYSTEMROOT", "COMSPEC", "PATHEXT"];

/// Returns a command without input, and with only the variables that any program needs.
pub(crate) fn program(name: impl AsRef<OsStr>) -> Command {
    #[cfg(unix)]
    allow_many_sockets();
    let inherited = env::vars_os().filter(|(name, _)| {
        let name = name.to_string_lossy().to_uppercase();
        let is_for_loader = name.starts_with("LD_") || name.starts_with("DYLD_");
        is_for_loader || INHERITED.contains(&name.as_str())
    });
    #[expect(clippy::disallowed_methods, reason = "this is the replacement")]
    let mut command = Command::new(name);
    command.env_clear().envs(inherited).env("PATH", search_path()).stdin(Stdio::null());
    // With this, glibc asks no DNS server for the names that a test expects to be unknown.
    command.env("RES_OPTIONS", "attempts:0");
    // The user's own agent may listen on the default address.
    command.env("SWIM_HTTP_ADDR", "127.0.0.1:1");
    // A handler must outlast the waits of its test. The flag overrides this.
    command.env("SWIM_EVENT_HANDLER_TIMEOUT", "10m");
    // No test writes to the home directory. Tests of the default set `XDG_STATE_HOME` instead.
    command.env("SWIM_EPHEMERAL", "true");
    // Tests in network namespaces have no keys, unless those are their point.
    command.env("SWIM_ALLOW_PLAINTEXT", "true");
    command
}

/// Returns the program under test. An agent without `--config` binds no default port.
pub(crate) fn swim(args: &[&str]) -> Command {
    let mut command = program(SWIM);
    command.args(args);
    // Flags override these variables, but the variables would override a file.
    let has_file = args.iter().any(|it| it.starts_with("--config"));
    if args.first() == Some(&"agent") && !has_file {
        command.env("SWIM_BIND", "127.0.0.1:0").env("SWIM_HTTP_LISTEN", "127.0.0.1:0");
    }
    command
}

/// Returns a shell that runs `script`. Its `"$@"` is the program under test with further arguments.
pub(crate) fn swim_in_shell(script: &str) -> Command {
    let mut command = program("sh");
    command.args(["-c", script, "sh", SWIM]);
    command
}

/// Returns `unshare` with these arguments, after which a program must follow. Reports the test as
/// skipped if this machine does not permit that.
pub(crate) fn unshare(args: &[&str]) -> Option<Command> {
    // Root needs no user namespace, and could not enter the folders of other users there.
    for user in [None, Some("--map-root-user")] {
        let command = || {
            let mut command = program("unshare");
            command.args(user).args(args);
            command
        };
        if command().args([SWIM, "version"]).output().is_ok_and(|it| it.status.success()) {
            return Some(command());
        }
    }
    skipped(&format!("it needs `unshare {}`", args[0]));
    None
}

/// Returns the user's `PATH`. If it leads to an installed `swim`, the program under test comes
/// first. Otherwise it is left out, because an agent must add it for its handlers.
fn search_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    let mut folders = Vec::from_iter(env::split_paths(&path));
    if folders.iter().any(|it| it.join(format!("swim{EXE_SUFFIX}")).is_file()) {
        folders.insert(0, Path::new(SWIM).parent().expect("a folder").to_owned());
    }
    env::join_paths(folders).unwrap_or(path)
}

/// Returns this number of open files, or the user's hard limit if that is lower.
#[cfg(unix)]
pub(crate) fn permitted_files(wanted: u64) -> u64 {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.maximum.map_or(wanted, |hard| hard.min(wanted))
}

/// Raises this process's limit of open files. Some tests hold more sockets than the 256 of macOS.
#[cfg(unix)]
fn allow_many_sockets() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.current.map(|it| it.max(permitted_files(4_096)));
    setrlimit(Resource::Nofile, limit).expect("it is within the hard limit");
}
