//! Tests of the data directory of an agent that is given none.
#![cfg(unix)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use swim_cluster::internal::host_name;

use crate::bad_files::on_tiny_disk;
use crate::common::{
    Agent, assert_fails, directory, file, run, stderr, stdout, succeeded, swim, until,
};

/// Returns the command of a user who has this home directory, and has set nothing.
fn command(home: &Path, args: &[&str]) -> Command {
    let mut command = swim(args);
    command.env_remove("SWIM_EPHEMERAL").env_remove("SWIM_ALLOW_PLAINTEXT").env("HOME", home);
    command
}

fn start(home: &Path, args: &[&str]) -> Agent {
    Agent::of("a", command(home, &[&["agent", "--name=a"], args].concat()))
}

/// Returns the directory that the agent has printed.
fn shown(agent: &Agent) -> String {
    let banner = agent.process.stdout();
    banner.lines().find_map(|line| line.strip_prefix("data_dir: ")).expect("a line").to_owned()
}

#[test]
fn agent_with_a_key_keeps_its_changes() {
    let home = directory("default-key");
    let keyring = home.join("keyring");
    succeeded(&run(&["keygen", "--out", keyring.to_str().unwrap()]));
    let key = format!("--keyring-file={}", keyring.display());
    let first = start(&home, &[&key]);
    assert_eq!(Path::new(&shown(&first)), home.join(".local/state/swim/swim/a"));
    first.store_metadata(&["role=db"]);
    assert!(!first.ok(&["reload"]).contains("restart"));

    let other = start(&home, &[&key, "--cluster=../other"]);
    assert_eq!(Path::new(&shown(&other)), home.join(".local/state/swim/%2E.%2Fother/a"));
    drop(first);
    assert_eq!(start(&home, &[&key]).members()["a"]["metadata"]["role"], "db");
}

#[test]
fn data_follows_a_new_host_name() {
    let (home, host) = (directory("default-renamed"), host_name().unwrap());
    let start_unnamed = |name: &str, args: &[&str]| {
        Agent::of(name, command(&home, &[&["agent", "--allow-plaintext"], args].concat()))
    };
    let first = start_unnamed(&host, &[]);
    let own = PathBuf::from(shown(&first));
    until("it is marked", || own.join("machine-id").exists());
    let mark = fs::read_to_string(own.join("machine-id")).unwrap();
    drop(first);
    fs::remove_dir_all(&own).unwrap();

    // This makes the directory of an agent on this machine when it was called `a`.
    let former = start(&home, &["--allow-plaintext"]);
    let former_path = PathBuf::from(shown(&former));
    former.ok(&["kv", "set", "shard", "7"]);
    former.store_metadata(&["role=db"]);
    drop(former);
    fs::write(former_path.join("machine-id"), &mark).unwrap();

    let renamed = start_unnamed(&host, &[]);
    renamed.until_log(&format!("{former_path:?}"));
    if mark == "unknown\n" {
        return assert!(former_path.exists(), "it may be the directory of another machine");
    }
    assert_eq!(renamed.members()[&host]["metadata"]["role"], "db");
    assert_eq!(renamed.ok(&["kv", "get", &host, "shard"]).trim(), "7");
    assert!(Path::new(&shown(&renamed)) == own && !former_path.exists());
    drop(renamed);

    let _named = start_unnamed(&host, &["--name", &host]);
    until("a given name clears the mark", || fs::read(own.join("machine-id")).unwrap().is_empty());
}

#[test]
fn trial_and_ephemeral_agent_store_nothing() {
    let home = directory("default-none");
    for args in [&[][..], &["--allow-plaintext", "--ephemeral"]] {
        let agent = start(&home, args);
        agent.ok(&["meta", "set", "role=db"]);
        assert_eq!(shown(&agent), "none, so this agent stores nothing");
    }
    assert_eq!(fs::read_dir(&home).unwrap().count(), 0);
    let given = home.join("given");
    let agent = start(&home, &["--ephemeral", "--data-dir", given.to_str().unwrap()]);
    assert!(Path::new(&shown(&agent)) == given && given.join("state").exists());
}

#[test]
fn only_an_absolute_state_folder_counts() {
    let home = directory("default-xdg");
    let (usual, own) = (home.join(".local/state"), home.join("own"));
    for (variable, folder) in [(own.to_str().unwrap(), &own), ("own", &usual), ("", &usual)] {
        let mut agent = command(&home, &["agent", "--name=a", "--allow-plaintext"]);
        agent.env("XDG_STATE_HOME", variable).current_dir(&home);
        assert_eq!(Path::new(&shown(&Agent::of("a", agent))), folder.join("swim/swim/a"));
    }
}

#[test]
fn directory_of_the_unit_replaces_an_unusable_home() {
    let place = directory("default-unit");
    let (of_unit, usual) = (place.join("first"), place.join(".local/state/swim/swim/a"));
    let variable = format!("{}:{}", of_unit.display(), place.join("second").display());
    let homes =
        [(Path::new("/dev/null"), &of_unit), (Path::new("none"), &of_unit), (&place, &usual)];
    for (home, expected) in homes {
        let mut agent = command(home, &["agent", "--name=a", "--allow-plaintext"]);
        agent.env("STATE_DIRECTORY", &variable);
        let agent = Agent::of("a", agent);
        assert_eq!(Path::new(&shown(&agent)), expected);
        assert!(expected.join("state").exists());
        if expected == &usual {
            agent.until_log(&format!("{of_unit:?} has the state of an agent"));
        }
    }
}

#[test]
fn read_only_home_keeps_its_state() {
    let script = r#"unset SWIM_EPHEMERAL; export XDG_STATE_HOME="$D" STATE_DIRECTORY="$D.unit"
        for MODE in rw ro; do
            mount -o remount,bind,$MODE "$D"; : > "$D.out"
            "$SWIM" agent --name a --allow-plaintext --bind 127.0.0.1:0 --http-addr none \
                >> "$D.out" & P=$!
            I=0; until grep -qx up "$D.out" || [ $I = 600 ]; do sleep 0.1; I=$((I + 1)); done
            sed -n "s|^data_dir: $D||p" "$D.out"; kill -KILL $P; wait $P
        done"#;
    let Some(output) = on_tiny_disk(&directory("default-read-only"), script) else { return };
    assert_eq!(stdout(&output), "/swim/swim/a\n".repeat(2), "{}", stderr(&output));
}

#[test]
fn unusable_home_names_both_remedies() {
    let config = file("default-unusable.toml", "allow_plaintext = true\n");
    let check = |home| command(home, &["check-config", &config]).output().unwrap();
    for (home, code) in [(Path::new("/dev/null"), 1), (Path::new("relative"), 2)] {
        let args = ["agent", "--allow-plaintext", "--log-level=off"];
        let output = command(home, &args).output().unwrap();
        assert_fails(&output, code, "--data-dir; or store nothing with ephemeral");
        // The agent may run as another user, or get a flag.
        let checked = check(home);
        assert!(checked.status.success() && stderr(&checked).contains("--ephemeral"));
    }
    let home = directory("default-check");
    assert_eq!(stderr(&check(&home)), "");
    assert_eq!(fs::read_dir(&home).unwrap().count(), 0);
}
