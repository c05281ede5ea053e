//! Tests of `swim keygen`, keyring files and `swim keys`.
#![cfg(unix)]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::common::{
    Agent, assert_fails, directory, file, quoted, run, stderr, stdout, text, toml_string, until,
};
use rustix::process::Signal;
use serde_json::json;

/// Creates a file with a new key. Returns its path and the key's ID.
fn key(place: &Path, name: &str) -> (String, String) {
    let path = place.join(name).to_str().unwrap().to_owned();
    let output = run(&["keygen", "--out", &path]);
    assert!(output.status.success(), "{}", stderr(&output));
    (path, stdout(&output).trim().to_owned())
}

/// Copies a keyring file for another agent and returns the path of the copy.
fn copy(path: &str, name: &str) -> String {
    let copy = Path::new(path).with_file_name(name).to_str().unwrap().to_owned();
    fs::copy(path, &copy).unwrap();
    copy
}

/// Starts agents a, b and c with keyring files of the same names, and waits until they know each
/// other.
fn cluster(ring: &str) -> [Agent; 3] {
    Agent::group_by(["a", "b", "c"], |name, join| {
        Agent::start(name, &[join, &["--keyring-file", &copy(ring, name)]].concat())
    })
}

#[test]
fn keygen_writes_a_private_file_and_never_overwrites() {
    let place = directory("keygen");
    for algorithm in ["aes-256-gcm", "chacha20-poly1305"] {
        let [one, other] = [0, 1].map(|_| stdout(&run(&["keygen", "--algorithm", algorithm])));
        assert!(one.starts_with(&format!("{algorithm}:")) && one.lines().count() == 1, "{one}");
        assert_ne!(one, other);
    }
    let (path, id) = key(&place, "key");
    assert_eq!(id.len(), 8, "{id}");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    let held = fs::read(&path).unwrap();
    assert_fails(&run(&["keygen", "--out", &path]), 1, "the file exists already");
    assert_fails(&run(&["keygen", "--out", "/nowhere/key"]), 1, "/nowhere/key");
    assert_fails(&run(&["keygen", "--algorithm", "rot13"]), 2, "rot13");
    assert_fails(&run(&["keygen", "--key", "x"]), 2, "--key");
    assert_eq!(fs::read(&path).unwrap(), held);
    let full = crate::common::swim(&["keygen"]).stdout(crate::common::failing_output()).output();
    assert_fails(&full.unwrap(), 1, "standard output");
}

#[test]
fn key_rotation_reports_member_counts() {
    let place = directory("replaced");
    let ((ring, old), (new, id)) = (key(&place, "ring"), key(&place, "new"));
    let [a, b, c] = cluster(&ring);
    let list = a.ok(&["keys", "list"]);
    assert!(list.contains(&format!("{old}  aes-256-gcm  [3/3]  [3/3]\n")), "{list}");
    assert!(list.contains("sealing: require [3/3]"), "{list}");
    assert_fails(&a.run(&["keys", "use", &id]), 1, &format!("key {id} is not installed"));
    assert_eq!(b.ok(&["keys", "install", "--key-file", &new]), format!("{id} installed [3/3]\n"));
    assert_eq!(c.ok(&["keys", "use", &id]), format!("{id} in use [3/3]\n"));
    assert_fails(&a.run(&["keys", "remove", &id]), 1, &format!("key {id} is in use"));
    let printed = a.ok(&["keys", "rm", "00000000", "--force"]);
    assert!(printed.starts_with("00000000 not installed ["), "{printed}");
    let body = a.json(&["keys", "rm", &old]);
    assert_eq!(body, json!({"id": old, "confirmed": 3, "members": 3, "unconfirmed": {}}));
    let body = b.json(&["keys", "list"]);
    let only = json!([{"id": id, "algorithm": "aes-256-gcm", "held": 3, "primary": 3}]);
    assert_eq!((&body["keys"], &body["members"]), (&only, &json!(3)));
    for name in ["a", "b", "c"] {
        let path = place.join(name);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(fs::read_to_string(&path).unwrap().ends_with(&fs::read_to_string(&new).unwrap()));
    }
    a.until_states("a:alive b:alive c:alive");
}

