//! Tests of handlers that fail or are late: retries, their signs, and the timeouts of queries.
#![cfg(unix)]

use std::fs;

use rustix::process::Signal;

use crate::common::{
    Agent, assert_fails, directory, eventually, file, handler, handler_table, read, shell_in,
    shell_until, until,
};
use crate::metrics::get;

fn failures(agent: &Agent) -> u64 {
    agent.get("/v1/info")["counters"]["handler_failures"].as_u64().unwrap()
}

#[test]
fn command_outlasts_the_timeout_of_its_query() {
    let place = directory("handler-outlasts");
    let command = format!("echo stopped > log; {}; echo started > log", shell_until("[ -e go ]"));
    let agent = Agent::start("a", &[&handler("query", &place, &command)]);
    // On a busy machine, the query can expire before its command starts.
    until("the command runs", || {
        let output = agent.run_until_answered(&["query", "deploy", "--timeout=500ms"]);
        assert_fails(&output, 1, "a: no reply in time, and its handler may still run");
        place.join("log").exists()
    });
    fs::write(place.join("go"), "").unwrap();
    until("the command has finished", || read(&place.join("log")) == "started\n");
    assert_eq!(failures(&agent), 0);
}

#[test]
fn long_output_does_not_end_a_command() {
    let place = directory("handler-long-output");
    let command = "head -c 3000000 /dev/zero && echo > done";
    let agent = Agent::start("a", &[&handler("query", &place, command)]);
    assert_fails(&agent.run(&["query", "q", "--timeout=1m"]), 1, "its handler failed");
    assert!(place.join("done").exists());
}

#[test]
fn expired_query_starts_no_command() {
    let place = directory("handler-expired");
    let command = format!("echo $SWIM_QUERY_NAME >> log; {}", shell_until("[ -e go ]"));
    let mut agent = Agent::start("a", &[&handler("user,query", &place, &command)]);
    (0..8).for_each(|_| drop(agent.ok(&["event", "e"])));
    until("eight commands run", || read(&place.join("log")).lines().count() == 8);
    let output = agent.run_until_answered(&["query", "expired", "--timeout=500ms"]);
    assert_fails(&output, 1, "no reply in time");
    // The handler's time for the first query began later than the sender's. This outlasts it.
    agent.run_until_answered(&["query", "later", "--timeout=500ms"]);
    fs::write(place.join("go"), "").unwrap();
    agent.ok(&["query", "later", "--timeout=1m"]);
    agent.ok(&["leave"]);
    agent.process.wait();
    let log = read(&place.join("log"));
    assert!(log.contains("later") && !log.contains("expired"), "{log}");
}

#[test]
fn waiting_query_ends_with_its_sender() {
    let place = directory("handler-abandoned");
    let command = format!("echo $SWIM_QUERY_NAME >> log; {}", shell_until("[ -e go ]"));
    let agent = Agent::start("a", &[&handler("user,query", &place, &command)]);
    let mut sender = Agent::start("b", &["--join", &agent.gossip.to_string()]);
    until("it has joined", || sender.ok(&["members"]).matches("alive").count() == 2);
    (0..8).for_each(|_| drop(agent.ok(&["event", "e"])));
    until("eight commands run", || read(&place.join("log")).lines().count() == 8);
    let query = crate::common::Process::start(sender.command(&["query", "gone", "--timeout=1h"]));
    until("it has arrived", || query.stdout().contains("ack       a"));
    sender.process.kill();
    until("the sender is dead", || agent.ok(&["members"]).contains("dead"));
    fs::write(place.join("go"), "").unwrap();
    agent.ok(&["query", "later", "--timeout=1m"]);
    let log = read(&place.join("log"));
    assert!(log.contains("later") && !log.contains("gone"), "{log}");
}

#[test]
fn failed_key_is_retried_and_shown_meanwhile() {
    let place = directory("handler-retry");
    let command = "test $SWIM_KV_KEY = k2 -o -e mended && cat > $SWIM_KV_KEY";
    let agent = Agent::start("a", &[&handler("kv:k", &place, command)]);
    agent.ok(&["kv", "set", "k1", "old"]);
    let problem = "event handler cd (kv:k) has failed";
    until("it is a problem", || agent.get("/v1/info")["problems"][0]["text"] == problem);
    let metrics = get(&agent, "/metrics").2;
    assert!(metrics.contains("_retries_waiting{handler=\"cd (kv:k)\"} 1\n"), "{metrics}");
    let before = failures(&agent);
    agent.ok(&["kv", "set", "k1", "new"]);
    agent.ok(&["kv", "set", "k2", "other"]);
    until("another key does not wait", || read(&place.join("k2")) == "other");
    assert!(before > 0 && failures(&agent) > before);
    fs::write(place.join("mended"), "").unwrap();
    until("the retry has the latest value", || read(&place.join("k1")) == "new");
    until("the problem ends", || !agent.get("/v1/info").to_string().contains(problem));
}

