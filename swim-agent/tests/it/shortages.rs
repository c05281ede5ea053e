//! Agents whose process can open no further file or socket for a while.
#![cfg(target_os = "linux")]

use std::fs;
use std::net::TcpStream;

use rustix::process::{Resource, Rlimit, Signal, getrlimit, prlimit};

use crate::common::{Agent, directory, file, quoted, until};

const WARNING: &str = "short of file descriptors";

/// Leaves an agent no further descriptor while `during` runs.
pub(crate) fn without_descriptors(agent: &Agent, during: impl FnOnce()) {
    let pid = Some(agent.process.pid());
    let none = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
    let before = prlimit(pid, Resource::Nofile, none).unwrap();
    during();
    prlimit(pid, Resource::Nofile, before).unwrap();
}

#[test]
fn handlers_get_their_events_after_a_shortage() {
    let seen = directory("shortage-handlers").join("seen");
    let handler = format!("member-join,member-leave=cut -f1 >> {}", quoted(&seen));
    let agent = Agent::start("a", &["--event-handler", &handler]);
    let mut other = Agent::join("b", &agent);
    let is_seen = |names| fs::read_to_string(&seen).is_ok_and(|text| text == names);
    until("the join is handled", || is_seen("b\n"));
    without_descriptors(&agent, || {
        other.ok(&["leave"]);
        other.process.wait();
        until("the shortage is logged", || agent.process.stderr().contains(WARNING));
    });
    until("the leave is handled", || is_seen("b\nb\n"));
    assert_eq!(agent.json(&["info"])["last_shortage"]["resource"], "file descriptors");
    assert_eq!(agent.process.stderr().matches(WARNING).count(), 1);
}

#[test]
fn listener_and_reload_work_after_a_shortage() {
    let config = file("shortage.toml", "");
    let agent = Agent::start("a", &["--config", &config]);
    without_descriptors(&agent, || {
        let _waiting = TcpStream::connect(agent.gossip).unwrap();
        agent.process.signal(Signal::HUP);
        for line in [WARNING, "nothing was changed", "Too many open files"] {
            until(line, || agent.process.stderr().contains(line));
        }
    });
    agent.ok(&["reload"]);
    Agent::join("b", &agent).until_states("a:alive b:alive");
}

#[test]
fn info_answers_without_free_descriptors() {
    let agent = Agent::start("a", &[]);
    let pid = agent.process.pid();
    let is_open = |number: &u64| fs::symlink_metadata(format!("/proc/{pid}/fd/{number}")).is_ok();
    let first_free = (0..).find(|number| !is_open(number));
    let limit = Rlimit { current: first_free, ..getrlimit(Resource::Nofile) };
    prlimit(Some(pid), Resource::Nofile, limit).unwrap();
    for _ in 0..3 {
        assert_eq!(agent.json(&["info"])["last_shortage"]["resource"], "file descriptors");
    }
}
