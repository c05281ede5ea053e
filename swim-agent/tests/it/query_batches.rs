//! Tests of `swim query --batch` with handlers that drain nothing.
#![cfg(unix)]

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::common::{
    Agent, Process, assert_fails, directory, handler, long_suspicions, read, shell_until, stdout,
    succeeded, until,
};

/// Starts agents that report nobody dead.
fn group<const N: usize>(names: [&str; N], args: &[&str]) -> [Agent; N] {
    Agent::group(names, &[args, &long_suspicions()].concat())
}

/// Returns the members that succeeded, failed and were not started.
fn summary(printed: &str) -> Value {
    let last: Value = serde_json::from_str(printed.lines().last().unwrap()).unwrap();
    json!([last["succeeded"], last["failed"], last["not_started"]])
}

#[test]
fn batches_run_in_order_until_one_fails() {
    let place = directory("batches");
    let command = "echo $SWIM_SELF_NAME >> log; test \"$(cat)\" != $SWIM_SELF_NAME && echo ok";
    let [a, b, _c, _d] = group(["a", "b", "c", "d"], &[&handler("query:q", &place, command)]);
    let printed = b.ok(&["query", "q", "--batch=25%", "--timeout=1m"]);
    assert!(printed.ends_with("succeeded    a, b, c, d\nfailed       -\nnot started  -\n"));
    assert_eq!(read(&place.join("log")), "a\nb\nc\nd\n");

    fs::remove_file(place.join("log")).unwrap();
    let output = b.run(&["query", "q", "b", "--batch=2", "--timeout=1m", "--format=json"]);
    assert_fails(&output, 1, "b: its handler failed");
    assert_eq!(summary(&stdout(&output)), json!([["a"], ["b"], ["c", "d"]]));
    assert_eq!(read(&place.join("log")).lines().count(), 2);

    let run = |args: &[&str]| {
        let output =
            a.run(&[&["query", "--batch=1", "--timeout=1m", "--format=json"], args].concat());
        (output.status.code().unwrap(), summary(&stdout(&output)))
    };
    assert_eq!(run(&["unhandled"]), (1, json!([[], ["a"], ["b", "c", "d"]])));
    assert_eq!(run(&["q", "--member=d", "--member=b"]), (0, json!([["b", "d"], [], []])));
    fs::remove_file(place.join("log")).unwrap();
    for typo in ["--member=bb", "--skip=bb"] {
        let output = a.run(&["query", "q", "--batch=1", "--timeout=1m", "--member=a", typo]);
        assert_fails(&output, 1, "no member is named bb");
    }
    assert_eq!(read(&place.join("log")), "");
    a.ok(&["meta", "set", "role=web"]);
    assert_eq!(run(&["q", "--meta=role=^web$"]), (0, json!([["a"], [], []])));
    assert_fails(&a.run(&["query", "q", "--batch=1"]), 2, "--timeout");
    let nobody = ["query", "q", "--batch=1", "--timeout=1m", "--meta=role=db"];
    assert_fails(&a.run(&nobody), 1, "no live member matches");
}

#[test]
fn interrupt_stops_the_run_with_its_summary() {
    let place = directory("batches-interrupted");
    let wait = shell_until("[ $SWIM_SELF_NAME = a ]");
    let command = format!("echo $SWIM_SELF_NAME >> log; {wait}; echo ok");
    let [a, _b, _c] = group(["a", "b", "c"], &[&handler("query", &place, &command)]);
    let args = ["query", "q", "--batch=1", "--timeout=10m", "--format=json"];
    let mut query = Process::start(a.command(&args));
    until("the second batch runs", || read(&place.join("log")) == "a\nb\n");
    query.signal(Signal::INT);
    assert_eq!(query.wait().code(), Some(1));
    assert_eq!(summary(&query.stdout()), json!([["a"], ["b"], ["c"]]));
    assert!(query.stderr().contains("may still run"), "{}", query.stderr());
}

#[test]
fn dead_member_is_listed_as_skipped() {
    let [a, mut b, _c] = Agent::group(["a", "b", "c"], &["--event-handler=query:q=echo ok"]);
    b.process.kill();
    a.until_states("a:alive b:dead c:alive");
    let run = |args: &[&str]| a.run(&[&["query", "q", "--batch=1", "--timeout=1m"], args].concat());
    let printed = succeeded(&run(&["--skip=c"]));
    assert!(printed.ends_with("skipped      b (dead), c (--skip)\n"), "{printed}");
    let named = run(&["--member=a", "--member=b", "--format=json"]);
    assert_fails(&named, 1, "not queried: b (dead)");
    assert_eq!(summary(&stdout(&named)), json!([["a"], [], []]));
    assert!(stdout(&named).contains(r#""skipped":["b"]"#));
    assert_eq!(a.ok(&["query", "q", "--skip=c", "--timeout=1m"]).matches(": ok").count(), 1);
}

#[test]
fn logging_handler_hides_no_failure() {
    let place = directory("batches-logger");
    let wait = shell_until("[ -e logged ]");
    let deploy =
        handler("query:q", &place, &format!("{wait}; test $(cat) = good && echo deployed"));
    let logger = handler("query", &place, "echo seen | tee logged");
    let [a, _b] = group(["a", "b"], &[&deploy, &logger]);
    let output = a.run(&["query", "q", "bad", "--batch=1", "--timeout=1m", "--format=json"]);
    assert_fails(&output, 1, "a: its handler failed");
    assert_eq!(summary(&stdout(&output)), json!([[], ["a"], ["b"]]));
    assert_eq!(a.ok(&["query", "q", "good", "--timeout=1m"]).matches("deployed").count(), 2);
    assert_eq!(a.ok(&["query", "other", "--timeout=1m"]).matches("seen").count(), 2);
}