#[test]
fn failed_removal_is_repeated_after_a_restart() {
    let place = directory("handler-failed-removal");
    let command = "test $SWIM_KV_ACTION = set -o -e mended && echo $SWIM_KV_ACTION > log";
    let data = place.join("data");
    let args = [&handler("kv:k", &place, command), "--data-dir", data.to_str().unwrap()];
    let mut first_run = Agent::start("a", &args);
    first_run.ok(&["kv", "set", "k", "v"]);
    until("the key is handled", || read(&place.join("log")) == "set\n");
    first_run.ok(&["kv", "rm", "k"]);
    until("its removal has failed", || failures(&first_run) > 0);
    first_run.process.signal(Signal::TERM);
    first_run.process.wait();
    fs::write(place.join("mended"), "").unwrap();
    let _agent = Agent::start("a", &args);
    until("the removal is handled", || read(&place.join("log")) == "remove\n");
}

#[test]
fn failed_event_is_counted_and_not_retried() {
    let agent = Agent::start("a", &["--event-handler", "user=exit 3"]);
    agent.ok(&["event", "e"]);
    let is_counted = |info: &serde_json::Value| info["counters"]["handler_failures"] == 1;
    let info = eventually("it is counted", || Some(agent.get("/v1/info")).filter(is_counted));
    assert_eq!(info["failing_handlers"], serde_json::json!([]));
}

#[test]
fn repaired_handler_gets_the_failed_removal() {
    let place = directory("handler-repaired");
    let write = |end: &str| {
        let command = shell_in(&place, &format!("echo $SWIM_SERVICE_STATUS >> {end}"));
        file("repaired.toml", &handler_table(&command, "filter = 'service:web'"))
    };
    let broken = write("old; test $SWIM_SERVICE_STATUS != gone");
    let agent = Agent::start("a", &["--config", &broken]);
    agent.ok(&["service", "add", "web", "--port=80"]);
    until("it is handled", || read(&place.join("old")) == "passing\n");
    agent.ok(&["service", "rm", "web"]);
    until("the removal has failed", || failures(&agent) > 0);
    write("new");
    agent.ok(&["reload"]);
    until("the removal is repeated", || read(&place.join("new")) == "gone\n");
}

#[test]
fn new_key_waits_for_one_retry_at_most() {
    let place = directory("handler-retry-order");
    // The first runs fail at once, and the retries hang.
    let command = format!(
        "echo $SWIM_KV_KEY >> log; [ $(grep -c $SWIM_KV_KEY log) = 2 ] && {{ {}; }}",
        shell_until("[ -e go ]")
    );
    let agent = Agent::start("a", &[&handler("kv:k", &place, &command)]);
    let log = || Vec::from_iter(read(&place.join("log")).lines().map(str::to_owned));
    let set = r#"{"set": {"k1": "", "k2": "", "k3": ""}}"#;
    let client = ureq::Agent::config_builder().proxy(None).build().new_agent();
    let request = client.put(format!("http://{}/v1/kv", agent.http));
    request.content_type("application/json").send(set).unwrap();
    until("the first retry hangs", || log().len() == 4);
    agent.ok(&["kv", "set", "k4", ""]);
    fs::write(place.join("go"), "").unwrap();
    until("all have had their retry", || log().len() == 8);
    assert_eq!(log()[3..5], ["k1", "k4"]);
}

#[test]
fn parallel_retries_leave_room_for_new_keys() {
    let place = directory("handler-parallel-retries");
    // The first runs fail at once, and the retries hang.
    let command = format!(
        "echo $SWIM_KV_KEY >> log; [ $(grep -c $SWIM_KV_KEY log) = 2 ] && {{ {}; }}",
        shell_until("[ -e go ]")
    );
    let agent = Agent::start("a", &[&handler("parallel,kv:k", &place, &command)]);
    let count = || read(&place.join("log")).lines().count();
    for number in 1..=8 {
        agent.ok(&["kv", "set", &format!("k{number}"), ""]);
    }
    until("seven retries hang", || count() == 8 + 7);
    agent.ok(&["kv", "set", "k9", ""]);
    until("the new key runs", || read(&place.join("log")).ends_with("k9\n"));
    fs::write(place.join("go"), "").unwrap();
    until("all have had their retry", || count() == 2 * 9);
}

#[test]
fn restart_of_a_member_removes_no_stored_key() {
    let place = directory("handler-restarted-owner");
    let config = file("no-leave.toml", "leave_on_stop = false\ntolerate_pause = '10m'\n");
    let command = "echo $SWIM_KV_ACTION $SWIM_KV_KEY >> log";
    let agent = Agent::start("a", &["--config", &config, &handler("kv:k", &place, command)]);
    let (join, data) = (format!("--join={}", agent.gossip), place.join("data"));
    let args = ["--config", &config, &join, "--data-dir", data.to_str().unwrap()];
    let mut owner = Agent::start("b", &args);
    owner.ok(&["kv", "set", "k1", "stored"]);
    owner.ok(&["kv", "set", "k2", "ephemeral", "--ephemeral"]);
    until("both are handled", || read(&place.join("log")) == "set k1\nset k2\n");
    owner.process.signal(Signal::TERM);
    owner.process.wait();
    let _owner = Agent::start("b", &[&args[..], &["--bind", &owner.gossip.to_string()]].concat());
    until("the ephemeral key is gone", || read(&place.join("log")).contains("remove k2"));
    assert_eq!(read(&place.join("log")), "set k1\nset k2\nremove k2\n");
}
