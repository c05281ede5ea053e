//! Tests of event handlers in the configuration file, which SIGHUP reloads.
#![cfg(unix)]

use std::fs;
use std::path::PathBuf;

use crate::common::process_table::has_group_ended;
use crate::common::{
    Agent, Process, assert_fails, eventually, file, handler_table, run, shell_until, until,
    unused_path,
};
use rustix::process::{Pid, Signal};

fn read(path: &PathBuf) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Sends SIGHUP, waits until it is handled and returns the log line about it.
fn hangup(agent: &Agent) -> String {
    let count = || agent.process.stderr().matches("SIGHUP: ").count();
    let before = count();
    agent.process.signal(Signal::HUP);
    until("SIGHUP is handled", || count() > before);
    let log = agent.process.stderr();
    log.lines().rfind(|line| line.contains("SIGHUP: ")).unwrap_or_default().to_owned()
}

/// Returns the configuration of a handler that writes a word for each event.
fn table(word: &str, to: &str) -> String {
    handler_table(&format!("echo {word} >> {to}"), "filter = 'user:e'")
}

#[test]
fn sighup_reloads_file_handlers_and_keeps_flag_handlers() {
    let (path, to) = unused_path("file-handlers");
    let (flags, to_flags) = unused_path("file-handlers-flags");
    let config = file("handlers.toml", &table("one", &to));
    let flag = format!("user:e=echo flag >> {to_flags}");
    let agent = Agent::start("a", &["--config", &config, "--event-handler", &flag]);
    let send_and_expect = |expected: &[&str]| {
        let _ = fs::remove_file(&path);
        let flagged = read(&flags).lines().count();
        agent.ok(&["event", "e"]);
        until(&format!("{expected:?} are run"), || {
            let mut words: Vec<_> = read(&path).lines().map(str::to_owned).collect();
            words.sort();
            words == expected && read(&flags).lines().count() == flagged + 1
        });
    };
    send_and_expect(&["one"]);
    file("handlers.toml", &[table("one", &to), table("two", &to)].concat());
    assert!(hangup(&agent).contains("reloaded"));
    send_and_expect(&["one", "two"]);
    file("handlers.toml", &[table("changed", &to), table("two", &to)].concat());
    hangup(&agent);
    send_and_expect(&["changed", "two"]);
    file("handlers.toml", "");
    hangup(&agent);
    send_and_expect(&[]);
    assert!(agent.process.stderr().contains("event handlers: 1 added, 1 removed"));
}

#[test]
fn removed_handler_finishes_running_and_drops_waiting_events() {
    let (path, to) = unused_path("file-outlive");
    let (go, to_go) = unused_path("file-outlive-go");
    let (received, to_received) = unused_path("file-outlive-received");
    // Eight commands run at a time, and the others wait.
    let slow = format!(
        "echo begun >> {to}; {}; echo done >> {to}",
        shell_until(&format!("test -e {to_go}"))
    );
    let text = handler_table(&slow, "filter = 'user'");
    let config = file("outlive.toml", &text);
    let flag = format!("user=echo $SWIM_USER_NAME >> {to_received}");
    let agent = Agent::start("a", &["--config", &config, "--event-handler", &flag]);
    let lines = |word: &str| read(&path).lines().filter(|line| *line == word).count();
    for number in 0..12 {
        agent.ok(&["event", &format!("e{number}")]);
    }
    until("all events are handled", || {
        read(&received).lines().count() == 12 && lines("begun") == 8
    });
    file("outlive.toml", "");
    hangup(&agent);
    let dropped = || agent.json(&["info"])["counters"]["handler_events_dropped"].clone();
    until("waiting events are dropped while the others run", || dropped() == 4);
    fs::write(&go, "").unwrap();
    until("the running commands are done", || lines("done") == 8);
    agent.ok(&["event", "late"]);
    until("the remaining handler still runs", || read(&received).contains("late"));
    assert_eq!((lines("begun"), dropped()), (8, 4.into()));
    let log = agent.until_log("removed, it missed 4 events");
    let named = log.lines().find(|line| line.contains("removed, it missed 4 events"));
    assert!(named.is_some_and(|line| line.contains("handler echo:")), "{log}");
}

#[test]
fn query_of_a_removed_handler_is_declined() {
    let config = file(
        "declined.toml",
        "[[event_handlers]]\nfilter = \"user,query\"\ncommand = \"sleep 600\"\n",
    );
    let agent = Agent::start("a", &["--config", &config]);
    for _ in 0..8 {
        agent.ok(&["event", "e"]);
    }
    let asking = ["query", "q", "--timeout", "10m", "--format", "json"];
    let mut asking = Process::start(agent.command(&asking));
    until("the query has arrived", || asking.stdout().contains("\"ack\""));
    file("declined.toml", "");
    hangup(&agent);
    asking.wait();
    until("the sender gets the reason", || {
        asking.stdout().contains("\"declined\":{\"a\":\"none\"}")
    });
}

