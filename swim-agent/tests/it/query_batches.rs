//! Tests of `swim query --batch`, and of the manual's rolling deploy.
#![cfg(unix)]

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::common::{
    Agent, Process, assert_fails, directory, handler, long_suspicions, read, shell_until, stdout,
    until,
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
    let named = ["q", "--member=d", "--member=bb", "--member=b"];
    assert_eq!(run(&named), (1, json!([["b"], ["bb"], ["d"]])));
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
#[cfg(feature = "catalog")]
fn recipe_keeps_a_broken_version_in_maintenance() {
    use crate::common::manual;

    let Some(page) = manual("events.md") else { return };
    let script = page.split_once("# /usr/local/bin/deploy-web\n").unwrap().1;
    let script = script.split_once("```").unwrap().0.replace("/usr/local/bin/update-web", "update");
    // The update reports the result of the check itself, so the script needs no pauses.
    let script = script.replace("--wait 30s", "");
    let functions = r#"sleep() { :; }
        update() { if [ "$1" = good ]; then swim service pass web; else swim service fail web; fi; }
    "#;
    let place = directory("batches-recipe");
    fs::write(place.join("deploy"), format!("{functions}{script}")).unwrap();
    let agents = group(["a", "b"], &[&handler("query:deploy", &place, "sh deploy")]);
    for agent in &agents {
        agent.ok(&["service", "add", "web", "--port=80", "--check-ttl=1h"]);
    }
    let deploy =
        |version| agents[0].run(&["query", "deploy", version, "--batch=1", "--timeout=5m"]);
    let statuses = || {
        let body = agents[0].get("/v1/services");
        let instances = body["instances"].as_array().unwrap().iter();
        Vec::from_iter(instances.map(|it| it["status"].clone()))
    };
    assert_fails(&deploy("broken"), 1, "a: its handler failed");
    until("only the first host is out", || statuses() == ["maintenance", "starting"]);
    assert!(deploy("good").status.success());
    until("both hosts serve", || statuses() == ["passing", "passing"]);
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
