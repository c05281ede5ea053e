//! Tests of a data directory that hangs or fails. Opening a named pipe blocks as a lost network disk
//! does.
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

#[cfg(feature = "catalog")]
#[test]
fn each_file_reports_its_trouble_and_delays_no_other() {
    let place = directory("hang-files");
    let args =
        ["--data-dir", place.to_str().unwrap(), "--event-handler", "member-join,service=true"];
    let agent = Agent::start("a", &args);
    make_pipe(&place.join("handlers.json.new"));
    // A directory in place of the new file stops even root.
    let obstacles = ["handlers.items.jsonl", "dead-instances.jsonl", "reports.jsonl"];
    let new_file = |file| place.join(format!(".{file}.new"));
    obstacles.into_iter().for_each(|file| fs::create_dir(new_file(file)).unwrap());
    let mut other = Agent::join("b", &agent);
    other.ok(&["service", "add", "db", "--port", "5432"]);
    agent.ok(&["service", "add", "web", "--port", "80", "--check-ttl", "1h"]);
    agent.ok(&["service", "pass", "web"]);
    until("it has both services", || agent.json(&["info"])["services"]["services"] == 2);
    other.process.kill();

    let problems = || agent.json(&["info"])["data_dir_problems"].as_array().unwrap().len();
    until("all four are problems", || problems() == 4);
    let info = agent.ok(&["info"]);
    assert!(
        info.contains("the data directory needs attention")
            && info.contains("handlers.json has hung")
    );
    assert!(agent.json(&["info"])["counters"]["state_errors"].as_u64().unwrap() >= 3);
    let is_logged = |text: &str| agent.process.stderr().contains(text);
    until("the hang is logged", || is_logged("changes are not stored in handlers.json"));
    for file in obstacles {
        until("the failure is logged", || is_logged(&format!("{file} cannot be written")));
        fs::remove_dir(new_file(file)).unwrap();
    }
    until("the others are written", || problems() == 1);
    assert!(obstacles.iter().all(|file| place.join(file).exists()));
}
