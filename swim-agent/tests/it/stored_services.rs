//! Tests of services in the data directory, and of changes that are refused.
#![cfg(unix)]

use std::fs;

use rustix::process::Signal;
use serde_json::json;

use crate::common::{Agent, assert_fails, directory, file, quoted, text, until};
use crate::services::statuses;

#[test]
fn report_survives_a_stop_and_a_crash() {
    let place = directory("report-restart");
    let args = ["--data-dir", place.to_str().unwrap()];
    let mut agent = Agent::start("a", &args);
    agent.ok(&["service", "add", "worker", "--port=1", "--check-ttl=1h"]);
    agent.ok(&["service", "pass", "worker"]);
    agent.process.signal(Signal::TERM);
    assert!(agent.process.wait().success());
    let mut agent = Agent::start("a", &args);
    until("it passes", || statuses(&agent) == ["worker passing"]);
    agent.ok(&["service", "fail", "worker"]);
    let log = place.join("reports.jsonl");
    until("it is written", || fs::read_to_string(&log).unwrap().contains("critical"));
    agent.process.kill();
    let agent = Agent::start("a", &args);
    until("it fails", || statuses(&agent) == ["worker critical"]);
}

#[test]
fn only_maintenance_applies_while_writes_fail() {
    let place = directory("services-unwritable");
    let agent = Agent::start("a", &["--data-dir", place.to_str().unwrap()]);
    agent.ok(&["service", "add", "db", "--port=1"]);
    fs::create_dir(place.join(".services.json.new")).unwrap();
    assert_fails(&agent.run(&["service", "rm", "db"]), 1, "cannot be stored");
    let ran = agent.run(&["service", "maintenance", "db", "on"]);
    let warning = String::from_utf8(ran.stderr).unwrap();
    assert!(ran.status.success() && warning.contains("not stored yet"), "{warning}");
    until("it applies", || statuses(&agent) == ["db maintenance"]);
    assert!(agent.ok(&["info"]).contains("1 problem with stored services"));
}

#[test]
fn stored_services_above_a_new_limit_are_problems() {
    let (place, tag) = (directory("services-limit"), "x".repeat(500));
    let service = |name| json!({"name": name, "port": 1, "tags": [tag]});
    let stored = json!({"services": {"a": service("a"), "b": service("b"), "c": 1}});
    fs::write(place.join("services.json"), stored.to_string()).unwrap();
    let text = format!("kv_member_limit = 1500\n[[services]]\nname='z'\nport=1\ntags=['{tag}']\n");
    let config = file("services-limit.toml", &text);
    let agent = Agent::start("a", &["--config", &config, "--data-dir", place.to_str().unwrap()]);
    until("those run that fit", || statuses(&agent) == ["a passing", "z passing"]);
    let warnings = String::from_utf8(agent.run(&["services"]).stderr).unwrap();
    assert!(warnings.contains("\"b\" does not run") && warnings.contains("\"c\""), "{warnings}");
    agent.ok(&["reload"]);
    agent.ok(&["service", "rm", "a"]);
    until("the other one runs", || statuses(&agent) == ["b passing", "z passing"]);
}

#[test]
fn refused_reload_keeps_reports_and_metadata() {
    let worker = "[[services]]\nname = 'worker'\nport = 1\nchecks = [{ ttl = '1h' }]\n";
    let config = file("refused.toml", &format!("{worker}[metadata]\nrole = 'web'\n"));
    let agent = Agent::start("a", &["--config", &config]);
    agent.ok(&["service", "pass", "worker"]);
    agent.ok(&["meta", "set", &format!("large={}", "x".repeat(300))]);
    until("it passes", || statuses(&agent) == ["worker passing"]);
    // The service is gone from this file, whose metadata is too large only with the other pair.
    file("refused.toml", &format!("[metadata]\nrole = '{}'\n", "x".repeat(300)));
    assert_fails(&agent.run(&["reload"]), 1, "nothing was changed");
    assert_eq!(agent.get("/v1/services")["instances"][0]["checks"][0]["status"], "passing");
    assert_eq!(agent.members()["a"]["metadata"]["role"], "web");
}

#[test]
fn lost_service_stays_lost_after_restarts() {
    let (place, seed) = (directory("lost-restart"), Agent::start("seed", &[]));
    let address = text(&seed.members()["seed"]["address"]);
    let args = ["--data-dir", place.to_str().unwrap(), "--join", &address];
    let (mut agent, mut host) = (Agent::start("a", &args), Agent::join("host", &seed));
    host.ok(&["service", "add", "db", "--port=1", "--tag=main"]);
    until("it is listed", || statuses(&agent) == ["db passing"]);
    host.process.kill();
    let lost = |agent: &Agent| agent.get("/v1/services")["lost"].clone();
    until("it is lost", || lost(&agent) != json!([]));
    let before = lost(&agent);
    for _ in 0..2 {
        agent.process.signal(Signal::TERM);
        assert!(agent.process.wait().success());
        agent = Agent::start("a", &args);
        until("it is still lost", || lost(&agent) == before);
    }
    let _without_it = Agent::join("host", &seed);
    until("it is gone", || lost(&agent) == json!([]));
    until("that is stored", || fs::read(place.join("dead-instances.jsonl")).unwrap().is_empty());
}

#[test]
fn handlers_get_removals_from_during_a_restart() {
    let (place, seed) = (directory("removed-meanwhile"), Agent::start("seed", &[]));
    let (log, address) = (place.join("log"), text(&seed.members()["seed"]["address"]));
    let words = "$SWIM_SERVICE_NAME $SWIM_SERVICE_STATUS $SWIM_KV_KEY $SWIM_KV_ACTION";
    let handler = format!("--event-handler=service,kv:key=echo {words} >> {}", quoted(&log));
    let args = ["--data-dir", place.to_str().unwrap(), "--join", &address, &handler];
    let run_for = |expected: &[&str]| {
        fs::write(&log, "").unwrap();
        let (mut agent, read) = (Agent::start("a", &args), || fs::read_to_string(&log).unwrap());
        until("the handler has run", || expected.iter().all(|line| read().contains(line)));
        agent.process.signal(Signal::TERM);
        assert!(agent.process.wait().success());
        assert_eq!(read().lines().count(), expected.len(), "{}", read());
        read()
    };
    for name in ["db", "old", "web"] {
        seed.ok(&["service", "add", name, "--port=1"]);
    }
    seed.ok(&["kv", "set", "key", "value"]);
    run_for(&["db passing", "old passing", "web passing", "key set"]);
    seed.ok(&["service", "rm", "db"]);
    seed.ok(&["service", "add", "new", "--id=old", "--port=1"]);
    let handled = run_for(&["db gone", "old gone", "new passing", "web passing", "key set"]);
    assert!(handled.find("old gone") < handled.find("new passing"), "{handled}");
    seed.ok(&["kv", "rm", "key"]);
    run_for(&["new passing", "web passing", "key remove"]);
}
