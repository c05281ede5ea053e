//! Tests of a data directory that hangs. Opening a named pipe blocks as a lost network disk does.
#![cfg(unix)]

use std::fs;
use std::path::Path;

use rustix::process::Signal;

use crate::common::{Agent, directory, make_pipe, until};
use crate::metrics::get;

/// Checks that an agent reports the hang, and works otherwise.
fn assert_works_during_hang(agent: &Agent, place: &Path) {
    until("the log names it", || agent.process.stderr().contains(&format!("{place:?} hangs")));
    assert!(!get(agent, "/metrics").2.contains("\nswim_data_dir_hang_seconds 0"));
    assert_eq!(get(agent, "/healthz").0, 200);
    Agent::join("b", agent).until_states("a:alive b:alive");
}

#[test]
fn hang_at_the_start_delays_only_the_state() {
    let place = directory("hang-start");
    let args = ["--data-dir", place.to_str().unwrap()];
    Agent::start("a", &args).ok(&["meta", "set", "role=db"]);
    let (file, state) = (place.join("state"), fs::read(place.join("state")).unwrap());
    fs::remove_file(&file).unwrap();
    make_pipe(&file);
    let agent = Agent::start("a", &args);
    assert_works_during_hang(&agent, &place);
    fs::write(&file, state).unwrap();
    until("the metadata is restored", || agent.members()["a"]["metadata"]["role"] == "db");
    agent.ok(&["meta", "set", "stored=yes"]);
}

#[test]
fn agent_stops_during_a_hang() {
    for is_at_start in [true, false] {
        let place = directory("hang-stop");
        let args = ["--data-dir", place.to_str().unwrap()];
        let running = (!is_at_start).then(|| Agent::start("a", &args));
        make_pipe(&place.join("state.new"));
        let mut agent = running.unwrap_or_else(|| Agent::start("a", &args));
        // Without its file, a running agent writes a new one.
        let _ = fs::remove_file(place.join("state"));
        assert!(!agent.run(&["meta", "set", "k=v"]).stderr.is_empty(), "it is not stored");
        assert_works_during_hang(&agent, &place);
        agent.process.signal(Signal::TERM);
        assert!(agent.process.wait().success());
    }
}
