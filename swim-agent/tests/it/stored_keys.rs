//! Tests of the keys in the data directory. Dropping an agent kills it.
#![cfg(unix)]

use std::path::Path;
use std::process::Output;
use std::{fs, thread};

use crate::bad_files::on_tiny_disk;
use crate::common::{
    Agent, Process, assert_fails, directory, make_pipe, run, stderr, stdout, text, until,
};

fn start(place: &Path, args: &[&str]) -> Agent {
    Agent::start("a", &[&["--data-dir", place.to_str().unwrap()], args].concat())
}

/// Returns the keys of `a` as `KEY=VALUE`, without those of swim.
fn keys(agent: &Agent) -> Vec<String> {
    let list = agent.get("/v1/kv?member=a&reserved=false");
    let entries = list["entries"].as_array().unwrap().iter();
    entries.map(|it| format!("{}={}", text(&it["key"]), text(&it["value"]))).collect()
}

#[test]
fn confirmed_writes_survive_a_kill() {
    let place = directory("stored-kill");
    let agent = start(&place, &[]);
    for key in ["changed", "ephemeral", "removed"] {
        agent.ok(&["kv", "set", key, "old"]);
    }
    agent.ok(&["kv", "set", "changed", "new"]);
    agent.ok(&["kv", "rm", "removed"]);
    for key in ["ephemeral", "never", "stored"] {
        agent.ok(&["kv", "set", key, "new", "--ephemeral"]);
    }
    // The node has this value already, but the disk does not.
    agent.ok(&["kv", "set", "stored", "new"]);
    assert_eq!(keys(&agent), ["changed=new", "ephemeral=new", "never=new", "stored=new"]);
    drop(agent);

    let seed = Agent::start("b", &[]);
    let agent = start(&place, &["--join", &seed.gossip.to_string()]);
    assert_eq!(keys(&agent), ["changed=new", "stored=new"]);
    until("the seed has them", || keys(&seed) == keys(&agent));
    assert_eq!(seed.get("/v1/kv")["entries"][0]["version"], 1, "no version lacks them");
}

#[test]
fn concurrent_writes_leave_what_the_agent_showed() {
    let place = directory("stored-concurrent");
    let agent = start(&place, &["--kv-member-limit=4KiB"]);
    let large = "v".repeat(1_000);
    let is_confirmed = |client: usize| {
        agent.ok(&["kv", "set", "shared", &client.to_string()]);
        agent.run(&["kv", "set", &client.to_string(), &large]).status.success()
    };
    let confirmed = thread::scope(|scope| {
        let clients = Vec::from_iter((0..12).map(|it| scope.spawn(move || is_confirmed(it))));
        clients.into_iter().filter_map(|it| it.join().unwrap().then_some(())).count()
    });
    let shown = keys(&agent);
    assert_eq!((confirmed, shown.len()), (4, 5));
    drop(agent);
    assert_eq!(keys(&start(&place, &[])), shown);
}

/// Starts an agent on a small disk, and then runs a script.
fn run_on_tiny_disk(test: &str, script: &str) -> Option<Output> {
    let prelude = r#"start() {
            "$SWIM" agent --name a --bind 127.0.0.1:0 --http-addr 127.0.0.1:0 --log-level off \
                --data-dir "$D/data" > "$D.out" & P=$!
            I=0; until grep -qx up "$D.out" || [ $I = 600 ]; do sleep 0.1; I=$((I + 1)); done
            export SWIM_HTTP_ADDR=$(sed -n 's/^http: //p' "$D.out"); rm "$D.out"
        }
        kv() { "$SWIM" kv "$@" > /dev/null; echo "code $?"; }
        list() { "$SWIM" kv list | awk 'NR > 1 { printf "%s ", $2 }'; echo; }
        start 2> /dev/null"#;
    on_tiny_disk(&directory(test), &format!("{prelude}\n{script}"))
}

#[test]
fn full_disk_refuses_only_what_needs_it() {
    let script = r#"kv set before 1
        head -c 65536 /dev/zero > "$D/fill" 2> /dev/null
        head -c 9000 /dev/zero | kv set refused -
        kv set ephemeral 1 --ephemeral; list
        rm "$D/fill"; kv set after 1
        { kill -KILL $P; wait $P; start; } 2> /dev/null; list; kill -KILL $P"#;
    let Some(output) = run_on_tiny_disk("stored-full", script) else { return };
    let (said, errors) = (stdout(&output), stderr(&output));
    let expected = "code 0\ncode 1\ncode 0\nbefore ephemeral \ncode 0\nafter before \n";
    assert_eq!(said, expected, "{errors}");
    assert!(errors.contains("nothing has changed: No space left"), "{errors}");
}