#[test]
fn failed_member_blocks_rotation_and_rejoins_by_file() {
    let place = directory("down");
    let ((ring, old), (new, id)) = (key(&place, "ring"), key(&place, "new"));
    let [a, b, mut c] = cluster(&ring);
    c.process.kill();
    a.until_states("a:alive b:alive c:dead");
    b.until_states("a:alive b:alive c:dead");
    let output = a.run(&["keys", "install", "--key-file", &new]);
    assert_fails(&output, 1, &format!("key {id} is installed on only 2 of 3 members"));
    let said = format!("{id} installed [2/3]\nnot confirmed by c: dead\n");
    assert_eq!(stdout(&output), said);
    assert_fails(
        &a.run(&["keys", "use", &id]),
        1,
        "c (dead) (--force does it anyway): `swim force-leave",
    );
    let said = a.ok(&["keys", "use", &id, "--force"]);
    assert_eq!(said, format!("{id} in use [2/3]\nnot confirmed by c: dead\n"));
    assert_fails(&b.run(&["keys", "remove", &old]), 1, "c (dead)");
    b.ok(&["keys", "remove", &old, "--force"]);

    let (seed, keyring) = (a.gossip.to_string(), place.join("c"));
    let keyring = keyring.to_str().unwrap();
    // The agent starts at its old address, which the others still try from time to time.
    let again = ["--join", &seed, "--keyring-file", keyring, "--bind", &c.gossip.to_string()];
    let lost = Agent::start("c", &again);
    let named = format!("packet encrypted with key {id}, which is not in this node's keyring");
    until("its log names their key", || lost.process.stderr().contains(&named));
    until("its log explains the failed join", || {
        lost.process.stderr().contains("the encryption keys are equal")
    });
    assert!(lost.process.stderr().contains("get a new invitation (`swim invite`)"));
    let named = format!("packet encrypted with key {old}, which is not in this node's keyring");
    until("their logs name its key", || a.process.stderr().contains(&named));
    assert_eq!(lost.states(), "c:alive");
    fs::copy(place.join("a"), place.join("c")).unwrap();
    lost.process.signal(Signal::HUP);
    for agent in [&a, &b, &lost] {
        agent.until_states("a:alive b:alive c:alive");
    }
    assert!(lost.ok(&["keys", "list"]).contains(&format!("{id}  aes-256-gcm  [3/3]  [3/3]\n")));
}

