//! Tests of `member-reap`, which handlers get later than the protocol reaps a member.
#![cfg(unix)]

use std::path::Path;
use std::time::{Duration, Instant};

use crate::common::{Agent, directory, file, handler, read, until};

/// Starts an agent whose tombstones last a second, and which logs to the file `name`.
fn watcher(name: &str, place: &Path, retention: &str, args: &[&str]) -> Agent {
    let text = format!("failed_retention = '{retention}'\n[protocol]\ntombstone_retention = '1s'");
    let config = file(&format!("reaps-{name}-{retention}.toml"), &text);
    let command = format!("grep ^web | cut -f4 | sed \"s/^/$SWIM_EVENT /\" >> {name}");
    let logger = handler("member-leave,member-failed,member-reap", place, &command);
    Agent::start(name, &[&["--config", &config, &logger], args].concat())
}

#[test]
fn reap_follows_a_leave_after_failed_retention() {
    let place = directory("handler-reap");
    let agent = watcher("a", &place, "4s", &[]);
    let web = Agent::start("web", &[&format!("--join={}", agent.gossip), "--meta=role=web"]);
    agent.until_states("a:alive web:alive");
    let before_leave = Instant::now();
    web.ok(&["leave"]);
    until("it is reaped", || read(&place.join("a")).contains("member-reap"));
    assert!(before_leave.elapsed() >= Duration::from_secs(4));
    assert!(read(&place.join("a")).ends_with("member-leave role=web\nmember-reap role=web\n"));
}

#[test]
fn restart_keeps_the_reaps_of_absent_members() {
    let place = directory("handler-reap-restart");
    let seed = Agent::start("seed", &[]);
    let join = format!("--join={}", seed.gossip);
    let data = format!("--data-dir={}", place.join("data").display());
    let web = |name| Agent::start(name, &[&join, &format!("--meta=is={name}")]);
    let mut agent = watcher("a", &place, "24h", &[&join, &data]);
    let leavers = ["web1", "web2"].map(web);
    agent.until_states("a:alive seed:alive web1:alive web2:alive");
    for mut leaver in leavers {
        leaver.ok(&["leave"]);
        leaver.process.wait();
    }
    let stored = || read(&place.join("data/handlers.reaps.jsonl"));
    until("both are stored", || stored().lines().count() == 2);
    agent.process.kill();

    let _returned = web("web2");
    until("it is back", || seed.members()["web2"]["state"] == "alive");
    let _agent = watcher("a", &place, "1s", &[&join, &data]);
    until("no reap waits", || stored().is_empty());
    let log = read(&place.join("a"));
    assert!(log.contains("member-reap is=web1") && !log.contains("member-reap is=web2"), "{log}");
}

#[test]
fn prune_reaps_a_member_without_a_tombstone() {
    let place = directory("handler-late-prune");
    let a = watcher("a", &place, "24h", &[]);
    let join = format!("--join={}", a.gossip);
    let b = watcher("b", &place, "24h", &[&join]);
    let [mut pruned, mut removed] =
        ["web1", "web2"].map(|name| Agent::start(name, &[&join, &format!("--meta=is={name}")]));
    for agent in [&a, &b] {
        agent.until_states("a:alive b:alive web1:alive web2:alive");
    }
    pruned.process.kill();
    removed.process.kill();
    for agent in [&a, &b] {
        until("the tombstones have ended", || agent.get("/v1/info")["members_held"] == 2);
        agent.until_states("a:alive b:alive web1:dead web2:dead");
    }
    a.ok(&["force-leave", "web2"]);
    a.ok(&["force-leave", "--prune", "web1"]);
    for (name, mut agent) in [("a", a), ("b", b)] {
        until("it is reaped", || read(&place.join(name)).contains("member-reap is=web1"));
        agent.ok(&["leave"]);
        agent.process.wait();
        let log = read(&place.join(name));
        assert_eq!(log.matches("member-reap").count(), 1, "{log}");
    }
}
