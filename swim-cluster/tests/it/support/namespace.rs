//! Runs a test in a namespace of Linux, where it may change the network or the mounts.

use std::path::Path;
use std::process::Command;
use std::{env, thread};

use super::skip::skipped;

const INSIDE: &str = "SWIM_TEST_NAMESPACE";

/// Returns true inside of the namespace. Outside, runs the calling test again in a new one, or
/// reports it as skipped. `kind` is a flag of `unshare`. `setup` runs first, in `folder`.
pub(crate) fn enter(kind: &str, folder: &Path, setup: &str) -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    let unshare = |flags: &[&str]| {
        let mut command = Command::new("unshare");
        command.args(flags).args(["sh", "-c", &format!(r#"{setup} && exec "$@""#), "sh"]);
        // The resolver would prefer these variables to its files.
        command.env_remove("LOCALDOMAIN").env_remove("RES_OPTIONS");
        command.current_dir(folder).env(INSIDE, "1");
        command
    };
    let is_permitted =
        |flags: &&[&str]| unshare(flags).arg("true").output().is_ok_and(|it| it.status.success());
    // Root needs no user namespace, and could not enter the folders of other users there.
    let choices = [&[kind][..], &[kind, "--map-root-user"]];
    let Some(flags) = choices.into_iter().find(is_permitted) else {
        skipped(&format!("it needs `unshare {kind}` and `{setup}`"));
        return false;
    };
    let (program, test) = (env::current_exe().expect("this program"), thread::current());
    let name = test.name().expect("the name of the test");
    let done = unshare(flags).arg(program).args(["--exact", name]).output().expect("it ran before");
    let output = String::from_utf8_lossy(&done.stdout);
    assert!(done.status.success() && output.contains("1 passed"), "{output}");
    false
}
