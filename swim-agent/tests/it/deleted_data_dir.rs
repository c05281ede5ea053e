//! Tests of a data directory that is deleted, emptied, replaced or taken while its agent runs.
#![cfg(unix)]

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use rustix::process::{Signal, WaitOptions, waitpid};

use crate::common::{Agent, assert_fails, directory, run, until};
use crate::services::statuses;

/// Each file, with a part of its contents.
const FILES: [(&str, &str); 11] = [
    ("lock", ""),
    ("state", "primary"),
    ("metadata.state", "primary"),
    ("kv.state", "shard/7"),
    ("keyring", ":"),
    ("services.json", "worker"),
    ("services.extended.json", "new disk"),
    ("reports.jsonl", "passing"),
    ("dead-instances.jsonl", "cache"),
    ("handlers.json", "\"a\""),
    ("handlers.items.jsonl", "worker"),
];

fn start(data: &Path) -> Agent {
    let data = data.to_str().unwrap();
    let keyring = format!("--keyring-file={data}/keyring");
    Agent::start("a", &["--data-dir", data, &keyring, "--event-handler=member-join,service=true"])
}

/// Starts an agent that has all files. Its directory is behind a link, as under systemd.
fn filled(test: &str) -> (Agent, PathBuf) {
    let place = directory(&format!("deleted-{test}"));
    let (data, link) = (place.join("data"), place.join("link"));
    fs::create_dir(&data).unwrap();
    fs::set_permissions(&data, fs::Permissions::from_mode(0o710)).unwrap();
    symlink(&data, &link).unwrap();
    let keyring = format!("{}/keyring", data.display());
    assert!(run(&["keygen", "--out", &keyring]).status.success());
    let agent = start(&link);
    agent.ok(&["meta", "set", "role=primary"]);
    agent.ok(&["kv", "set", "shard/7", "ready"]);
    agent.ok(&["service", "add", "worker", "--port=1", "--check-ttl=1h"]);
    agent.ok(&["service", "pass", "worker"]);
    agent.ok(&["service", "add", "db", "--port=2"]);
    agent.ok(&["service", "maintenance", "db", "on", "--reason=new disk"]);
    let other =
        Agent::start("b", &["--keyring-file", &keyring, "--join", &agent.gossip.to_string()]);
    other.ok(&["service", "add", "cache", "--port=3"]);
    until("it has all services", || agent.get("/v1/info")["services"]["services"] == 3);
    drop(other);
    until_stored(&data);
    (agent, data)
}

fn has(data: &Path, file: &str, text: &str) -> bool {
    fs::read(data.join(file)).is_ok_and(|it| String::from_utf8_lossy(&it).contains(text))
}

fn until_stored(data: &Path) {
    for (file, text) in FILES {
        until(&format!("{file} is stored"), || has(data, file, text));
    }
}

/// Keeps the agent from restoring its files in the middle of `change`.
fn while_paused<R>(agent: &Agent, change: impl FnOnce() -> R) -> R {
    agent.process.signal(Signal::STOP);
    waitpid(Some(agent.process.pid()), WaitOptions::UNTRACED).unwrap();
    let result = change();
    agent.process.signal(Signal::CONT);
    result
}

fn problems(agent: &Agent) -> String {
    agent.get("/v1/info")["data_dir_problems"].to_string()
}

fn assert_restart_finds_all(data: &Path) {
    let agent = start(data);
    assert_eq!(agent.members()["a"]["metadata"]["role"], "primary");
    for status in ["db maintenance", "worker passing"] {
        until(status, || statuses(&agent).iter().any(|it| it == status));
    }
}

#[test]
fn all_files_come_back_without_a_command() {
    let (agent, data) = filled("all");
    let key = fs::read_to_string(data.join("keyring")).unwrap();
    let delete = || fs::remove_dir_all(&data).unwrap();
    let remove = |(file, _): &(&str, &str)| fs::remove_file(data.join(file)).unwrap();
    let empty = || FILES.iter().for_each(remove);
    let keep_state = || FILES[2..].iter().for_each(remove);
    let replace = || {
        empty();
        for (file, _) in FILES.into_iter().filter(|(file, _)| *file != "keyring") {
            fs::write(data.join(file), "").unwrap();
        }
    };
    for change in [&delete as &dyn Fn(), &empty, &keep_state, &replace] {
        while_paused(&agent, change);
        until_stored(&data);
    }
    let mode = |file| fs::metadata(data.join(file)).unwrap().permissions().mode() & 0o777;
    assert_eq!([".", "keyring", "services.json"].map(mode), [0o710, 0o600, 0o600]);
    assert!(has(&data, "keyring", &key));
    let flag = format!("--data-dir={}", data.display());
    let second =
        run(&["agent", "--bind=127.0.0.1:0", "--http-addr=none", "--log-level=off", &flag]);
    assert_fails(&second, 1, "another agent is running on it");
    until("no problem is left", || {
        for (file, _) in FILES {
            let _ = fs::remove_file(data.join(format!("{file}.replaced")));
        }
        problems(&agent) == "[]"
    });
    drop(agent);
    assert_restart_finds_all(&data);
}

