//! Tests that names with control characters are shown completely and do not control the terminal.

use crate::common::{Agent, assert_fails, file, run, stderr, swim, until};
use serde_json::{Value, json};

#[test]
fn error_messages_escape_control_characters() {
    for args in [
        &["members", "--http-addr", "a\n\x1b[2J:80"][..],
        &["nosuch\u{202e}\x1b[2J"],
        &["join", "a\nb"],
        &["check-config", "/no\n\x1b/such"],
        &["info", "--token-file", "/no\n\x1b/such"],
        &["meta", "set", "a\n\x07"],
    ] {
        let output = run(args);
        let line = stderr(&output);
        assert!(!output.status.success() && line.lines().count() == 1, "{line}");
        let steers = |char: char| char.is_control() || char == '\u{202e}';
        assert!(!line.trim_end().contains(steers), "{line:?}");
    }
}

#[test]
fn unusual_names_are_accepted_and_escaped() {
    let names =
        ["two words", "bell\x07 and\nlines\x1b[2J", "\u{202e}n\u{f6}d \u{1f980}", "=,:/#?&%\"'\\"];
    let seed = Agent::start(names[0], &["--meta", "a key=a \x1b value"]);
    let others: Vec<_> = names[1..].iter().map(|name| Agent::join(name, &seed)).collect();
    until("all are there", || {
        let members = seed.members();
        names.iter().all(|name| members.get(*name).is_some_and(|it| it["state"] == "alive"))
    });
    let steers = |char: &char| (char.is_control() && *char != '\n') || *char == '\u{202e}';
    for args in [&["members"][..], &["info"], &["reachability"]] {
        let shown = seed.ok(args);
        assert!(!shown.chars().any(|char| steers(&char)), "{shown:?}");
    }
    assert_eq!(seed.ok(&["members"]).lines().count(), 1 + names.len());
    // Each member can be found by its name and by a pattern.
    for (at, name) in names.iter().enumerate() {
        let said =
            seed.ok(&["query", "q", "--member", name, "--timeout", "60s", "--format", "json"]);
        let first: Value = serde_json::from_str(said.lines().next().unwrap()).unwrap();
        assert_eq!(first["expected"], json!([name]));
        assert!(said.lines().any(|line| line.contains("\"ack\"")), "{at}: {said}");
    }
    let found = seed.json(&["members", "--name", "^\u{202e}n\u{f6}d \u{1f980}$"]);
    assert_eq!(found["members"].as_array().unwrap().len(), 1);
    let odd = "k\n\x1b\u{202e}=v\u{1f980} =\t\"";
    assert!(!others[0].ok(&["meta", "set", odd]).trim_end().chars().any(|char| steers(&char)));
    until("the pair is known", || {
        let members = seed.members();
        let member = members.get(names[1]);
        member.is_some_and(|it| it["metadata"]["k\n\x1b\u{202e}"] == "v\u{1f980} =\t\"")
    });
    // Names of clusters may contain the same characters.
    let other = Agent::start("a", &["--cluster", "prod \u{202e}\n"]);
    assert_eq!(other.json(&["info"])["cluster"], "prod \u{202e}\n");
    assert!(!other.ok(&["info"]).chars().any(|char| steers(&char)));
}

#[test]
fn spaces_around_names_in_files_are_removed() {
    let config = file("spaces.toml", "name = \" a\\t\"\ncluster = \"prod \"\n");
    let agent = Agent::of("a", {
        let mut command = swim(&["agent", "--bind", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"]);
        command.args(["--config", &config]);
        command
    });
    let info = agent.json(&["info"]);
    assert_eq!((&info["name"], &info["cluster"]), (&json!("a"), &json!("prod")));
    // A shell passes what was meant.
    let agent = Agent::start(" b ", &["--cluster", "prod\n"]);
    let info = agent.json(&["info"]);
    assert_eq!((&info["name"], &info["cluster"]), (&json!(" b "), &json!("prod\n")));
}

#[test]
fn log_escapes_names_of_other_agents() {
    let name = "bell\x07\x1b[2J\r\u{202e}";
    for format in ["text", "json"] {
        let seed = Agent::start("n1", &["--log-level", "trace", "--log-format", format]);
        let other = Agent::start(name, &["--join", &seed.gossip.to_string()]);
        seed.until_states(&format!("{name}:alive n1:alive"));
        other.ok(&["event", name, name]);
        other.ok(&["leave"]);
        let other_cluster = ["--join", &seed.gossip.to_string(), "--cluster", name];
        let _other_agent = Agent::start("n3", &other_cluster);
        let logged = |what: &str| until(what, || seed.process.stderr().contains(what));
        logged("bell\\");
        logged("was rejected: packet of cluster");
        let steers = |char: char| (char.is_control() && char != '\n') || char == '\u{202e}';
        let log = seed.process.stderr();
        let line = log.lines().find(|line| line.chars().any(steers));
        assert_eq!(line, None, "{format}");
    }
}

#[test]
fn names_of_settings_in_input_stay_unchanged() {
    let name = "NodeBuilder::name: the node has stopped";
    let agent = Agent::start(name, &[]);
    until("its name is logged", || agent.process.stderr().contains(name));
    assert_fails(&agent.run(&["kv", "get", name, "k"]), 1, name);
    assert_fails(&agent.run(&["keys", "list"]), 1, "no keyring (keyring_file, --keyring-file)");
}

#[test]
fn log_and_errors_keep_every_script() {
    let name = "डिस्क re\u{301}seau 👩\u{200d}💻";
    let agent = Agent::start(name, &[]);
    agent.until_log(&format!("name=\"{name}\""));
    // The message quotes the name with `{:?}`.
    assert_fails(&agent.run(&["kv", "get", name, "k"]), 1, &format!("\"{name}\" has no key"));
}

#[cfg(feature = "catalog")]
#[test]
fn output_of_a_check_forges_no_field() {
    let agent = Agent::start("a", &[]);
    agent.ok(&["service", "add", "web", "--check-ttl", "1h"]);
    agent.ok(&["service", "fail", "web", "--output", "ดิสก์ client=root"]);
    agent.until_log(" \"check fails: ดิสก์ client=root\" service=web");
}
