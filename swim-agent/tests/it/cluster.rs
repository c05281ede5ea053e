//! Tests of real agents on this machine that join, die, restart and leave, are isolated, or have
//! the same name.
#![cfg(unix)]

use std::time::Instant;

use rustix::process::Signal;
use serde_json::Value;
use swim_cluster::swim_core::has_restarted;

use crate::common::{
    Agent, KILLED_IS_SILENT, Process, TIMEOUT, assert_fails, eventually, file, free_port,
    long_suspicions, run, swim, text, until,
};
use crate::metrics::get;

#[test]
fn killed_agent_becomes_dead() {
    let mut agents = Agent::group(["a", "b", "c"], &[]);
    agents[2].process.kill();
    agents[0].until_states("a:alive b:alive c:dead");
    agents[1].until_states("a:alive b:alive c:dead");
}

#[test]
fn restart_on_another_port_is_accepted() {
    let mut agents = Agent::group(["a", "b", "c"], &[]);
    let before = text(&agents[0].members()["c"]["incarnation"]).parse::<u64>().unwrap();
    agents[2].process.kill();
    // The restart follows at once, perhaps before the others have detected the death.
    let again = Agent::join("c", &agents[0]);
    assert_ne!(again.gossip, agents[2].gossip);
    for agent in &agents[..2] {
        let after = eventually("the new address is known", || {
            let member = agent.members()["c"].clone();
            let known = text(&member["address"]) == again.gossip.to_string();
            (known && text(&member["state"]) == "alive").then_some(member)
        });
        let after = text(&after["incarnation"]).parse::<u64>().unwrap();
        assert!(has_restarted(before, after), "{before}, then {after}");
    }
    again.until_states("a:alive b:alive c:alive");
}

#[test]
fn leave_command_stops_agent_and_marks_it_left() {
    let mut agents = Agent::group(["a", "b", "c"], &[]);
    assert_eq!(agents[2].ok(&["leave"]), "c left cluster swim\n");
    assert_eq!(agents[2].process.wait().code(), Some(0));
    agents[0].until_states("a:alive b:alive c:left");
    agents[1].until_states("a:alive b:alive c:left");
}

#[test]
fn every_concurrent_leave_request_is_answered() {
    let mut agents = Agent::group(["a", "b", "c"], &[]);
    // Members paused by SIGSTOP do not confirm the leave message, so leaving takes a second.
    agents[1].process.signal(Signal::STOP);
    agents[2].process.signal(Signal::STOP);
    let first = Process::start(agents[0].command(&["leave"]));
    until("leaving has begun", || agents[0].process.stderr().contains("asked to leave"));
    // On a busy machine the agent may have ended before the second request.
    let second = agents[0].run(&["leave"]).status.code();
    assert!(second == Some(0) || second == Some(3), "{second:?}");
    until("the first is answered", || first.stdout() == "a left cluster swim\n");
    assert_eq!(agents[0].process.wait().code(), Some(0));
}

#[test]
fn sigterm_and_sigint_leave_gracefully() {
    let mut agents = Agent::group(["a", "b", "c"], &[]);
    agents[2].process.signal(Signal::TERM);
    assert_eq!(agents[2].process.wait().code(), Some(0));
    agents[0].until_states("a:alive b:alive c:left");
    agents[1].process.signal(Signal::INT);
    assert_eq!(agents[1].process.wait().code(), Some(0));
    agents[0].until_states("a:alive b:left c:left");
}

#[test]
fn open_event_stream_does_not_delay_shutdown() {
    let mut agent = Agent::start("a", &[]);
    let monitor = Process::start(agent.command(&["monitor"]));
    until("the monitor watches", || monitor.stderr().contains("watching a"));
    agent.process.signal(Signal::TERM);
    assert_eq!(agent.process.wait().code(), Some(0));
}

