//! Tests of the commands that contact a running agent.
#![cfg(unix)]

use std::net::UdpSocket;

use crate::common::{
    Agent, Process, assert_fails, eventually, file, send_junk, stderr, stdout, swim_in_shell, text,
    until,
};
use rustix::process::Signal;
use serde_json::Value;

#[test]
fn banner_and_info_show_the_bound_addresses() {
    let agent = Agent::start("a", &["--log-format", "json", "--cluster", "prod"]);
    assert!(agent.gossip.port() > 0 && agent.http.port() > 0);
    let banner = agent.process.stdout();
    assert!(banner.contains("\nencryption: off\ncluster: prod\nprofile: local\nup\n"), "{banner}");
    let info = agent.json(&["info"]);
    assert_eq!(info["name"], "a");
    assert_eq!(text(&info["address"]), agent.gossip.to_string());
    assert_eq!(text(&info["http_address"]), agent.http.to_string());
    assert_eq!(info["cluster"], "prod");
    assert_eq!(info["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(info["local_health"], 0);
    let counts = serde_json::json!({"alive": 1, "suspect": 0, "dead": 0, "left": 0});
    assert_eq!(info["members"], counts);
    assert!(text(&info["incarnation"]).parse::<u64>().is_ok());
    assert!(info["counters"]["probes"].is_u64());
    let table = agent.ok(&["info"]);
    assert!(table.contains("1 alive, 0 suspect, 0 dead, 0 left"), "{table}");
}

#[test]
fn logs_are_json_lines_on_request() {
    let mut agent = Agent::start("a", &["--log-format", "json"]);
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    let log = eventually("the last line is logged", || {
        Some(agent.process.stderr()).filter(|log| log.contains("left the cluster"))
    });
    for line in log.lines() {
        let line: Value = serde_json::from_str(line).expect("each line is JSON");
        assert!(line["level"].is_string() && line["timestamp"].is_string(), "{line}");
    }
}

#[test]
fn members_are_filtered_and_printed() {
    let a = Agent::start("a", &["--meta", "role=web", "--meta", "zone=z1"]);
    let b = Agent::start("b", &["--meta", "role=db +1&x", "--join", &a.gossip.to_string()]);
    a.until_states("a:alive b:alive");
    until("metadata has arrived", || a.members()["b"]["metadata"]["role"] == "db +1&x");
    let names = |args: &[&str]| {
        let body = a.json(&[&["members"], args].concat());
        let members = body["members"].as_array().unwrap();
        members.iter().map(|member| text(&member["name"])).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names(&[]), "a b");
    // On a busy machine, b may be a suspect for a moment.
    until("both are alive", || names(&["--state", "alive"]) == "a b");
    assert_eq!(names(&["--state", "dead", "--state", "left"]), "");
    assert_eq!(names(&["--name", "^a$"]), "a");
    assert_eq!(names(&["--meta", "role=e"]), "a", "a search, not a whole match");
    assert_eq!(names(&["--meta", r"role=\+1&x$"]), "b", "the query is encoded");
    assert_eq!(names(&["--meta", "role=.", "--meta", "zone=."]), "a");
    let table = eventually("b is shown as alive", || {
        Some(a.ok(&["members", "--name", "b"])).filter(|table| table.contains(" alive "))
    });
    let mut lines = table.lines();
    let header: Vec<_> = lines.next().unwrap().split_whitespace().collect();
    assert_eq!(header, ["NAME", "ADDRESS", "STATE", "AGE", "SEEN", "RTT", "STREAM", "METADATA"]);
    let row = lines.next().unwrap();
    assert!(row.starts_with("b ") && row.ends_with("role=db +1&x"), "{row}");
    assert!(row.contains(&b.gossip.to_string()) && row.contains(" alive "), "{row}");
    assert_eq!(lines.next(), None);
}

#[test]
fn members_watch_prints_again_after_a_change() {
    let a = Agent::start("a", &[]);
    let watch = Process::start(a.command(&["members", "--watch", "--format", "json"]));
    until("the first list is printed", || watch.stdout().lines().count() == 1);
    let _b = Agent::join("b", &a);
    until("the second list is printed", || watch.stdout().contains(r#""name":"b""#));
    for line in watch.stdout().lines() {
        serde_json::from_str::<Value>(line).expect("each list is one line of JSON");
    }
}

#[test]
fn metadata_change_reaches_all_members() {
    let a = Agent::start("a", &["--meta", "role=web"]);
    let b = Agent::join("b", &a);
    a.until_states("a:alive b:alive");
    b.until_states("a:alive b:alive");
    assert_eq!(a.ok(&["meta", "set", "zone=z1", "role=db"]), "role=db zone=z1\n");
    let seen = || b.members()["a"]["metadata"].clone();
    until("both pairs are known", || seen() == serde_json::json!({"role": "db", "zone": "z1"}));
    assert_eq!(a.ok(&["meta", "rm", "role", "nothing"]), "zone=z1\n");
    until("the pair is gone", || seen() == serde_json::json!({"zone": "z1"}));
    assert_eq!(a.json(&["meta", "rm", "nothing"]), serde_json::json!({"metadata": {"zone": "z1"}}));
    assert_eq!(a.ok(&["meta", "rm", "zone"]), "no metadata\n");
    let large = format!("k={}", "v".repeat(600));
    assert_fails(&a.run(&["meta", "set", &large]), 1, "512");
}

#[test]
fn removed_key_that_is_configured_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let data = ["--data-dir", directory.path().to_str().expect("its path is text")];
    for (args, event, returns) in [
        (&[][..], "restart", "role is also configured, and returns when the agent restarts\n"),
        (
            &data,
            "new_value",
            "role is also configured, and returns when its value in the configuration changes\n",
        ),
    ] {
        let agent = Agent::start("a", &[&["--meta", "role=web"], args].concat());
        agent.ok(&["meta", "set", "zone=z1"]);
        let output = agent.run(&["meta", "rm", "role", "zone"]);
        assert_eq!(
            (stdout(&output).as_str(), stderr(&output).as_str()),
            ("no metadata\n", returns)
        );
        assert_eq!(agent.json(&["meta", "rm", "role"])["returns"]["role"], event);
    }
}

#[test]
fn examples_in_help_run() {
    let agent = Agent::start("a", &["--meta", "role=db"]);
    let mut count = 0;
    for command in ["members", "meta", "event", "query"] {
        let help = agent.ok(&[command, "--help"]);
        for example in help.lines().filter_map(|line| line.strip_prefix("Example: ")) {
            let mut shell = swim_in_shell(&format!(r#"PATH="${{1%/*}}:$PATH"; {example}"#));
            let output = shell.env("SWIM_HTTP_ADDR", agent.http.to_string()).output().unwrap();
            assert!(output.status.success(), "{example}: {}", stderr(&output));
            count += 1;
        }
    }
    assert_eq!(count, 4);
}

#[test]
fn join_command_merges_two_clusters() {
    let a = Agent::start("a", &[]);
    let b = Agent::start("b", &[]);
    assert_eq!(a.ok(&["join", &b.gossip.to_string()]), "joined\n");
    assert!(a.json(&["join", &b.gossip.to_string()])["joined"].is_u64());
    a.until_states("a:alive b:alive");
    b.until_states("a:alive b:alive");
    assert_fails(&a.run(&["join", "nowhere.invalid:1"]), 1, "nowhere.invalid:1");
    let nobody = format!("127.0.0.1:{}", crate::common::free_port());
    assert_fails(&a.run(&["join", &nobody]), 1, &nobody);
}

#[test]
fn monitor_shows_changes_with_accuser_and_reason() {
    let a = Agent::start("a", &[]);
    let json = Process::start(a.command(&["monitor", "--format", "json"]));
    let mut lines = Process::start(a.command(&["monitor"]));
    for monitor in [&json, &lines] {
        until("the monitor watches", || monitor.stderr().contains("watching a at"));
    }
    let mut b = Agent::join("b", &a);
    let event = |kind: &str| {
        eventually(&format!("b has {kind}"), || {
            let text = json.stdout();
            let mut events = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
            events.find(|event| event["type"] == kind && event["name"] == "b")
        })
    };
    let joined = event("joined");
    assert_eq!(joined["old_state"], Value::Null);
    assert_eq!(joined["state"], "alive");
    assert_eq!(text(&joined["address"]), b.gossip.to_string());
    assert!(text(&joined["incarnation"]).parse::<u64>().is_ok());
    let time = text(&joined["time"]);
    assert!(time.len() == 24 && time.ends_with('Z') && time.contains('T'), "{time}");
    b.process.kill();
    let suspected = event("suspected");
    assert_eq!(suspected["by"], "a");
    assert_eq!(suspected["reason"], "probe_failed");
    let died = event("died");
    assert_eq!((&died["old_state"], &died["state"]), (&"suspect".into(), &"dead".into()));
    until("the monitor shows the death", || lines.stdout().contains("  died       b  "));
    drop(a);
    assert_eq!(lines.wait().code(), Some(3));
}

#[test]
fn flags_override_the_configuration_file() {
    // These keys name files and an interface that a machine may not have, or not let a test use.
    let mut all = swim_config::settings::ALL_KEYS.to_owned();
    for key in ["http_token_file", "keyring_file", "sealing", "data_dir", "discover"] {
        all = all.replace(key, &format!("# {key}"));
    }
    let path = file("override.toml", &all);
    let agent = Agent::start("flag", &["--config", &path, "--meta", "role=db", "--cluster", "x"]);
    let info = agent.json(&["info"]);
    assert_eq!((&info["name"], &info["cluster"]), (&"flag".into(), &"x".into()));
    let member = &agent.members()["flag"];
    assert_eq!(member["metadata"], serde_json::json!({"role": "db", "zone": "a"}));
    assert_eq!(text(&member["address"]), "127.0.0.1:17946", "from the file");
    assert_eq!(info["probe_interval_ms"], 900, "from the file");
    assert!(agent.until_log("agent started").starts_with('{'), "logs are JSON, from the file");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs the interface `lo` of Linux")]
fn interface_can_be_advertised() {
    let agent = Agent::start("a", &["--bind", "0.0.0.0:0", "--advertise", "lo"]);
    assert_eq!(agent.gossip.ip().to_string(), "127.0.0.1");
    let other = Agent::join("b", &agent);
    other.until_states("a:alive b:alive");
}

#[test]
fn address_in_use_is_named() {
    let a = Agent::start("a", &[]);
    let (gossip, http) = (a.gossip.to_string(), a.http.to_string());
    let agent = ["agent", "--name", "b"];
    let taken = [&agent[..], &["--bind", "127.0.0.1:0", "--http-addr", &http]].concat();
    assert_fails(&crate::common::run(&taken), 1, &http);
    let taken = [&agent[..], &["--bind", &gossip, "--http-addr", "none"]].concat();
    assert_fails(&crate::common::run(&taken), 1, &gossip);
}

#[test]
fn agent_survives_closed_output_pipes() {
    let http = format!("127.0.0.1:{}", crate::common::free_port());
    let ports = ["--bind", "127.0.0.1:0", "--http-addr", &http];
    let mut command = crate::common::swim(
        &[&["agent", "--name", "a", "--join", "127.0.0.1:1"], &ports[..]].concat(),
    );
    let piped = std::process::Stdio::piped;
    let mut child = command.stdout(piped()).stderr(piped()).spawn().unwrap();
    // The pipes close before the agent can write to them.
    drop((child.stdout.take(), child.stderr.take()));
    until("it answers", || crate::common::run(&["leave", "--http-addr", &http]).status.success());
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn agent_continues_when_its_output_pipes_are_full() {
    let http = format!("127.0.0.1:{}", crate::common::free_port());
    let ports = ["--bind", "127.0.0.1:0", "--http-addr", &http, "--log-level", "debug"];
    let unlimited = ["agent", "--name", "a", "--unknown-peer-datagrams", "0"];
    let mut command = crate::common::swim(&[&unlimited[..], &ports[..]].concat());
    let piped = std::process::Stdio::piped;
    // Both pipes stay open and fill up.
    let mut child = command.stdout(piped()).stderr(piped()).spawn().unwrap();
    let ask = |args: &[&str]| crate::common::run(&[args, &["--http-addr", &http]].concat());
    let body = eventually("it answers", || {
        let output = ask(&["info", "--format", "json"]);
        output.status.success().then(|| stdout(&output))
    });
    let info: Value = serde_json::from_str(&body).unwrap();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    // Each packet is logged as refused in one line. Together the lines exceed the pipe and the
    // queue.
    send_junk(&socket, text(&info["address"]).parse().unwrap(), 4_000, || {
        let output = ask(&["info", "--format", "json"]);
        serde_json::from_str(&stdout(&output)).expect("the agent answers")
    });
    assert!(ask(&["leave"]).status.success());
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn agent_without_admin_endpoint_stops_on_signals() {
    let ports = ["--bind", "127.0.0.1:0", "--http-addr", "none"];
    let mut agent =
        Process::start(crate::common::swim(&[&["agent", "--name", "a"], &ports[..]].concat()));
    until("it is up", || {
        let banner = agent.stdout();
        banner.contains("http: none\n") && banner.ends_with("up\nready\n")
    });
    agent.signal(Signal::INT);
    assert_eq!(agent.wait().code(), Some(0));
}

#[test]
fn unresolvable_seed_is_logged_and_retried() {
    let agent = Agent::start("a", &["--join", "nowhere.invalid:1"]);
    until("the error is reported", || agent.process.stderr().contains("nowhere.invalid:1"));
    assert_eq!(agent.states(), "a:alive");
}

#[test]
fn paused_agent_is_reported_as_not_answering() {
    let agent = Agent::start("a", &[]);
    agent.process.signal(Signal::STOP);
    let asked = agent.run(&["members"]);
    agent.process.signal(Signal::CONT);
    assert_fails(&asked, 3, "accepts connections but does not answer");
}

#[test]
fn monitor_reports_a_killed_agent_in_one_line() {
    let mut agent = Agent::start("a", &[]);
    let mut monitors = [&["monitor"][..], &["monitor", "--format", "json"]]
        .map(|args| Process::start(agent.command(args)));
    for monitor in &monitors {
        until("the monitor watches", || monitor.stderr().contains("watching a"));
    }
    agent.process.kill();
    for monitor in &mut monitors {
        assert_eq!(monitor.wait().code(), Some(3));
        let gone = format!("error: the agent at {} is gone: ", agent.http);
        until("the error is reported", || monitor.stderr().contains(&gone));
        assert_eq!(monitor.stderr().lines().count(), 2, "{}", monitor.stderr());
    }
}