#[test]
fn restart_on_a_read_only_disk_keeps_keys() {
    let script = r#"kv set before 1
        { kill -KILL $P; wait $P; } 2> /dev/null
        mount -o remount,bind,ro "$D"; start 2> /dev/null
        kv set refused 1; list; kill -KILL $P"#;
    let Some(output) = run_on_tiny_disk("stored-read-only", script) else { return };
    assert_eq!(stdout(&output), "code 0\ncode 1\nbefore \n", "{}", stderr(&output));
}

#[cfg(feature = "catalog")]
#[test]
fn read_only_disk_revives_no_failed_service() {
    let script = r#"service() { "$SWIM" service "$@" > /dev/null; }
        status() { "$SWIM" services | awk 'NR > 1 { print $5 }'; }
        restart() { kill -TERM $P; wait $P; mount -o remount,bind,$1 "$D"; start 2> /dev/null; }
        service add web --port 1 --check-ttl 1h; service pass web
        restart rw; status
        restart ro; service fail web; status
        restart ro; status; kill -KILL $P"#;
    let Some(output) = run_on_tiny_disk("stored-revoked", script) else { return };
    assert_eq!(stdout(&output), "passing\ncritical\nstarting\n", "{}", stderr(&output));
}

#[test]
fn hanging_file_delays_only_stored_writes() {
    let place = directory("stored-hang");
    let agent = start(&place, &[]);
    make_pipe(&place.join("kv.state.new"));
    let mut stored = Process::start(agent.command(&["kv", "set", "stored", "1"]));
    agent.until_log("changes are not stored in kv.state");
    agent.ok(&["kv", "set", "ephemeral", "1", "--ephemeral"]);
    agent.store_metadata(&["role=db"]);
    assert!(!stored.wait().success() && stored.stderr().contains("the outcome is open"));
    assert_eq!(keys(&agent), ["ephemeral=1"]);
}

#[test]
fn keys_arrive_late_if_the_start_hangs() {
    for name in ["state", "kv.state"] {
        let place = directory("stored-late");
        start(&place, &[]).ok(&["kv", "set", "early", "1"]);
        let (file, bytes) = (place.join(name), fs::read(place.join(name)).unwrap());
        fs::remove_file(&file).unwrap();
        make_pipe(&file);
        let agent = start(&place, &[]);
        assert_eq!(keys(&agent), [""; 0]);
        fs::write(&file, bytes).unwrap();
        until("the key is restored", || keys(&agent) == ["early=1"]);
        agent.ok(&["kv", "set", "late", "2"]);
        drop(agent);
        assert_eq!(keys(&start(&place, &[])), ["early=1", "late=2"]);
    }
}

#[cfg(feature = "catalog")]
#[test]
fn late_keys_may_use_the_whole_limit() {
    let place = directory("stored-late-limit");
    start(&place, &[]).ok(&["kv", "set", "large", &"v".repeat(15_000)]);
    let (file, bytes) = (place.join("kv.state"), fs::read(place.join("kv.state")).unwrap());
    fs::remove_file(&file).unwrap();
    make_pipe(&file);
    let agent = start(&place, &["--kv-member-limit=16KiB", "--kv-total-limit=16KiB"]);
    agent.ok(&["service", "add", "web", "--port", "1"]);
    fs::write(&file, bytes).unwrap();
    until("the key is restored", || agent.get("/v1/kv")["total"] == 2);
}

#[test]
fn lower_limit_stops_the_start_and_loses_nothing() {
    let place = directory("stored-limit");
    start(&place, &[]).ok(&["kv", "set", "large", &"v".repeat(2_040)]);
    let refused = |more: &[&str]| {
        let args = ["agent", "--log-level=off", "--data-dir", place.to_str().unwrap()];
        let ports = ["--bind=127.0.0.1:0", "--http-addr=none"];
        assert_fails(&run(&[&args[..], &ports, more].concat()), 2, "raise kv_member_limit");
    };
    refused(&["--kv-member-limit=1KiB"]);
    if cfg!(feature = "catalog") {
        let config = crate::common::file("stored-limit.toml", "[[services]]\nname = \"web\"\n");
        refused(&["--kv-member-limit=2KiB", "--config", &config]);
    }
    assert_eq!(keys(&start(&place, &[])).len(), 1);
}

#[cfg(feature = "catalog")]
#[test]
fn keys_of_the_catalog_are_not_stored() {
    let place = directory("stored-catalog");
    let config = crate::common::file("stored-catalog.toml", "[[services]]\nname = \"web\"\n");
    let agent = start(&place, &["--config", &config]);
    agent.ok(&["kv", "set", "own", "1"]);
    assert_eq!(agent.get("/v1/kv")["total"], 2);
    drop(agent);
    assert_eq!(start(&place, &[]).get("/v1/kv")["total"], 1);
}
