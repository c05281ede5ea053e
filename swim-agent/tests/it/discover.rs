//! Tests of `swim agent --discover` on two hosts: two network namespaces that are linked by a
//! virtual cable.
#![cfg(target_os = "linux")]

use crate::common::{
    Process, SWIM, assert_fails, file, program, public_directory, run, skip::skipped, swim, until,
};
use rustix::process::Signal;
use serde_json::Value;

/// Two network namespaces with a virtual cable. They are deleted on drop.
struct Hosts {
    names: [String; 2],
    sockets: tempfile::TempDir,
}

impl Hosts {
    /// Creates the namespaces. Reports a skipped test and returns `None` if this user may not
    /// create them.
    fn new(test: &str) -> Option<Self> {
        let id = std::process::id();
        let names = ["a", "b"].map(|host| format!("swim-{id}-{test}-{host}"));
        let hosts = Self { names, sockets: public_directory() };
        let [a, b] = &hosts.names;
        let cable = format!("link add name eth7 netns {a} type veth peer name eth7 netns {b}");
        let steps = [
            format!("netns add {a}"),
            format!("netns add {b}"),
            cable,
            format!("-n {a} addr add 10.64.7.1/24 dev eth7"),
            format!("-n {b} addr add 10.64.7.2/24 dev eth7"),
            format!("-n {a} addr add fe80::1/64 dev eth7 nodad"),
            format!("-n {b} addr add fe80::2/64 dev eth7 nodad"),
            format!("-n {a} link set eth7 up"),
            format!("-n {b} link set eth7 up"),
        ];
        for step in steps {
            if let Err(why) = ip(&step) {
                skipped(&format!("ip {step}: {why}"));
                return None;
            }
        }
        Some(hosts)
    }

    /// Starts an agent in one of the namespaces and returns it with its admin address.
    fn agent(&self, host: usize, args: &[&str]) -> (Process, String) {
        let name = &self.names[host];
        let socket = self.sockets.path().join(name);
        let http = format!("unix:{}", socket.display());
        let mut command = program("ip");
        command.args(["netns", "exec", name, SWIM, "agent", "--name", name]);
        command.args(["--profile", "local", "--http-addr", &http]).args(args);
        (Process::start(command), http)
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in &self.names {
            // The namespace may not exist.
            let _ = ip(&format!("netns del {host}"));
        }
    }
}

fn ip(args: &str) -> Result<(), String> {
    let done = program("ip").args(args.split(' ')).output().map_err(|why| why.to_string())?;
    let why = String::from_utf8_lossy(&done.stderr).trim().to_owned();
    if done.status.success() { Ok(()) } else { Err(why) }
}

/// Returns the states of all members that an agent knows, in the order of their names.
fn states(http: &str) -> Vec<String> {
    let output = swim(&["members", "--format", "json", "--http-addr", http]).output().unwrap();
    let body: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let members = body["members"].as_array().cloned().unwrap_or_default();
    members.iter().map(|member| member["state"].as_str().unwrap_or_default().to_owned()).collect()
}

#[test]
fn hosts_discover_each_other_and_leave() {
    let Some(hosts) = Hosts::new("mdns") else { return };
    let (_first, a) = hosts.agent(0, &["--bind", "10.64.7.1:7946", "--discover", "lab"]);
    // The agent is bound to every address, so the configuration names the interface.
    let config = "discover = \"lab\"\ndiscover_interface = \"eth7\"\nbind = \"0.0.0.0:7946\"\n\
                  advertise = \"eth7\"\n";
    let config = file("discover.toml", config);
    let (mut second, b) = hosts.agent(1, &["--config", &config]);
    for http in [&a, &b] {
        until("the hosts see each other", || states(http) == ["alive", "alive"]);
    }
    second.signal(Signal::TERM);
    assert!(second.wait().success(), "{}", second.stderr());
    until("the leave message has arrived", || states(&a) == ["alive", "left"]);
}

#[test]
fn link_local_addresses_are_given_with_interface() {
    let Some(hosts) = Hosts::new("link") else { return };
    let first = hosts.agent(0, &["--bind", "[::]:7946", "--advertise", "10.64.7.1"]);
    // The agent advertises an address of the interface that leads to the seed.
    let second = hosts.agent(1, &["--join", "[fe80::1%eth7]:7946"]);
    for (_, http) in [&first, &second] {
        until("both are members", || states(http) == ["alive", "alive"]);
    }
    drop((first, second));
    // Members that are bound to the link need no other addresses.
    let first = hosts.agent(0, &["--bind", "[fe80::1%eth7]:7946"]);
    let second = hosts.agent(1, &["--bind", "[fe80::2%eth7]:7946"]);
    until("the second agent is up", || states(&second.1) == ["alive"]);
    until("the join succeeds", || {
        let join = ["join", "[fe80::1%eth7]:7946", "--http-addr", &second.1];
        swim(&join).output().unwrap().status.success()
    });
    for (_, http) in [&first, &second] {
        until("both are members", || states(http) == ["alive", "alive"]);
    }
}

#[test]
fn invalid_discovery_setting_is_rejected_in_one_line() {
    for name in ["", "two words", "a.b", "bell\u{7}", "n\u{f6}"] {
        assert_fails(&run(&["agent", "--discover", name]), 2, "--discover");
    }
    let quiet = ["agent", "--http-addr", "none", "--bind", "127.0.0.1:0", "--discover", "lab"];
    let output = run(&[&quiet[..], &["--discover-interface", "no such"]].concat());
    assert_fails(&output, 1, "no interface \"no such\"");
    let config = file("discover-wrong.toml", "name = \"a\"\ndiscover = \"a b\"\n");
    assert_fails(&run(&["agent", "--config", &config]), 2, ":2: discover = \"a b\"");
    assert_fails(&run(&["check-config", &config]), 2, ":2: discover = \"a b\": expected 1 to 63");
}