#[test]
fn invalid_keyring_file_is_rejected_without_leaking_keys() {
    let place = directory("refused");
    let (ring, _) = key(&place, "ring");
    let secret = fs::read_to_string(&ring).unwrap();
    let half = secret[..secret.len() / 2].to_owned();
    let many = "x".repeat(10_000_000);
    for (name, text, mode, culprit) in [
        ("world", &*secret, 0o644, "chmod 600"),
        ("writable", &secret, 0o602, "chmod 600"),
        ("empty", "", 0o600, "it contains no key"),
        ("half", &half, 0o600, "line 1: a key ends with 32 bytes in base64"),
        ("word", "\u{1b}[2Jpassword\n", 0o600, "line 1: a key begins with"),
        ("serf", "[\"AAAA\"]\n", 0o600, "swim keygen"),
        ("huge", &many, 0o600, "the keyring is larger than 65536 bytes"),
        ("twice", &secret.repeat(2), 0o600, "occurs twice"),
    ] {
        let path = place.join(name).to_str().unwrap().to_owned();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        let agent = ["agent", "--bind", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"];
        let config = file("keyring.toml", &format!("keyring_file = {}\n", toml_string(&path)));
        for output in [
            run(&[&agent[..], &["--keyring-file", &path]].concat()),
            run(&[&agent[..], &["--config", &config]].concat()),
            run(&["check-config", &config]),
            run(&["keys", "install", "--key-file", &path]),
        ] {
            assert_fails(&output, 2, culprit);
            assert!(stderr(&output).contains(&path), "{}", stderr(&output));
            let digits = secret.split_once(':').unwrap().1;
            assert!(
                !stderr(&output).contains(&digits[..6]) && !stderr(&output).contains("password")
            );
        }
    }
    let alone = file("sealing.toml", "sealing = \"send\"\n");
    assert_fails(&run(&["agent", "--sealing", "send"]), 2, "--sealing: this needs a keyring file");
    assert_fails(
        &run(&["agent", "--config", &alone]),
        2,
        "sealing.toml:1: sealing = \"send\": this needs a keyring file",
    );
    assert_fails(&run(&["check-config", &alone]), 2, "sealing.toml:1: sealing");
    assert_fails(&run(&["agent", "--sealing", "loud", "--keyring-file", &ring]), 2, "loud");
}

#[test]
fn sighup_reloads_sealing_and_keys_or_changes_nothing() {
    let place = directory("hangup");
    let ((ring, old), (new, id)) = (key(&place, "ring"), key(&place, "new"));
    let config = |sealing: &str| {
        let text = format!("keyring_file = {}\nsealing = \"{sealing}\"\n", toml_string(&ring));
        file("hangup-keys.toml", &text)
    };
    let agent = Agent::start("a", &["--config", &config("accept")]);
    let mut times = 0;
    let mut hangup = || {
        times += 1;
        agent.process.signal(Signal::HUP);
        until("SIGHUP is handled", || agent.process.stderr().matches("SIGHUP: ").count() == times);
    };
    assert_fails(&agent.run(&["keys", "list"]), 1, "sealing is \"accept\" here");
    config("send");
    hangup();
    let list = agent.ok(&["keys", "list"]);
    assert!(list.contains("sealing: send [1/1]") && list.contains(&old), "{list}");
    assert!(agent.process.stderr().contains("applied sealing"));
    // A damaged keyring file leaves the current keys in place.
    let held = fs::read(&ring).unwrap();
    fs::write(&ring, "aes-256-gcm:AAAA\n").unwrap();
    config("require");
    hangup();
    assert!(agent.process.stderr().contains("nothing was changed"), "{}", agent.process.stderr());
    assert_eq!(agent.ok(&["keys", "list"]), list);
    fs::write(&ring, [held, fs::read(&new).unwrap()].concat()).unwrap();
    hangup();
    let list = agent.ok(&["keys", "list"]);
    assert!(list.contains("sealing: require [1/1]") && list.contains(&id), "{list}");
}

#[test]
fn reload_names_only_a_changed_keyring() {
    let place = directory("named-reload");
    let ((ring, _), (new, _)) = (key(&place, "ring"), key(&place, "new"));
    let agent = Agent::start("a", &["--keyring-file", &ring]);
    let [old, new] = [&ring, &new].map(|path| fs::read_to_string(path).unwrap());
    for text in [format!("{old}{new}"), format!("{new}{old}"), new] {
        assert_eq!(agent.json(&["reload"])["applied"], json!([]));
        fs::write(&ring, text).unwrap();
        assert_eq!(agent.json(&["reload"])["applied"], json!(["keyring_file"]));
    }
}

#[test]
fn cluster_enables_encryption_step_by_step() {
    let place = directory("migration");
    let (ring, _) = key(&place, "ring");
    let plain = Agent::start("a", &[]);
    let config = |name: &str, sealing: &str| {
        let text =
            format!("keyring_file = {}\nsealing = \"{sealing}\"\n", toml_string(copy(&ring, name)));
        file(&format!("migration-{name}.toml"), &text)
    };
    let (a, b) = (plain.gossip.to_string(), config("b", "accept"));
    let b = Agent::start("b", &["--join", &a, "--config", &b]);
    plain.until_states("a:alive b:alive");
    plain.ok(&["leave"]);
    let config_a = config("a", "accept");
    let a = Agent::start("a", &["--join", &b.gossip.to_string(), "--config", &config_a]);
    for (times, mode) in ["send", "require"].into_iter().enumerate() {
        for agent in [&a, &b] {
            agent.until_states("a:alive b:alive");
            config(&agent.name, mode);
            agent.process.signal(Signal::HUP);
            until("SIGHUP is handled", || {
                agent.process.stderr().matches("SIGHUP: ").count() == times + 1
            });
        }
        let said = format!("sealing: {mode} [2/2]");
        until("all members use this mode", || a.ok(&["keys", "list"]).contains(&said));
    }
    for agent in [&a, &b] {
        agent.until_states("a:alive b:alive");
        assert_eq!(agent.json(&["info"])["sealing"], "require");
    }
}

#[test]
fn unwritable_keyring_is_reported_and_unchanged() {
    let place = directory("disk");
    let ((ring, old), (new, id)) = (key(&place, "ring"), key(&place, "new"));
    let [a, b, _c] = cluster(&ring);
    // Not even root can write a file at the path of a directory.
    fs::create_dir(place.join(".b.new")).unwrap();
    let held = fs::read(place.join("b")).unwrap();
    let output = a.run(&["keys", "install", "--key-file", &new]);
    assert_fails(&output, 1, &format!("key {id} is installed on only 2 of 3 members"));
    let said = stdout(&output);
    assert!(said.contains("not confirmed by b: the keyring cannot be written: "), "{said}");
    assert!(said.contains(place.join("b").to_str().unwrap()), "{said}");
    assert_fails(&b.run(&["keys", "use", &id]), 1, &format!("key {id} is not installed"));
    assert_fails(&a.run(&["keys", "use", &id]), 1, "b (has other keys)");
    assert_eq!(fs::read(place.join("b")).unwrap(), held);
    fs::remove_dir(place.join(".b.new")).unwrap();
    a.ok(&["keys", "install", "--key-file", &new]);
    a.ok(&["keys", "use", &id]);
    a.ok(&["keys", "remove", &old]);
}

#[test]
fn rotation_names_members_that_left() {
    let place = directory("rebooting");
    let ((ring, _), (new, id)) = (key(&place, "ring"), key(&place, "new"));
    let [a, _b, c] = cluster(&ring);
    c.ok(&["leave"]);
    a.until_states("a:alive b:alive c:left");
    a.ok(&["keys", "install", "--key-file", &new]);
    assert_fails(&a.run(&["keys", "use", &id]), 1, "c (left, and may be rebooting: wait up to");
    for step in [&["keys", "install", "--key-file", &new][..], &["keys", "use", &id, "--force"]] {
        let output = a.run(step);
        let warning = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && warning.contains("miss this change: c;"), "{warning}");
    }
    assert_eq!(a.json(&["keys", "use", &id, "--force"])["left"], serde_json::json!(["c"]));
}

