//! Tests of `swim versions`.
#![cfg(unix)]

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use crate::common::{Agent, directory, long_suspicions, quoted, succeeded, until};

#[test]
fn members_say_their_release_and_run_no_handler() {
    let log = directory("versions").join("log");
    let handler = format!("--event-handler=query=echo $SWIM_QUERY_NAME >> {}", quoted(&log));
    let [a, b] = Agent::group(["a", "b"], &[&long_suspicions()[..], &[&handler]].concat());
    let says = |name| json!({"name": name, "version": env!("CARGO_PKG_VERSION"), "answered": true, "is_down": false});
    assert_eq!(a.json(&["versions", "--timeout=1m"])["members"], json!([says("a"), says("b")]));

    // Handlers run in the order of the queries.
    a.run(&["query", "later", "--timeout=1m"]);
    until("both have handled it", || {
        fs::read_to_string(&log).is_ok_and(|it| it == "later\nlater\n")
    });

    b.process.signal(Signal::STOP);
    let table = succeeded(&a.run_until_answered(&["versions", "--timeout=500ms"]));
    let is_unknown = |row: &str| row.starts_with("b ") && row.ends_with("unknown: no answer");
    assert!(table.lines().any(is_unknown), "{table}");
}

#[test]
fn dead_member_is_listed_as_unknown() {
    let [a, mut b] = Agent::group(["a", "b"], &[]);
    b.process.kill();
    a.until_states("a:alive b:dead");
    let table = a.ok(&["versions"]);
    assert!(table.lines().nth(1).unwrap().ends_with("unknown: dead or missing"), "{table}");
}