#[test]
fn agents_stopped_together_exit_cleanly() {
    let mut agents = Agent::group(["a", "b", "c", "d", "e", "f"], &[]);
    let start = Instant::now();
    agents.iter().for_each(|agent| agent.process.signal(Signal::TERM));
    for agent in &mut agents {
        assert_eq!(agent.process.wait().code(), Some(0), "{}", agent.name);
    }
    let took = start.elapsed();
    println!("{} agents stopped together in {took:?}", agents.len());
    assert!(took < TIMEOUT / 2, "{took:?}");
}

#[test]
fn agents_stopped_together_are_marked_left() {
    // A lost leave would show as a suspicion that does not end.
    let names = ["a", "b", "c", "v", "w", "x", "y", "z"];
    let mut agents = Vec::from(Agent::group(names, &long_suspicions()));
    let leavers = agents.split_off(3);
    leavers.iter().for_each(|agent| agent.process.signal(Signal::TERM));
    for mut agent in leavers {
        assert_eq!(agent.process.wait().code(), Some(0), "{}", agent.name);
    }
    for agent in &agents {
        agent.until_states("a:alive b:alive c:alive v:left w:left x:left y:left z:left");
    }
}

#[test]
fn join_is_retried_until_the_seed_is_up() {
    let port = free_port();
    let seed = format!("127.0.0.1:{port}");
    let early = Agent::start("early", &["--join", &seed]);
    let why = format!("(attempt 1), trying again: {seed}: Connection refused");
    until("the failed join is logged with its reason", || early.process.stderr().contains(&why));
    assert_eq!(early.states(), "early:alive");
    let late = Agent::start("late", &["--bind", &seed]);
    early.until_states("early:alive late:alive");
    late.until_states("early:alive late:alive");
}

#[test]
fn agent_of_another_cluster_cannot_join() {
    let one = Agent::start("a", &["--cluster", "one"]);
    let other = Agent::start("b", &["--cluster", "other", "--join", &one.gossip.to_string()]);
    until("the failed join is logged with its reason", || {
        let log = other.process.stderr();
        log.contains("no seed answered the join") && log.contains("check that the cluster name")
    });
    assert_eq!(one.states(), "a:alive");
    assert_eq!(other.states(), "b:alive");
}

#[test]
fn second_signal_stops_the_agent_at_once() {
    // An agent waits for a moment if no member confirms its leave message.
    let mut agents = Agent::group(["a", "b", "c"], &[]);
    agents[1].process.signal(Signal::STOP);
    agents[2].process.signal(Signal::STOP);
    agents[0].process.signal(Signal::TERM);
    until("leaving has begun", || agents[0].process.stderr().contains("SIGTERM"));
    // An immediate repetition is ignored.
    std::thread::sleep(std::time::Duration::from_millis(150));
    agents[0].process.signal(Signal::TERM);
    let code = agents[0].process.wait().code();
    // On a busy machine leaving may be complete before the second signal is handled.
    assert!(code == Some(1) || code == Some(0), "{code:?}");
}

/// Starts an agent and two others, which are then killed at once.
fn survivor(name: &str, args: &[&str]) -> Agent {
    let survivor = Agent::start(name, args);
    let others = ["b", "c"].map(|name| Agent::join(name, &survivor));
    until("all are alive", || survivor.states() == format!("{name}:alive b:alive c:alive"));
    drop(others);
    survivor
}

#[test]
fn isolated_agent_says_so_and_stays_ready() {
    let agent = survivor("a", &[KILLED_IS_SILENT]);
    assert!(agent.ok(&["info"]).contains("normally"));
    until("it is isolated", || !agent.json(&["info"])["isolated"].is_null());
    let info = agent.json(&["info"]);
    let since = text(&info["isolated"]["since"]);
    assert_eq!(info["ready"], true);
    assert!(agent.ok(&["info"]).contains(&format!("nothing: isolated since {since}")));
    let (status, _, body) = get(&agent, "/readyz");
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((status, text(&body["status"])), (200, "ready".to_owned()));
    assert_eq!(text(&body["isolated_since"]), since);
    assert!(get(&agent, "/metrics").2.contains("\nswim_isolated 1"));
    let members = agent.members();
    assert_eq!(text(&members["b"]["unreachable_since"]), since);
    assert!(members["a"]["unreachable_since"].is_null());
    assert!(agent.ok(&["members"]).contains(&format!("unreachable since {since}")));
}