#[test]
#[cfg(target_os = "linux")]
fn key_goes_to_no_other_host_in_clear() {
    // The new network namespace has no route, so nothing can leave it.
    let Some(mut command) = crate::common::unshare(&["--net"]) else { return };
    let (new, _) = key(&directory("clear"), "new");
    command.args([crate::common::SWIM, "keys", "install", "--key-file", &new]);
    let output = command.args(["--http-addr", "192.0.2.1:7373"]).output().unwrap();
    assert_fails(&output, 2, "in clear text");
}

#[test]
fn secrets_appear_in_no_output_or_file() {
    let place = directory("nowhere");
    let ((ring, old), (new, id)) = (key(&place, "ring"), key(&place, "new"));
    let secrets = [&ring, &new].map(|path| {
        let text = fs::read_to_string(path).unwrap();
        text.trim().split_once(':').unwrap().1.to_owned()
    });
    let join = |seed: &str, name: &str| {
        let keyring = copy(&ring, name);
        let data = place.join(format!("{name}-data")).to_str().unwrap().to_owned();
        let seen = format!("*=env >> {}", quoted(place.join("handled")));
        let mut args =
            vec!["--keyring-file", &keyring, "--log-level", "trace", "--data-dir", &data];
        args.extend(["--event-handler", &seen]);
        if !seed.is_empty() {
            args.extend(["--join", seed]);
        }
        Agent::start(name, &args)
    };
    let a = join("", "a");
    let b = join(&a.gossip.to_string(), "b");
    a.until_states("a:alive b:alive");
    let monitor = crate::common::Process::start(b.command(&["monitor"]));
    let mut seen = a.ok(&["keys", "install", "--key-file", &new]);
    seen += &a.ok(&["keys", "use", &id]);
    seen += &a.ok(&["keys", "remove", &old]);
    seen += &a.ok(&["keys", "list", "--format", "json"]);
    seen += &a.ok(&["info", "--format", "json"]);
    seen += &a.ok(&["members", "--format", "json"]);
    b.ok(&["event", "last"]);
    until("the event came", || monitor.stdout().contains("last"));
    assert!(!monitor.stdout().contains("swim.keys"), "{}", monitor.stdout());
    for agent in [&a, &b] {
        let pid = agent.process.pid().as_raw_nonzero();
        for what in ["cmdline", "environ"] {
            let bytes = fs::read(format!("/proc/{pid}/{what}")).unwrap_or_default();
            seen += &String::from_utf8_lossy(&bytes);
        }
        seen += &agent.process.stderr();
        seen += &agent.process.stdout();
        for entry in fs::read_dir(place.join(format!("{}-data", agent.name))).unwrap() {
            seen += &String::from_utf8_lossy(&fs::read(entry.unwrap().path()).unwrap_or_default());
        }
    }
    until("handlers ran", || {
        fs::read_to_string(place.join("handled")).is_ok_and(|text| text.contains("last"))
    });
    seen += &fs::read_to_string(place.join("handled")).unwrap();
    seen += &monitor.stdout();
    assert!(seen.contains(&id), "key IDs are shown");
    for secret in &secrets {
        // No eight consecutive characters of a secret may appear.
        let part =
            (0..=secret.len() - 8).map(|at| &secret[at..at + 8]).find(|part| seen.contains(*part));
        assert_eq!(part, None);
    }
}