#[test]
fn each_replaced_file_comes_back() {
    let (mut agent, data) = filled("replaced");
    let overwrite = |file| {
        let length = fs::metadata(data.join(file)).unwrap().len();
        fs::write(data.join(file), " ".repeat(length as usize)).unwrap();
    };
    for (file, _) in FILES.into_iter().filter(|(file, _)| !["lock", "keyring"].contains(file)) {
        while_paused(&agent, || overwrite(file));
        until_stored(&data);
    }
    while_paused(&agent, || ["state", "services.json"].map(overwrite));
    agent.process.signal(Signal::TERM);
    assert!(agent.process.wait().success());
    assert_restart_finds_all(&data);
}

#[test]
fn backup_over_a_running_agent_is_kept() {
    let (data, backup) = (directory("replaced-data"), directory("replaced-backup"));
    let start = || Agent::start("a", &["--data-dir", data.to_str().unwrap()]);
    let files = ["kv.state", "services.json"];
    let kept = |file: &str| data.join(format!("{file}.replaced"));
    let agent = start();
    agent.ok(&["kv", "set", "shard/7", "ready"]);
    agent.ok(&["service", "add", "worker", "--port=1"]);
    for file in files {
        fs::copy(data.join(file), backup.join(file)).unwrap();
    }
    agent.ok(&["kv", "rm", "shard/7"]);
    agent.ok(&["service", "rm", "worker"]);
    for file in files {
        fs::rename(backup.join(file), data.join(file)).unwrap();
    }
    // A kept file stays at its path too, until the agent has written its own.
    let is_rewritten = |file: &&str| {
        let (backup, own) = (fs::read(kept(file)), fs::read(data.join(file)));
        backup.is_ok_and(|backup| own.is_ok_and(|own| own != backup))
    };
    until("both are kept", || files.iter().all(is_rewritten));
    drop(agent);

    let agent = start();
    let advice = "kv.state.replaced, services.json.replaced: delete them, or stop the agent";
    until("a restart keeps the advice", || problems(&agent).contains(advice));
    assert!(agent.ok(&["info"]).contains("services.json.replaced") && statuses(&agent).is_empty());
    drop(agent);
    for file in files {
        fs::rename(kept(file), data.join(file)).unwrap();
    }
    let agent = start();
    until("the service is back", || statuses(&agent) == ["worker passing"]);
    assert_eq!(agent.ok(&["kv", "get", "a", "shard/7"]).trim(), "ready");
    assert_eq!(problems(&agent), "[]");
}

#[test]
fn change_or_stop_restores_the_directory_at_once() {
    let (mut agent, data) = filled("at-once");
    while_paused(&agent, || fs::remove_dir_all(&data).unwrap());
    agent.ok(&["service", "add", "web", "--port=4"]);
    until_stored(&data);
    while_paused(&agent, || fs::remove_dir_all(&data).unwrap());
    agent.process.signal(Signal::TERM);
    assert!(agent.process.wait().success());
    assert!(FILES.iter().all(|(file, _)| data.join(file).exists()));
    assert_restart_finds_all(&data);
}

#[test]
fn other_users_can_open_no_file() {
    let (agent, data) = filled("modes");
    let modes = || FILES.map(|(file, _)| mode(&data.join(file)));
    assert_eq!(modes(), [0o600; FILES.len()]);
    drop(agent);
    // As after a backup that has not kept the modes.
    for file in ["lock", "state", "handlers.json"] {
        fs::set_permissions(data.join(file), fs::Permissions::from_mode(0o644)).unwrap();
    }
    let _agent = start(&data);
    until("all are private again", || modes() == [0o600; FILES.len()]);
    assert_eq!(mode(&data), 0o710, "the user has chosen this");

    let _other = Agent::start("b", &["--data-dir", data.join("new/b").to_str().unwrap()]);
    assert_eq!(["new", "new/b"].map(|it| mode(&data.join(it))), [0o700; 2]);
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[test]
fn files_of_a_second_agent_stay_untouched() {
    let data = directory("deleted-taken");
    let args = ["--data-dir", data.to_str().unwrap()];
    let mut first = Agent::start("a", &args);
    first.ok(&["service", "add", "worker", "--port=1", "--check-ttl=1h"]);
    let take = || {
        fs::remove_dir_all(&data).unwrap();
        let second = Agent::start("b", &args);
        second.ok(&["service", "add", "mail", "--port=2"]);
        second
    };
    let second = while_paused(&first, take);
    let add = ["service", "add", "web", "--port=3"];
    assert_fails(&first.run(&add), 1, "another agent is running on it");
    assert!(problems(&first).contains("another agent"));
    drop(second);
    assert_fails(&first.run(&add), 1, "belongs to");
    assert!(has(&data, "services.json", "mail"));

    while_paused(&first, || fs::remove_dir_all(&data).unwrap());
    until("the first one has it back", || has(&data, "services.json", "worker"));
    until("no problem is left", || problems(&first) == "[]");

    let _second = while_paused(&first, take);
    first.ok(&["service", "pass", "worker"]);
    first.process.signal(Signal::TERM);
    assert!(first.process.wait().success());
    assert!(has(&data, "services.json", "mail") && !has(&data, "reports.jsonl", "worker"));
}
