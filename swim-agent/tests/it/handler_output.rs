//! Tests of how the standard error of handlers enters the log.
#![cfg(unix)]

use std::fs;

use rustix::process::Signal;
use serde_json::Value;

use crate::common::{Agent, directory, shell_in, shell_until, swim_in_shell, text, until};

fn start(command: &str, flags: &[&str]) -> Agent {
    let handler = format!("--event-handler=user={command}");
    Agent::start("a", &[&[handler.as_str()], flags].concat())
}

/// Returns the lines of handlers in a JSON log, all of whose lines must be JSON.
fn output(agent: &Agent) -> Vec<String> {
    let line_of = |line: &str| {
        let entry: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("no JSON: {line}"));
        let message = text(&entry["message"]);
        Some(message.strip_prefix("event handler ")?.split_once(" wrote: ")?.1.to_owned())
    };
    agent.process.stderr().lines().filter_map(line_of).collect()
}

#[test]
fn each_line_becomes_one_json_entry() {
    let command = r"cat >&2; printf '\377\r\n\033[2J\rlast' >&2";
    let agent = start(command, &["--log-format=json"]);
    agent.ok(&["event", "e", "v1\n{\"level\":\"ERROR\"}\n"]);
    until("the last line is logged", || output(&agent).len() == 4);
    assert_eq!(output(&agent), ["v1", r#"{"level":"ERROR"}"#, "\u{fffd}", "\x1b[2J\rlast"]);
}

#[test]
fn text_log_marks_and_escapes_output() {
    let agent = start("TOKEN=secret cat >&2", &["--log-level=error"]);
    agent.ok(&["event", "e", "NodeBuilder::name\n\x1b[2J\r\u{2028}ERROR"]);
    until("the last line is logged", || agent.process.stderr().contains("ERROR"));
    let log = agent.process.stderr();
    assert_eq!(log.lines().count(), 2, "{log}");
    assert!(log.contains("event handler cat wrote: NodeBuilder::name "), "{log}");
    assert!(log.contains(r"event handler cat wrote: \u{1b}[2J\r\u{2028}ERROR "), "{log}");
    assert!(!log.contains("secret"), "{log}");
}

#[test]
fn lines_of_concurrent_commands_stay_apart() {
    let place = directory("handler-apart");
    let both = shell_until("[ -e x -a -e y ]");
    let name = "printf $SWIM_USER_NAME >&2";
    let command = shell_in(&place, &format!("{name}; echo > $SWIM_USER_NAME; {both}; {name}"));
    let agent = start(&command, &["--log-format=json"]);
    for name in ["x", "y"] {
        agent.ok(&["event", name]);
    }
    until("both lines are logged", || output(&agent).len() == 2);
    assert!(["xx yy", "yy xx"].contains(&output(&agent).join(" ").as_str()));
}

#[test]
fn long_lines_and_floods_are_cut() {
    let command = r"{ head -c 3000000 /dev/zero | tr '\0' x; yes | head -n 100001; } >&2; exit 3";
    let agent = start(command, &["--log-format=json"]);
    agent.ok(&["event", "e"]);
    until("the agent logs the end", || agent.process.stderr().contains("exit status: 3"));
    let lines = output(&agent);
    assert_eq!(lines[0], format!("{} [cut]", "x".repeat(8_192)));
    assert_eq!(lines[1..], ["y"; 4_999]);
    agent.until_log("95001 lines were dropped");
}

#[test]
fn commands_of_a_handler_share_its_limit() {
    let agent = start("seq 3000 >&2", &["--log-format=json"]);
    agent.ok(&["event", "first"]);
    agent.ok(&["event", "second"]);
    until("lines are dropped", || agent.process.stderr().contains(" 1000 lines were dropped"));
}

#[test]
fn many_background_processes_survive() {
    const COMMANDS: usize = 48;
    let place = directory("handler-survivors");
    let fifo = place.join("wait");
    crate::common::make_pipe(&fifo);
    // The background processes wait until this is closed.
    let gate = fs::File::options().read(true).write(true).open(fifo).unwrap();
    let background = "(read _ <&3; echo late >&2; echo >> done) & echo >> begun";
    let command = shell_in(&place, &format!("exec 3< wait; {background}"));
    let mut agent = start(&command, &[]);
    let count = |name| fs::read(place.join(name)).unwrap_or_default().len();
    let open_files = |agent: &Agent| {
        let pid = agent.process.pid().as_raw_nonzero();
        fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count)
    };
    let before = open_files(&agent);
    (0..COMMANDS).for_each(|_| drop(agent.ok(&["event", "e"])));
    until("all have begun", || count("begun") == COMMANDS);
    until("the agent has a limit of pipes", || open_files(&agent) <= before + 40);
    agent.process.signal(Signal::TERM);
    // This waits for the end of the log too, which no process may hold open.
    agent.process.wait();
    drop(gate);
    until("all have survived their write", || count("done") == COMMANDS);
}

#[test]
fn flood_displaces_no_line_of_the_agent() {
    let place = directory("handler-flood");
    // Nothing reads the log until the command has filled the pipe and its quota.
    let gate = shell_until("[ -e done ]");
    let script = format!("mkfifo log; {{ {gate}; cat >&2; }} < log & exec \"$@\" 2> log");
    let flood = "yes $(printf %01000d 0) | head -n 4000 >&2; exit 3";
    let agent = "agent --name a --bind 127.0.0.1:0 --http-addr 127.0.0.1:0 --event-handler";
    let mut command = swim_in_shell(&script);
    command.args(agent.split(' ')).arg(format!("query={flood}")).current_dir(&place);
    let mut agent = Agent::of("a", command);
    // The query returns when the agent has logged the failure.
    agent.run(&["query", "q", "--timeout", "50s"]);
    fs::write(place.join("done"), "").unwrap();
    until("the loss is logged", || agent.process.stderr().contains("log lines were lost"));
    agent.ok(&["leave"]);
    agent.process.wait();
    assert!(agent.process.stderr().contains("exit status: 3"));
}

#[test]
fn answer_is_printed_without_final_line_feed() {
    let agent = Agent::start("a", &["--event-handler", "query=echo a; echo b"]);
    assert!(agent.ok(&["query", "q", "--timeout=1m"]).contains("): a\\nb\n"));
    assert!(agent.ok(&["query", "q", "--timeout=1m", "--format", "json"]).contains(r#""a\nb\n""#));
}