#[test]
fn invalid_file_changes_nothing_on_reload() {
    let (path, to) = unused_path("file-bad");
    let good = format!("log_level = \"info\"\n{}[metadata]\nrole = \"web\"\n", table("one", &to));
    let config = file("bad-handlers.toml", &good);
    let agent = Agent::start("a", &["--config", &config]);
    let changed = format!("log_level = \"off\"\n{}", table("two", &to));
    let with_role =
        |handler: &str| format!("[metadata]\nrole = \"db\"\n[[event_handlers]]\n{handler}");
    for (bad, why) in [
        (with_role("command = \"x\"\nfilter = \"member-jion\"\n"), "member-jion"),
        (with_role("filter = \"user\"\n"), "event_handlers[1].command: expected a command"),
        (with_role("command = \"x\"\ntimeout = \"soon\"\n"), "event_handlers[1].timeout"),
        (with_role("command = \"x\"\nwhen = \"user\"\n"), "`when`"),
        (with_role("command = \"x"), "bad-handlers.toml:8"),
        (format!("[metadata]\nrole = \"{}\"\n", "v".repeat(600)), "512"),
    ] {
        file("bad-handlers.toml", &format!("{changed}{bad}"));
        let said = hangup(&agent);
        assert!(said.contains("nothing was changed") && said.contains(why), "{why}: {said}");
        let _ = fs::remove_file(&path);
        agent.ok(&["event", "e"]);
        until("the old handler is run", || read(&path) == "one\n");
        assert_eq!(agent.members()["a"]["metadata"]["role"], "web");
    }
    assert!(!agent.process.stderr().contains("event handlers: 1 added, 1 removed"));
}

#[test]
fn file_handler_has_its_own_timeout() {
    let (path, to) = unused_path("file-timeout");
    let text =
        handler_table(&format!("echo $$ > {to}; sleep 600 & sleep 600"), "timeout = '300ms'");
    let config = file("timeout.toml", &text);
    let agent = Agent::start("a", &["--config", &config]);
    // On a busy machine, the timeout can end a command before its first step.
    let group = eventually("it runs", || {
        agent.ok(&["event", "e"]);
        Pid::from_raw(read(&path).strip_suffix('\n')?.parse().ok()?)
    });
    until("the whole process group is killed", || has_group_ended(group));
    until("the timeout is logged", || agent.process.stderr().contains("killed after 300ms"));
}

#[test]
fn invalid_handler_in_file_prevents_the_start() {
    let config =
        file("wrong-handler.toml", "[[event_handlers]]\nfilter = \"usr\"\ncommand = \"x\"\n");
    let args = ["agent", "--http-addr", "none", "--bind", "127.0.0.1:0", "--config", &config];
    assert_fails(
        &run(&args),
        2,
        "wrong-handler.toml:2: event_handlers[0].filter = \"usr\": unknown filter \"usr\"",
    );
}

#[test]
fn changed_handler_waits_for_its_running_command() {
    // A new timeout keeps the queue. Any other change starts with all keys again.
    for change in ["filter = 'kv:k,query'\ntimeout = '9m'", "filter = 'kv:k2,query'"] {
        let ((log, to), (go, to_go)) = (unused_path("file-order"), unused_path("file-order-go"));
        let wait = shell_until(&format!("test -e {to_go}"));
        let command = format!(
            "[ $SWIM_EVENT = kv ] || exec sleep 0.2; echo begin >> {to}; {wait}; echo end >> {to}"
        );
        let write = |rest| file("order.toml", &handler_table(&command, rest));
        let agent = Agent::start("a", &["--config", &write("filter = 'kv:k,query'")]);
        agent.ok(&["kv", "set", "k1", "v"]);
        until("the first command runs", || read(&log) == "begin\n");
        write(change);
        hangup(&agent);
        agent.ok(&["kv", "set", "k2", "v"]);
        // A command that did not wait would begin before this one ends.
        agent.ok(&["query", "q", "--timeout=1m"]);
        fs::write(go, "").unwrap();
        until("both have ended", || read(&log).lines().count() >= 4);
        assert_eq!(read(&log), "begin\nend\nbegin\nend\n", "{change}");
    }
}

#[test]
fn log_has_no_secret_of_a_command() {
    let commands = ["T=s3cret false s3cret", "T=\"a s3cret b\" false", "T=$(: s3cret b) false"];
    let tables = commands.map(|it| format!("[[event_handlers]]\ncommand = '{it}'\n"));
    let agent = Agent::start("a", &["--config", &file("secret-commands.toml", &tables.concat())]);
    let count = |text| agent.process.stderr().matches(text).count();
    agent.ok(&["event", "e"]);
    until("all have failed", || count("ended with") == 3);
    file("secret-commands.toml", "");
    hangup(&agent);
    until("all are removed", || count(": removed") == 3);
    assert_eq!(count("s3cret"), 0, "{}", agent.process.stderr());
}

#[test]
fn removed_plain_handler_delays_no_serf_script() {
    let ((log, to), (go, to_go)) = (unused_path("file-serf"), unused_path("file-serf-go"));
    let write = |filter: &str, command: &str| {
        let text = handler_table(command, &format!("filter = '{filter}'"));
        file("serf-turn.toml", &text)
    };
    let wait = shell_until(&format!("test -e {to_go}"));
    let config = write("member-join", &format!("echo plain >> {to}; {wait}; echo end >> {to}"));
    let kept = format!("serf,member-leave=echo kept >> {to}");
    let agent = Agent::start("a", &["--config", &config, "--event-handler", &kept]);
    let _b = Agent::join("b", &agent);
    until("the plain command runs", || read(&log) == "plain\n");
    write("serf,member-join", &format!("echo new >> {to}"));
    hangup(&agent);
    let c = Agent::join("c", &agent);
    agent.until_states("a:alive b:alive c:alive");
    c.ok(&["leave"]);
    until("the kept script runs", || read(&log).contains("kept"));
    assert_eq!(read(&log), "plain\nnew\nkept\n");
    assert!(!agent.process.stderr().contains("killed"), "{}", agent.process.stderr());
    fs::write(go, "").unwrap();
}
