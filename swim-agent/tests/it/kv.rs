//! Tests of `swim kv`, and of handlers for keys.
#![cfg(unix)]

use std::fs;

use serde_json::json;

use crate::common::{
    Agent, Process, assert_fails, directory, free_port, handler_table, quoted, stderr, stdout,
    until,
};

#[test]
fn values_arrive_unchanged_at_other_agents() {
    let [a, b] = Agent::group(["a", "b"], &[]);
    let (path, bytes) = (directory("kv-value").join("value"), b"\xff\0\x1b[2J\n".repeat(9_000));
    fs::write(&path, &bytes).unwrap();
    a.ok(&["kv", "set", "../bin ary?", "--file", path.to_str().unwrap()]);
    let mut from_input = a.command(&["kv", "set", "input", "-"]);
    assert!(from_input.stdin(fs::File::open(&path).unwrap()).output().unwrap().status.success());
    a.ok(&["kv", "set", "text/1", "one\x1b[2J"]);
    until("b has all", || b.get("/v1/kv")["total"] == 3);
    for key in ["../bin ary?", "input"] {
        assert!(b.run(&["kv", "get", "a", key]).stdout == bytes, "{key}");
    }
    let listed = b.ok(&["kv", "list", "--member", "a", "--prefix", "text/"]);
    assert!(listed.lines().count() == 2 && !listed.contains('\x1b'), "{listed}");
    let entry = json!({"member": "a", "key": "text/1", "version": 3, "value": "one\x1b[2J"});
    assert_eq!(b.json(&["kv", "list", "--prefix", "t"])["entries"], json!([entry]));
    assert_fails(&b.run(&["kv", "get", "a", "text/"]), 1, "\"a\" has no key \"text/\"");
    let of_unknown_member = || b.run(&["kv", "get", "x", "text/1"]);
    until("b knows its whole cluster", || !stderr(&of_unknown_member()).contains("not fetched"));
    assert_fails(&of_unknown_member(), 1, "no member is named \"x\"");
}

#[test]
fn watch_and_handlers_get_sets_and_removals() {
    let log = directory("kv-handler").join("log");
    let command =
        format!("echo $SWIM_KV_ACTION $SWIM_KV_MEMBER $SWIM_KV_KEY $(cat) >> {}", quoted(&log));
    let for_all =
        format!("--event-handler=[ $SWIM_EVENT != kv ] || echo unasked >> {}", quoted(&log));
    let a = Agent::start("a", &[&format!("--event-handler=kv:shard/={command}"), &for_all]);
    let b = Agent::join("b", &a);
    b.ok(&["kv", "set", "load", "1"]);
    b.ok(&["kv", "set", "shard/1", "ready"]);
    let watch = Process::start(a.command(&["kv", "watch", "--member=b", "--prefix=shard/"]));
    let read = || fs::read_to_string(&log).unwrap_or_default();
    until("both have the key", || read() == "set b shard/1 ready\n" && !watch.stdout().is_empty());
    b.ok(&["kv", "rm", "shard/1", "load"]);
    until("the handler has run", || read() == "set b shard/1 ready\nremove b shard/1\n");
    until("it is printed", || {
        watch.stdout() == "set      b  shard/1  ready\nremoved  b  shard/1\n"
    });
}

#[test]
fn limits_of_keys_are_named() {
    let agent = Agent::start("a", &["--kv-member-limit=1KiB"]);
    assert_fails(&agent.run(&["kv", "set", &"k".repeat(256), ""]), 2, "1 to 255");
    assert_fails(&agent.run(&["kv", "set", "k", "--file=/dev/zero"]), 2, "limit of 65536");
    assert_fails(&agent.run(&["kv", "set", "k", &"v".repeat(1_024)]), 1, "--kv-member-limit");
    assert_fails(&crate::common::run(&["agent", "--kv-member-limit=4MiB"]), 2, "at most 3MiB");
}

#[test]
fn handler_added_by_a_reload_gets_the_keys_that_exist() {
    let folder = directory("kv-reload");
    let (config, log) = (folder.join("swim.toml"), folder.join("log"));
    let table = |name| {
        let command = format!("echo {name} $SWIM_KV_KEY >> {}", quoted(&log));
        handler_table(&command, "filter = 'kv'")
    };
    fs::write(&config, table("first")).unwrap();
    let agent = Agent::start("a", &["--config", config.to_str().unwrap()]);
    agent.ok(&["kv", "set", "k", "v"]);
    let read = || fs::read_to_string(&log).unwrap_or_default();
    until("the first has run", || read() == "first k\n");
    fs::write(&config, table("first") + &table("second")).unwrap();
    agent.process.signal(rustix::process::Signal::HUP);
    until("only the second has run", || read() == "first k\nsecond k\n");
}

#[test]
fn unjoined_agent_denies_no_key_or_service() {
    let seed_address = format!("127.0.0.1:{}", free_port());
    let agent = Agent::start("new", &["--join", &seed_address]);
    assert_eq!(agent.get("/v1/kv?member=new")["total"], 0);
    agent.ok(&["kv", "set", "own", "1"]);
    assert_eq!(agent.ok(&["kv", "get", "new", "own"]), "1");
    for args in [&["kv", "list"][..], &["kv", "list", "--member=seed"], &["services", "db"]] {
        assert_fails(&agent.run(args), 1, "its cluster");
    }
    agent.ok(&["services", "list"]);

    let seed = Agent::start("seed", &["--bind", &seed_address]);
    seed.ok(&["kv", "set", "shard", "7"]);
    until("it has the key", || stdout(&agent.run(&["kv", "list"])).contains("shard"));
    assert!(agent.get("/v1/kv")["stale"].is_null());
}

#[test]
fn list_of_keys_has_the_mark_of_its_agent() {
    let [a, b, c] = Agent::group(["a", "b", "c"], &[]);
    a.until_synced();
    drop((b, c));
    until("the list is marked", || a.get("/v1/kv")["stale"] == true);
    assert!(stderr(&a.run(&["kv", "list"])).contains("may reach only a part of its cluster"));
    assert!(a.get("/v1/kv?member=a")["stale"].is_null());
}