#[test]
fn invalid_keys_command_is_rejected_in_one_line() {
    let place = directory("senseless");
    let ((ring, old), (new, _)) = (key(&place, "ring"), key(&place, "new"));
    let open = Agent::start("open", &[]);
    assert_fails(&open.run(&["keys", "list"]), 1, "this agent has no keyring");
    assert_fails(&open.run(&["keys", "install", "--key-file", &new]), 1, "no keyring");
    let agent = Agent::start("a", &["--keyring-file", &ring]);
    for (args, code, culprit) in [
        (&["keys"][..], 2, "Usage"),
        (&["keys", "use"], 2, "<ID>"),
        (&["keys", "use", "x"], 2, "eight hexadecimal digits"),
        (&["keys", "use", "caf\u{e9} \u{1b}"], 2, "eight hexadecimal digits"),
        (&["keys", "use", &"1".repeat(100_000)], 2, "eight hexadecimal digits"),
        (&["keys", "remove", "00000000"], 1, "key 00000000 is not installed"),
        (&["keys", "remove", &old], 1, "in use"),
        (&["keys", "remove", &old, "--force"], 1, "in use"),
        (&["keys", "drop", &old], 2, "drop"),
        (&["keys", "install"], 2, "--key-file"),
        (&["keys", "install", "--key-file", "/no\n/such"], 2, "such"),
        (&["keys", "install", "--key", "x"], 2, "--key"),
        (&["query", "swim.keys"], 1, "reserved"),
        (&["keys", "list", "--http-addr", "127.0.0.1:1"], 3, "127.0.0.1:1"),
    ] {
        let output = agent.run(args);
        if args.len() == 1 {
            assert_eq!(output.status.code(), Some(code));
            continue;
        }
        assert_fails(&output, code, culprit);
    }
    let both = place.join("both");
    fs::write(&both, [fs::read(&ring).unwrap(), fs::read(&new).unwrap()].concat()).unwrap();
    fs::set_permissions(&both, fs::Permissions::from_mode(0o600)).unwrap();
    let output = agent.run(&["keys", "install", "--key-file", both.to_str().unwrap()]);
    assert_fails(&output, 2, "expected one key");
    for _ in 0..7 {
        let (path, _) = key(&place, "more");
        agent.ok(&["keys", "install", "--key-file", &path]);
        fs::remove_file(path).unwrap();
    }
    assert_fails(
        &agent.run(&["keys", "install", "--key-file", &new]),
        1,
        "the keyring is full (8 keys)",
    );
    assert_eq!(text(&agent.json(&["keys", "list"])["keys"][0]["id"]), old);
}
