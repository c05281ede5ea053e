//! Tests of `swim debug`.
#![cfg(unix)]

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};

use crate::common::{Agent, assert_fails, directory, free_port, private_file, run, stdout, until};

/// Each secret has this word, which the report must lack.
const PLANTED: &str = "planted";

fn configuration() -> String {
    let port = free_port();
    let text = format!(
        r#"
tolerate_pause = "3s" # planted-comment
publish_check_output = true
metadata = {{ password = "planted-metadata" }}
event_handlers = [{{ filter = "*", command = "true planted-handler" }}]

[[services]]
name = "shop"
port = 80
tags = ["planted-tag"]
metadata = {{ password = "planted-service-metadata" }}

[[services.checks]]
http = "http://127.0.0.1:{port}/?key=planted-query"
method = "POST"
headers = {{ X-Key = "planted-header" }}
body = "planted-body"
notes = "planted-notes"

[[services]]
name = "job"

[[services.checks]]
command = "echo plant''ed-output; false planted-command"
"#
    );
    private_file("debug.toml", &text)
}

#[test]
fn report_has_each_part_and_no_secret() {
    let key = stdout(&run(&["keygen"]));
    let keyring = format!("--keyring-file={}", private_file("debug-keyring", &key));
    let token = private_file("debug-token", "planted-token-of-some-length");
    let flags = [&*keyring, "--config", &configuration(), "--http-token-file", &token];
    let a = Agent::start("a", &flags);
    let ok = |args: &[&str]| a.ok(&[args, &["--token-file", &token]].concat());
    let seed = format!("--join={}", a.gossip);
    let mut b = Agent::start("b", &[&keyring, &seed, "--meta=key=planted-flag"]);
    b.until_states("a:alive b:alive");
    b.ok(&["meta", "set", "key=planted-change"]);
    b.ok(&["service", "add", "db", "--port=1", "--check-ttl=1h"]);
    // A check's URL takes no credential, but an address in a metadata value may.
    b.ok(&["meta", "set", "url=https://planted-user:planted-password@db"]);
    b.ok(&["service", "fail", "db", "--output=planted-report"]);
    ok(&["kv", "set", "key", "planted-value"]);
    ok(&["event", "deploy", "planted-payload"]);
    let shows = |args: &[&str], text: &str| ok(&[args, &["--format=json"]].concat()).contains(text);
    until("the checks have failed", || {
        ["planted-report", "planted-output"].iter().all(|text| shows(&["services"], text))
    });
    until("the change has arrived", || shows(&["members"], "planted-change"));
    ok(&["maintenance", "on", "--reason=planted-reason"]);
    b.process.kill();
    until("b is dead", || shows(&["members"], r#""state":"dead""#));

    let path = directory("debug").join("report.json");
    let said = ok(&["debug", "--out", path.to_str().unwrap()]);
    assert!(said.contains("it has: ") && said.contains("it leaves out: keys"), "{said}");
    let text = fs::read_to_string(&path).unwrap();
    assert!(!text.contains(PLANTED) && !text.contains(key.trim()), "{text}");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    let report: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(report["missing"], json!({}));
    assert_eq!(report["version"]["agent"], env!("CARGO_PKG_VERSION"));
    assert_eq!(report["settings"]["tolerate_pause"], "3s");
    for (part, word) in [
        ("problems", "dead"),
        ("members", r#""name":"b""#),
        ("services", r#""service":"shop""#),
        ("history", r#""type":"died""#),
        ("metrics", "swim_probes_total"),
        ("events", r#""name":"deploy""#),
    ] {
        assert!(report[part].to_string().contains(word), "{part}: {}", report[part]);
    }
}

#[test]
fn refused_part_is_named_and_no_file_is_replaced() {
    let full = private_file("debug-full-token", "the-token-with-all-rights");
    let read = private_file("debug-read-token", "the-token-that-only-reads");
    let key = stdout(&run(&["keygen"]));
    let pasted = format!("--cluster={}", key.trim());
    let a =
        Agent::start("a", &[&pasted, "--http-token-file", &full, "--http-read-token-file", &read]);
    let path = directory("debug-refused").join("report.json");
    let args = ["debug", "--out", path.to_str().unwrap(), "--token-file", &read];
    assert!(a.ok(&args).contains("it lacks the settings: "));
    let text = fs::read_to_string(&path).unwrap();
    assert!(text.contains("swim_probes_total") && !text.contains(key.trim()), "{text}");

    assert_fails(&a.run(&args), 1, "report.json");
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
}
