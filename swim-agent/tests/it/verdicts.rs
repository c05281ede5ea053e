//! Tests of `tolerate_pause` and `crash_evidence` with real processes.
#![cfg(unix)]

use rustix::process::Signal;

use crate::common::{Agent, assert_fails, run, until};

/// Returns a cluster of two agents with these flags.
fn pair(flags: &[&str]) -> [Agent; 2] {
    let a = Agent::start("a", flags);
    let b = Agent::start("b", &[flags, &["--join", &a.gossip.to_string()]].concat());
    a.until_states("a:alive b:alive");
    [a, b]
}

#[test]
fn info_shows_the_tolerated_pause() {
    let cases: [(&[&str], u64); 3] =
        [(&[], 2_500), (&["--tolerate-pause", "1m"], 60_000), (&["--tolerate-pause", "0"], 0)];
    for (flags, expected) in cases {
        assert_eq!(Agent::start("a", flags).json(&["info"])["tolerate_pause_ms"], expected);
    }
    assert_fails(&run(&["agent", "--tolerate-pause", "25h"]), 2, "--tolerate-pause");
}

#[test]
fn crash_is_reported_long_before_the_pause_ends() {
    let [a, mut b] = pair(&["--tolerate-pause", "1h"]);
    // The idle connection is opened within the first period.
    let round_trips = || a.json(&["info"])["counters"]["round_trips"].as_u64().unwrap();
    until("b has answered four probes", || round_trips() >= 4);
    b.process.signal(Signal::STOP);
    a.until_states("a:alive b:suspect");
    b.process.kill();
    a.until_states("a:alive b:dead");
    assert!(a.ok(&["info", "b"]).contains("its process has ended"));
    until("the log has the cause", || a.process.stderr().contains("crashed"));
}

#[test]
fn crash_without_evidence_is_silence() {
    let [a, mut b] = pair(&["--crash-evidence", "false", "--tolerate-pause", "1s"]);
    b.process.kill();
    a.until_states("a:alive b:dead");
    assert!(a.ok(&["info", "b"]).contains("it went silent"));
}

#[test]
fn stop_without_a_leave_is_silence() {
    let [a, b] = pair(&["--leave-on-stop", "false", "--tolerate-pause", "2s"]);
    until("b is watched", || b.json(&["info"])["watch"]["watched"] == true);
    b.process.signal(Signal::TERM);
    a.until_states("a:alive b:dead");
    assert!(a.ok(&["info", "b"]).contains("it went silent"));
}

#[test]
fn command_leaves_whatever_a_signal_does() {
    let [a, b] = pair(&["--leave-on-stop", "false"]);
    b.ok(&["leave"]);
    a.until_states("a:alive b:left");
}

#[test]
fn one_setting_pauses_at_sigint_and_leaves_at_sigterm() {
    for (signal, states) in [(Signal::INT, "a:alive b:suspect"), (Signal::TERM, "a:alive b:left")] {
        let [a, mut b] = pair(&["--leave-on-interrupt", "false", "--tolerate-pause", "1h"]);
        b.process.signal(signal);
        assert!(b.process.wait().success());
        a.until_states(states);
    }
}
