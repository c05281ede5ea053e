//! Tests of the parts that differ between systems, with commands that `sh` and `cmd.exe` both run.

use std::fs;

use serde_json::json;

use crate::common::{
    Agent, assert_fails, directory, file, free_port, run, stderr, stdout, swim, until,
};

#[test]
fn data_directory_survives_a_restart() {
    let place = directory("portable-restart");
    let flags = ["--data-dir", place.to_str().unwrap()];
    // A power cut leaves such a file.
    fs::write(place.join("state.new"), [7; 10_000]).unwrap();
    let mut first = Agent::start("a", &flags);
    first.ok(&["meta", "set", "role=db"]);
    first.ok(&["leave"]);
    assert!(first.process.wait().success());
    let second = Agent::start("a", &flags);
    assert_eq!(second.members()["a"]["metadata"]["role"], "db");
    assert!(!place.join("state.damaged").exists());
}

#[test]
fn reload_reports_what_it_has_done() {
    let config = file("reload-command.toml", "[metadata]\nrole = \"web\"\n");
    let agent = Agent::start("a", &["--config", &config]);
    assert_eq!(agent.ok(&["reload"]), format!("reloaded {config}\n"));
    fs::write(&config, "max_members = 9\n[metadata]\nrole = \"db\"\nname = \"x\"\n").unwrap();
    let output = agent.run(&["reload"]);
    let expected = format!("reloaded {config}\napplied: metadata\nneeds a restart: max_members\n");
    assert_eq!(stdout(&output), expected);
    assert!(stderr(&output).starts_with(&format!("warning: {config}:4: metadata.name")));
    let again = agent.json(&["reload"]);
    assert_eq!((&again["applied"], &again["needs_restart"]), (&json!([]), &json!(["max_members"])));
    fs::write(&config, "bnd = 1\n[metadata]\nrole = 3\n").unwrap();
    for part in ["nothing was changed", ":1: bnd", ":3: metadata.role"] {
        assert_fails(&agent.run(&["reload"]), 1, part);
    }
    assert_eq!(agent.members()["a"]["metadata"]["role"], "db");
}

#[test]
fn reload_needs_a_file() {
    let command = swim(&["agent", "--name=a", "--bind=127.0.0.1:0", "--http-addr=127.0.0.1:0"]);
    assert_fails(&Agent::of("a", command).run(&["reload"]), 1, "no configuration file");
}

#[test]
fn handler_answers_a_query_with_its_variables() {
    let name = if cfg!(windows) { "%SWIM_SELF_NAME%" } else { "$SWIM_SELF_NAME" };
    let handler = format!("query:who=echo \"quoted\" && echo node-{name}");
    let agent = Agent::start("a", &["--event-handler", &handler]);
    let answer = agent.ok(&["query", "who", "--timeout", "60s"]);
    assert!(answer.contains("quoted") && answer.contains("node-a"), "{answer}");
}

#[test]
fn name_of_a_query_runs_no_command() {
    let name = if cfg!(windows) { "%SWIM_QUERY_NAME%" } else { "$SWIM_QUERY_NAME" };
    let file = directory("portable-injection").join("made");
    let mut command = swim(&["agent", "--bind=127.0.0.1:0", "--http-addr=127.0.0.1:0"]);
    command.arg(format!("--event-handler=query=echo \"<{name}>\""));
    command.current_dir(file.parent().unwrap());
    let answer =
        Agent::of("a", command).ok(&["query", "a\"&echo>made&echo \"", "--timeout", "60s"]);
    assert!(answer.contains("made") && !file.exists(), "{answer}");
}

#[test]
#[cfg(windows)]
#[ignore = "most tests of the agent need Unix: the files with #![cfg(unix)] are left out"]
fn other_files_are_left_out() {}

#[test]
fn ready_fails_until_the_agent_has_joined() {
    let seed = format!("127.0.0.1:{}", free_port());
    let b = Agent::start("b", &["--join", &seed]);
    assert_fails(&b.run(&["ready"]), 1, "no seed has answered");
    assert_fails(&b.run_until_answered(&["ready", "--wait", "300ms"]), 1, &seed);
    let _a = Agent::start("a", &["--bind", &seed]);
    assert_eq!(b.ok(&["ready", "--wait", "60s"]), "ready\n");
    assert_eq!(b.json(&["ready"])["status"], "ready");
}

#[test]
fn ready_waits_for_the_agent_to_start() {
    let http = format!("127.0.0.1:{}", free_port());
    assert_fails(&run(&["ready", "--http-addr", &http]), 3, "no agent at");
    let waiting = swim(&["ready", "--wait", "60s", "--http-addr", &http]);
    let mut waiting = crate::common::Process::start(waiting);
    let args = ["agent", "--name", "a", "--bind", "127.0.0.1:0", "--http-addr", &http];
    let _agent = Agent::of("a", swim(&args));
    until("it has ended", || !waiting.is_running());
    assert!(waiting.wait().success(), "{}", waiting.stderr());
}

#[test]
fn every_command_has_a_man_page() {
    let place = directory("man-pages").join("man1");
    assert_eq!(stdout(&run(&["man-pages", place.to_str().unwrap()])), "");
    for (page, word) in [("swim", "members"), ("swim-agent", "bind"), ("swim-kv-set", "KEY")] {
        let text = fs::read_to_string(place.join(format!("{page}.1"))).unwrap();
        assert!(text.contains(word), "{page}");
    }
    let file = place.join("swim.1");
    assert_fails(&run(&["man-pages", file.to_str().unwrap()]), 1, "swim.1");
}
