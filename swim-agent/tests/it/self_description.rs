//! Tests of the commands that describe the program: `version` and `completions`.
#![cfg(unix)]

use crate::common::{assert_fails, run, stdout, swim};
use serde_json::Value;

#[test]
fn version_includes_the_wire_version() {
    let text = stdout(&run(&["version"]));
    assert!(text.starts_with(&format!("swim {}, wire version 1.", env!("CARGO_PKG_VERSION"))));
    let body: Value =
        serde_json::from_str(&stdout(&run(&["version", "--format", "json"]))).unwrap();
    assert_eq!(body["version"], env!("CARGO_PKG_VERSION"));
    assert!(body["wire_version"]["major"] == 1 && body["wire_version"]["minor"].is_u64());
    assert_fails(&run(&["version", "--format", "yaml"]), 2, "'yaml'");
}

#[test]
fn completions_exist_for_every_shell() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = stdout(&run(&["completions", shell]));
        assert!(script.contains("check-config") && script.contains("token-file"), "{shell}");
    }
    assert_fails(&run(&["completions", "tcsh"]), 2, "'tcsh'");
    assert_fails(&run(&["completions"]), 2, "SHELL");
    let full = crate::common::failing_output();
    let output = swim(&["completions", "bash"]).stdout(full).output().unwrap();
    assert_fails(&output, 1, "standard output");
}
