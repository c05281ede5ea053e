//! The seeds of an invitation, and the hosts that they would not lead to a cluster.

use std::net::SocketAddr;
use std::process::Output;

use super::Host;
use crate::common::*;

fn bind(port: u16) -> String {
    format!("--bind=127.0.0.1:{port}")
}

/// Returns the ports of the seeds that an invitation gives to a new host.
fn ports(name: &str, invitation: &str) -> Vec<u16> {
    let host = Host::new(name);
    succeeded(&host.accept(invitation, &[&bind(0)]));
    let config = host.read("swim.toml");
    let seeds = config.lines().find_map(|line| line.strip_prefix("join = ")).unwrap();
    let seeds: Vec<SocketAddr> = serde_json::from_str(seeds).unwrap();
    seeds.iter().map(|seed| seed.port()).collect()
}

fn invite(host: &Host, agent: &Agent, args: &[&str]) -> Output {
    let mut command = agent.command(&["invite", "--config"]);
    command.arg(host.0.join("swim.toml")).args(args).output().unwrap()
}

#[test]
fn running_agent_adds_live_members() {
    let [one, two, three] = [(); 3].map(|()| free_port());
    let (first, [second, third]) =
        (Host::first("live-1", one), ["live-2", "live-3"].map(Host::new));
    succeeded(&second.accept(&first.invitation(), &[&bind(two)]));
    succeeded(&third.accept(&first.invitation(), &[&bind(three)]));
    let (a, b, mut c) = (first.start("a"), second.start("b"), third.start("c"));
    b.until_states("a:alive b:alive c:alive");
    let fresh = succeeded(&invite(&second, &b, &[]));
    assert_eq!(ports("live-fresh", &fresh), [one, two, three]);
    for host in [&first, &second, &third] {
        let repeated = host.unchanged(|it| it.accept(&fresh, &[]));
        assert!(!succeeded(&repeated).contains("wrote") && repeated.stderr.is_empty());
    }

    let given = succeeded(&invite(&second, &b, &["--join=127.0.0.1:2"]));
    assert_eq!(ports("live-given", &given), [2]);
    let other_agent = invite(&second, &a, &[]);
    assert!(stderr(&other_agent).contains("names no live members"));
    assert_eq!(succeeded(&other_agent), second.invitation());

    // The first host is not named, but its agent shows that these files are its own.
    a.until_states("a:alive b:alive c:alive");
    let input = file("live-invitation", &given);
    let mut repeat = first.command(&["--invitation", &input]);
    repeat.env("SWIM_HTTP_ADDR", a.http.to_string());
    succeeded(&first.unchanged(|_| repeat.output().unwrap()));

    c.ok(&["leave"]);
    c.process.wait();
    b.until_states("a:alive b:alive c:left");
    assert_eq!(ports("live-left", &succeeded(&invite(&second, &b, &[]))), [one, two]);
}

#[test]
fn running_member_takes_no_unknown_key() {
    let (first, late) = (Host::first("late-first", free_port()), Host::new("late"));
    let old = file("late-old", &first.invitation());
    std::fs::write(first.0.join("keyring"), succeeded(&run(&["keygen"]))).unwrap();
    succeeded(&late.accept(&first.invitation(), &[&bind(0)]));
    let (mut a, b) = (first.start("a"), late.start("b"));
    b.until_states("a:alive b:alive");
    let mut replace = late.command(&["--invitation", &old, "--replace"]);
    replace.env("SWIM_HTTP_ADDR", b.http.to_string());
    assert_fails(&late.unchanged(|_| replace.output().unwrap()), 2, "older than a rotation");

    // Without the seed, the key may be one that this host has missed.
    a.ok(&["leave"]);
    a.process.wait();
    b.until_states("a:left b:alive");
    succeeded(&replace.output().unwrap());
    assert_ne!(late.read("keyring"), first.read("keyring"));
}

#[test]
#[cfg(unix)]
fn invite_asks_the_configured_api_with_its_token() {
    let (port, host) = (free_port(), Host::new("token"));
    succeeded(&host.init(&["--cluster=prod", "--join=127.0.0.1:1", &bind(port)]));
    let token = toml_string(private_file("invite.token", "0123456789abcdef0123456789abcdef"));
    host.edit(&format!("http_addr = \"127.0.0.1:{}\"\nhttp_token_file = {token}\n", free_port()));
    let mut command = swim(&["agent", "--name=a", "--config"]);
    command.arg(host.0.join("swim.toml"));
    let _agent = Agent::of("a", command);
    assert_eq!(ports("token-other", &host.invitation()), [1, port]);
}

#[test]
fn host_that_is_its_only_seed_is_refused() {
    let (first, rebuilt) = (Host::first("own", 1), Host::new("own-rebuilt"));
    let invitation = first.invitation();
    assert_fails(&rebuilt.unchanged(|it| it.accept(&invitation, &[&bind(1)])), 2, "--bind");
    assert_fails(&first.unchanged(|it| it.accept(&invitation, &["--replace"])), 2, "--join");
    let own = [&bind(1), "--join=127.0.0.1:1"];
    assert_fails(&rebuilt.unchanged(|it| it.accept(&invitation, &own)), 2, "only seed");
    succeeded(&rebuilt.accept(&invitation, &[&bind(1), "--join=127.0.0.1:2"]));

    let several = succeeded(&first.invite(&["--join=127.0.0.1:1,127.0.0.1:2"]));
    succeeded(&Host::new("own-among-several").accept(&several, &[&bind(1)]));
}

#[test]
fn files_of_the_first_host_serve_no_other() {
    let shared = Host::new("shared");
    succeeded(&shared.init(&["--cluster=prod"]));
    let invitation = succeeded(&shared.invite(&["--join=192.0.2.1"]));
    assert_fails(&shared.unchanged(|it| it.accept(&invitation, &[])), 2, "--dir");
    succeeded(&shared.accept(&invitation, &["--replace"]));
    assert!(shared.read("swim.toml").contains("192.0.2.1:7946"));
}

#[test]
fn host_is_marked_as_invited_until_it_joins() {
    let (first, second) = (Host::first("mark-1", free_port()), Host::new("mark-2"));
    succeeded(&first.accept(&first.invitation(), &[]));
    succeeded(&second.accept(&first.invitation(), &[&bind(0)]));
    let is_marked = |host: &Host| host.0.join("keyring.invited").exists();
    assert!(is_marked(&second) && !is_marked(&first));
    let _agents = (first.start("a"), second.start("b"));
    until("the mark is removed", || !is_marked(&second));
    succeeded(&second.unchanged(|it| it.accept(&first.invitation(), &["--replace"])));
}
