//! Tests of the log as JSON, and of its colours.

use crate::common::{Agent, Process, file, run, stderr, swim, until};
use serde_json::Value;

/// Parses a log. Every line must be an object without repeated keys.
pub(crate) fn parse(log: &str) -> Vec<Value> {
    let parse = |line: &str| {
        let value: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("no JSON: {line}"));
        // A repeated key is lost when the line is parsed.
        assert_eq!(value.to_string().len(), line.len(), "{line}");
        value
    };
    log.lines().map(parse).collect()
}

#[test]
fn errors_at_the_start_are_json() {
    let json = file("json-log.toml", "log_format = \"json\"\n");
    let invalid = file("json-error.toml", "log_format = \"json\"\nbnd = 1\n");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    for (args, expected) in [
        (&["--log-format", "json", "--bnd"][..], "'--bnd'"),
        (&["--log-format=json", "--config", "/nowhere/x.toml"], "/nowhere/x.toml"),
        (&["--config", &json, "--bnd"], "'--bnd'"),
        (&["--config", &invalid], "`bnd`"),
        (&["--config", &json, "--bind", "127.0.0.1:0", "--http-addr", &taken], &taken),
    ] {
        let output = run(&[&["agent"], args].concat());
        let log = parse(&stderr(&output));
        let last = log.last().expect("a line");
        assert_eq!(last["level"], "ERROR", "{last}");
        assert!(last["message"].as_str().unwrap().contains(expected), "{last}");
    }
}

#[test]
fn names_in_a_json_log_are_escaped_once() {
    let name = "two \"words\"";
    let mut agent = Agent::start(name, &["--log-format", "json", "--log-level", "trace"]);
    let other = Agent::join("b\\c", &agent);
    agent.until_states("b\\c:alive two \"words\":alive");
    let joined = |log: &[Value]| log.iter().any(|line| line["member"] == "b\\c");
    until("the join is logged", || joined(&parse(&agent.process.stderr())));
    drop(other);
    agent.ok(&["leave"]);
    agent.process.wait();
    let log = parse(&agent.process.stderr());
    let started = log.iter().find(|line| line["message"] == "agent started").expect("a line");
    assert_eq!(
        (&started["span"]["name"], &started["span"]["node"]),
        (&"agent".into(), &name.into())
    );
}

#[test]
fn no_color_applies_to_the_log() {
    for (no_color, has_colors) in [("", true), ("1", false)] {
        let args = ["agent", "--bind", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"];
        let mut command = swim(&args);
        // The log has colours although it is no terminal, unless `NO_COLOR` is set.
        command.env("CLICOLOR_FORCE", "1").env("NO_COLOR", no_color);
        let agent = Process::start(command);
        until("it logs", || agent.stderr().contains("agent started"));
        assert_eq!(agent.stderr().contains('\x1b'), has_colors, "{}", agent.stderr());
    }
}