#[test]
fn isolated_agent_is_unready_on_request() {
    let agent = survivor("a", &["--unready-when-isolated", KILLED_IS_SILENT]);
    until("/readyz fails", || get(&agent, "/readyz").0 == 503);
    assert!(get(&agent, "/readyz").2.contains("isolated: nothing has arrived"));
    assert_eq!(agent.json(&["info"])["ready"], false);
    assert!(get(&agent, "/metrics").2.contains("\nswim_ready 0"));
}

#[test]
fn reaped_member_is_still_listed_as_dead() {
    let file = file("reap.toml", "[protocol]\ntombstone_retention = 1000\n");
    let agent = survivor("a", &["--config", &file]);
    until("the others are reaped", || agent.json(&["info"])["members_held"] == 1);
    assert_eq!(agent.states(), "a:alive b:dead c:dead");
    assert_eq!(agent.json(&["info"])["members"]["dead"], 2);
    assert!(get(&agent, "/metrics").2.contains("swim_members{state=\"dead\"} 2"));
    assert!(agent.ok(&["info", "b"]).contains("dead, incarnation"));
    assert!(agent.ok(&["members", "--state", "dead"]).contains("\nc "));
    agent.ok(&["force-leave", "--prune", "b"]);
    assert_eq!(agent.states(), "a:alive c:dead");
}

#[test]
fn invalid_retention_is_rejected() {
    for wrong in ["1", "721h", "-1s"] {
        let output = run(&["agent", "--http-addr", "none", &format!("--failed-retention={wrong}")]);
        assert_fails(&output, 2, "from 0s to 720h");
    }
    let help = swim(&["agent", "--help"]).output().unwrap();
    assert!(crate::common::stdout(&help).contains("--unready-when-isolated"));
}

#[test]
fn clone_is_refused_and_both_addresses_are_named() {
    let a = Agent::start("a", &[]);
    let b = Agent::join("b", &a);
    let start_duplicate = |seed: &Agent| {
        let seed = seed.gossip.to_string();
        Agent::start("web", &["--join", &seed, "--meta", "role=db", "--meta", "zone=a"])
    };
    let first = start_duplicate(&a);
    b.until_states("a:alive b:alive web:alive");
    let second = start_duplicate(&b);
    for agent in [&b, &second] {
        until(&format!("{} at {} warns of both", agent.name, agent.gossip), || {
            let log = agent.process.stderr();
            let mut warnings = log.lines().filter(|line| line.contains(" WARN "));
            warnings.any(|line| {
                [first.gossip, second.gossip].iter().all(|at| line.contains(&at.to_string()))
            })
        });
    }
    assert_eq!(second.states(), "web:alive");
    assert_eq!(a.members()["web"]["address"], first.gossip.to_string());
    let counts = |agent: &&Agent| agent.json(&["info"])["counters"]["conflicts"] != 0;
    let agents = [&a, &b, &first, &second];
    until("an agent counts it", || agents.iter().any(counts));
    for agent in agents.into_iter().filter(counts) {
        let detail = agent.json(&["info", "web"]);
        let conflict =
            detail["history"].as_array().unwrap().iter().find(|it| it["type"] == "conflict");
        let conflict = conflict.unwrap_or_else(|| panic!("no conflict in {detail}"));
        let mut places = [text(&conflict["address"]), text(&conflict["old_address"])];
        let mut expected = [first.gossip.to_string(), second.gossip.to_string()];
        places.sort();
        expected.sort();
        assert_eq!(places, expected);
        let words = agent.ok(&["info", "web"]);
        assert!(
            words.contains("conflict")
                && words.contains(&format!("one at {}", conflict["address"].as_str().unwrap())),
            "{words}"
        );
        let info = agent.json(&["info"]);
        assert!(info["accusations"].as_array().unwrap().iter().any(|it| it["type"] == "conflict"));
    }
}
