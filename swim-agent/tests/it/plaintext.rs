//! An agent without a key stays on loopback. No agent of these tests binds another address.
#![cfg(unix)]

use std::net::UdpSocket;
use std::process::{Command, Output};

use crate::common::{
    Agent, assert_fails, directory, file, stderr, succeeded, swim, toml_string, unused_path,
};

/// Returns the program as it runs for a user who has set no variable.
fn by_default(args: &[&str]) -> Command {
    let mut command = swim(args);
    command.env_remove("SWIM_ALLOW_PLAINTEXT");
    command
}

fn check(name: &str, config: &str, variables: &[(&str, &str)]) -> Output {
    let mut command = by_default(&["check-config", &file(name, config)]);
    command.envs(variables.iter().copied()).output().expect("the command starts")
}

fn keyring(name: &str) -> String {
    let path = directory(name).join("keyring").display().to_string();
    succeeded(&swim(&["keygen", "--out", &path]).output().expect("the command starts"));
    path
}

#[test]
fn all_that_may_leave_loopback_needs_a_key() {
    let ring = keyring("plaintext-ring");
    for (key, config) in [
        ("bind", "bind = '10.0.0.1'"),
        ("bind", "bind = '0.0.0.0'"),
        ("bind", "bind = '[::]:7946'"),
        ("bind", "bind = 'eth0'"),
        ("bind", "bind = '10.0.0.0/8'"),
        ("bind", "bind = '0.0.0.0/0'"),
        ("bind", "bind = 'eth0'\njoin = ['10.0.0.1']\ndiscover = 'lab'"),
        ("join", "join = ['127.0.0.1', '10.0.0.1']"),
        ("join", "join = ['10.0.0.1']\nbind = '127.0.0.1'"),
        ("join", "join = ['seed.internal']"),
        ("join", "join = ['localhost.example']"),
        ("join", "join = ['srv:_swim._udp.example']"),
        ("join", "join = ['mdns:lab']"),
        ("discover", "discover = 'lab'"),
        ("discover", "discover = 'lab'\nbind = '127.0.0.1'\ndiscover_interface = 'eth0'"),
        ("discover", "discover = 'lab'\nbind = '127.0.0.1'\nadvertise = '10.0.0.1'"),
    ] {
        let refused = check("network.toml", config, &[]);
        assert_fails(&refused, 2, &format!("network.toml:1: {key} = "));
        for remedy in ["swim init --cluster", "swim invite", "keyring_file", "allow_plaintext"] {
            assert!(stderr(&refused).contains(remedy), "{config}: {}", stderr(&refused));
        }
        succeeded(&check("network.toml", config, &[("SWIM_ALLOW_PLAINTEXT", "true")]));
        succeeded(&check("network.toml", config, &[("SWIM_KEYRING_FILE", &ring)]));
    }
}

#[test]
fn loopback_needs_no_key() {
    for config in [
        "",
        "bind = '127.0.0.2'\njoin = ['127.0.0.1', 'localhost', 'LocalHost.:7000']",
        "bind = '::1'\njoin = ['[::1]:7000', '[::ffff:127.0.0.1]:7000']",
        "bind = '127.0.0.0/8'",
        "bind = '127.0.0.1'\ndiscover = 'lab'",
    ] {
        succeeded(&check("loopback.toml", config, &[]));
    }
}

#[test]
fn start_names_an_empty_variable() {
    let mut agent = by_default(&["agent", "--bind", "0.0.0.0:0"]);
    let output = agent.env("SWIM_KEYRING_FILE", "").output().unwrap();
    let expected =
        "--bind: SWIM_KEYRING_FILE is empty; the agent cannot use this address without a key";
    assert_fails(&output, 2, expected);
}

#[test]
fn missing_keyring_is_the_only_error() {
    let (_, missing) = unused_path("missing-ring");
    let output = check("missing-ring.toml", "bind = 'eth0'", &[("SWIM_KEYRING_FILE", &missing)]);
    assert_fails(&output, 2, "SWIM_KEYRING_FILE: No such file");
    assert!(!stderr(&output).contains("allow_plaintext"), "{}", stderr(&output));
}

#[test]
fn reload_takes_no_agent_to_the_network() {
    let config = file("plaintext-reload.toml", "");
    let flags = ["--config", &config, "--bind", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"];
    let mut command = by_default(&[&["agent", "--name", "a"], &flags[..]].concat());
    // A lookup of the seed would end here.
    let dns = UdpSocket::bind("127.0.0.1:0").unwrap();
    command.args(["--dns-server", &dns.local_addr().unwrap().to_string()]);
    let agent = Agent::of("a", command);
    let seed = "join = ['seed.test']";
    file("plaintext-reload.toml", seed);
    assert_fails(&agent.run(&["reload"]), 1, "without a key");
    let ring = format!("keyring_file = {}", toml_string(keyring("reloaded-ring")));
    for (key, remedy) in [("allow_plaintext", "allow_plaintext = true"), ("keyring_file", &ring)] {
        file("plaintext-reload.toml", &format!("{seed}\n{remedy}"));
        let reloaded = agent.json(&["reload"]);
        assert_eq!(reloaded["needs_restart"], serde_json::json!([key, "join"]));
        assert_eq!(reloaded["applied"], serde_json::json!([]));
    }
}
