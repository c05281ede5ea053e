//! Tests of the events that wait for a handler: in a burst, at a reload and at a restart.
#![cfg(unix)]

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use crate::common::{
    Agent, assert_fails, directory, file, free_port, handler, handler_table, read, run, shell_in,
    shell_until, until,
};

/// Returns a command that logs its input to `begun`, waits for the file `go`, and logs it to `log`.
fn blocked(log: &str) -> String {
    let wait = shell_until("[ -e go ]");
    format!("job=$(cat); echo \"$job\" >> begun; {wait}; echo \"$job\" >> {log}")
}

fn sorted(path: &Path) -> Vec<usize> {
    let mut jobs = Vec::from_iter(read(path).lines().filter_map(|line| line.parse().ok()));
    jobs.sort_unstable();
    jobs
}

/// Returns false if the agent does not accept the event.
fn send(agent: &Agent, job: usize) -> bool {
    let client = ureq::Agent::config_builder().proxy(None).build().new_agent();
    let request = client.post(format!("http://{}/v1/event", agent.http));
    let body = format!(r#"{{"name": "job", "payload": "{job}"}}"#);
    request.content_type("application/json").send(body).is_ok()
}

fn send_all(agent: &Agent, jobs: std::ops::Range<usize>) {
    jobs.for_each(|job| until("the event is accepted", || send(agent, job)));
}

fn start(place: &Path, command: &str) -> Agent {
    let data = format!("--data-dir={}", place.join("data").display());
    Agent::start("a", &[&data, &handler("user", place, command), "--event-handler-timeout=1h"])
}

/// Stops an agent for whose handler the jobs 0 to 7 run, and 8 to 19 wait. Returns its place.
fn stopped_with_backlog(test: &str) -> PathBuf {
    let place = directory(test);
    let mut agent = start(&place, &blocked("done"));
    send_all(&agent, 0..20);
    until("eight commands run", || sorted(&place.join("begun")).len() == 8);
    agent.process.signal(Signal::TERM);
    agent.until_log("12 events wait for the next start");
    fs::write(place.join("go"), "").unwrap();
    assert!(agent.process.wait().success());
    place
}

#[test]
fn burst_of_small_events_runs_completely() {
    let place = directory("backlog-burst");
    let agent = start(&place, &blocked("done"));
    send_all(&agent, 0..300);
    fs::write(place.join("go"), "").unwrap();
    until("all have run", || sorted(&place.join("done")).into_iter().eq(0..300));
}

#[test]
fn edited_handler_takes_over_the_waiting_events() {
    let place = directory("backlog-reload");
    let write = |log| {
        let command = shell_in(&place, &blocked(log));
        file(
            "backlog.toml",
            &handler_table(&command, "filter = 'user,member-join'\ntimeout = '1h'"),
        )
    };
    let agent = Agent::start("a", &["--config", &write("old")]);
    let _others = ["b", "c"].map(|name| Agent::join(name, &agent));
    agent.until_states("a:alive b:alive c:alive");
    send_all(&agent, 0..12);
    until("eight events and a join run", || read(&place.join("begun")).lines().count() == 9);
    write("new");
    agent.ok(&["reload"]);
    agent.until_log("1 added, 1 removed");
    fs::write(place.join("go"), "").unwrap();
    let count = |log| read(&place.join(log)).lines().count();
    until("each has run once", || (count("old"), count("new")) == (9, 5));
    assert_eq!(sorted(&place.join("new")), [8, 9, 10, 11]);
    assert_eq!(agent.get("/v1/info")["counters"]["handler_events_dropped"], 0);
}

#[test]
fn edited_handler_answers_for_no_other() {
    let place = directory("backlog-answer");
    let table = |command: String, filter: &str| {
        handler_table(&shell_in(&place, &command), &format!("filter = '{filter}'\ntimeout = '1h'"))
    };
    let write = |filter| {
        let naming = table(format!("{}; echo naming", blocked("done")), "query:x");
        let busy = format!("if [ $SWIM_EVENT = user ]; then {}; fi; echo edited", blocked("done"));
        file("backlog-answer.toml", &(naming + &table(busy, filter)))
    };
    let agent = Agent::start("a", &["--config", &write("user,query")]);
    let begun = || read(&place.join("begun")).lines().count();
    send_all(&agent, 0..8);
    until("eight events run", || begun() == 8);
    std::thread::scope(|scope| {
        let query = scope.spawn(|| agent.ok(&["query", "x", "--timeout=10m"]));
        until("the query runs in one handler, and waits for the other", || begun() == 9);
        write("user,query:x");
        agent.ok(&["reload"]);
        agent.until_log("1 added, 1 removed");
        fs::write(place.join("go"), "").unwrap();
        let answer = query.join().unwrap();
        assert!(answer.contains("naming"), "{answer}");
    });
    assert_eq!(agent.get("/v1/info")["counters"]["handler_events_dropped"], 1);
}

#[test]
fn waiting_events_run_once_after_a_restart() {
    let place = stopped_with_backlog("backlog-restart");
    let mut agent = start(&place, &blocked("done"));
    until("the rest has run", || sorted(&place.join("done")).ends_with(&Vec::from_iter(8..20)));
    // A kill leaves the file as the start has left it.
    agent.process.kill();
    let agent = start(&place, &blocked("done"));
    send_all(&agent, 20..21);
    until("a new event has run", || sorted(&place.join("done")).contains(&20));
    assert_eq!(sorted(&place.join("begun")), Vec::from_iter(0..21));
}

#[test]
#[cfg(target_os = "linux")]
fn kill_keeps_waiting_events_and_names_others() {
    let place = directory("backlog-kill");
    let mut agent = start(&place, &blocked("done"));
    send_all(&agent, 0..20);
    let journal = || read(&place.join("data/handlers.journal.jsonl"));
    until("eight commands run", || sorted(&place.join("begun")).len() == 8);
    until("the last one is stored", || journal().contains(r#""payload_base64":"MTk=""#));
    agent.process.kill();
    fs::write(place.join("go"), "").unwrap();
    let agent = start(&place, &blocked("done"));
    until("all have begun", || sorted(&place.join("begun")).len() >= 20);
    assert_eq!(sorted(&place.join("begun")), Vec::from_iter(0..20));
    until("the log names eight", || agent.process.stderr().matches("not repeated").count() == 8);
    until("the journal is empty", || journal().is_empty());
}

/// Starts `b` with a handler that takes longer for lower jobs, and logs each at its end.
fn receiver(place: &Path, seed: &Agent) -> Agent {
    let data = format!("--data-dir={}", place.join("data").display());
    let slow = handler("user", place, "job=$(cat); sleep 0.$((9 - job)); echo $job >> done");
    let agent = Agent::start("b", &[&data, &slow, &format!("--join={}", seed.gossip)]);
    agent.until_states("a:alive b:alive");
    agent
}

fn stop(mut agent: Agent) {
    agent.process.signal(Signal::TERM);
    assert!(agent.process.wait().success());
}

#[test]
fn missed_events_run_in_their_order() {
    let (place, seed) = (directory("backlog-missed"), Agent::start("a", &[]));
    stop(receiver(&place, &seed));
    send_all(&seed, 5..9);
    let _agent = receiver(&place, &seed);
    send_all(&seed, 9..10);
    until("all have run", || sorted(&place.join("done")).len() == 5);
    assert_eq!(read(&place.join("done")), "5\n6\n7\n8\n9\n");
}

#[test]
fn restored_backup_repeats_no_event() {
    let (place, seed) = (directory("backlog-backup"), Agent::start("a", &[]));
    let mut agent = receiver(&place, &seed);
    let (data, backup) = (place.join("data"), place.join("backup"));
    send_all(&seed, 7..8);
    until("the first has run", || read(&place.join("done")) == "7\n");
    fs::create_dir(&backup).unwrap();
    for name in ["state", "events.state"] {
        fs::copy(data.join(name), backup.join(name)).unwrap();
    }
    send_all(&seed, 8..9);
    until("the second has run", || read(&place.join("done")) == "7\n8\n");
    agent.process.kill();
    fs::remove_dir_all(&data).unwrap();
    fs::rename(backup, data).unwrap();
    let agent = receiver(&place, &seed);
    agent.until_log("its data directory is a copy");
    send_all(&seed, 9..10);
    until("a new one has run", || sorted(&place.join("done")).contains(&9));
    assert_eq!(read(&place.join("done")), "7\n8\n9\n");
}

#[test]
fn failed_start_keeps_the_waiting_events() {
    let place = stopped_with_backlog("backlog-failed-start");
    let taken = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let data = format!("--data-dir={}", place.join("data").display());
    let bind = format!("--bind={}", taken.local_addr().unwrap());
    assert_fails(&run(&["agent", "--name=a", "--http-addr=none", &data, &bind]), 1, "--bind");
    let _agent = start(&place, &blocked("done"));
    until("each has run once", || sorted(&place.join("done")).into_iter().eq(0..20));
}

#[test]
fn stops_during_events_lose_and_repeat_nothing() {
    let place = stopped_with_backlog("backlog-stops");
    let (command, mut accepted) = (blocked("done"), Vec::from_iter(0..20));
    for round in 1..=4 {
        let mut agent = start(&place, &command);
        // The first stop comes while the stored events are read, and each one among new events.
        for job in 0..20 * round {
            if job == 20 * (round - 1) {
                agent.process.signal(Signal::TERM);
            }
            let job = 100 * round + job;
            if send(&agent, job) {
                accepted.push(job);
            }
        }
        assert!(agent.process.wait().success());
    }
    let _agent = start(&place, &command);
    let begun = || sorted(&place.join("begun"));
    until("all have begun", || {
        let begun = begun();
        accepted.iter().all(|job| begun.contains(job))
    });
    assert!(begun().is_sorted_by(|one, next| one < next), "{:?}", begun());
}

#[test]
fn event_waits_for_the_join_or_fails() {
    let place = directory("backlog-join");
    let seed = format!("127.0.0.1:{}", free_port());
    let agent = Agent::start("b", &["--join", &seed]);
    assert_fails(&agent.run(&["event", "job", "1"]), 1, "has not joined its cluster");
    std::thread::scope(|scope| {
        scope.spawn(|| until("the event is accepted", || send(&agent, 2)));
        let seed = Agent::start("a", &[&handler("user", &place, "cat >> done")]);
        agent.ok(&["join", &seed.gossip.to_string()]);
        until("only the accepted event arrives", || read(&place.join("done")) == "2");
    });
}
