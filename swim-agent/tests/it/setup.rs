//! `swim init` and `swim invite`. The stage `host` runs them under a real systemd.
//!
//! A test without `--dir` needs its own mounts, because root would write to `/etc/swim`.

#[cfg(target_os = "linux")]
mod life;
#[cfg(unix)]
mod paste;
mod seeds;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::SystemTime;

use crate::common::*;

/// The folder of one host.
struct Host(PathBuf);

impl Host {
    fn new(name: &str) -> Self {
        Self(directory(&format!("setup-{name}")).join("swim"))
    }

    /// Returns a host that has started the cluster `prod` at this port.
    fn first(name: &str, port: u16) -> Self {
        let host = Self::new(name);
        succeeded(&host.init(&["--cluster=prod", &format!("--bind=127.0.0.1:{port}")]));
        host
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = swim(&["init"]);
        command.arg("--dir").arg(&self.0).args(args);
        command
    }

    fn init(&self, args: &[&str]) -> Output {
        self.command(args).output().unwrap()
    }

    fn accept(&self, invitation: &str, args: &[&str]) -> Output {
        let input = self.0.with_file_name("input");
        fs::write(&input, invitation).unwrap();
        let mut command = self.command(args);
        command.args(["--invitation", "-"]).stdin(File::open(input).unwrap()).output().unwrap()
    }

    fn invite(&self, args: &[&str]) -> Output {
        swim(&["invite", "--config"]).arg(self.0.join("swim.toml")).args(args).output().unwrap()
    }

    fn invitation(&self) -> String {
        succeeded(&self.invite(&[]))
    }

    fn start(&self, name: &str) -> Agent {
        self.start_with(name, &[])
    }

    fn start_with(&self, name: &str, args: &[&str]) -> Agent {
        let mut command = swim(&["agent", "--config"]);
        command.arg(self.0.join("swim.toml")).args(["--name", name, "--http-addr=127.0.0.1:0"]);
        command.args(args);
        Agent::of(name, command)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap()
    }

    fn edit(&self, more: &str) {
        fs::write(self.0.join("swim.toml"), self.read("swim.toml") + more).unwrap();
    }

    fn files(&self) -> BTreeMap<PathBuf, (Vec<u8>, SystemTime)> {
        let paths = fs::read_dir(&self.0).into_iter().flatten().map(|it| it.unwrap().path());
        let state = |it: &Path| (fs::read(it).unwrap(), it.metadata().unwrap().modified().unwrap());
        paths.map(|it| (it.clone(), state(&it))).collect()
    }

    /// Runs a command that must leave all files as they are.
    fn unchanged(&self, run: impl FnOnce(&Self) -> Output) -> Output {
        let before = self.files();
        let output = run(self);
        assert_eq!(self.files(), before, "{}", stderr(&output));
        output
    }
}

#[test]
fn invited_hosts_join_before_and_after_rotation() {
    let [second, third, stale] = ["second", "third", "stale"].map(Host::new);
    let (first, any_port) = (Host::first("first", free_port()), "--bind=127.0.0.1:0");
    let old = first.invitation();
    succeeded(&second.accept(&old, &[any_port]));
    let (a, b) = (first.start("a"), second.start("b"));
    [&a, &b].iter().for_each(|agent| agent.until_states("a:alive b:alive"));

    let old_id = text(&a.json(&["keys", "list"])["keys"][0]["id"]);
    let key = first.0.with_file_name("new.key").display().to_string();
    let new_id = succeeded(&run(&["keygen", "--out", &key]));
    a.ok(&["keys", "install", "--key-file", &key]);
    let early = Host::new("early");
    succeeded(&early.accept(&first.invitation(), &[any_port]));
    a.ok(&["keys", "use", new_id.trim()]);
    a.ok(&["keys", "rm", &old_id]);
    let repeated = second.unchanged(|it| it.accept(&old, &[any_port]));
    assert!(repeated.status.success() && stderr(&repeated).contains("older than a rotation"));
    let replaced = second.unchanged(|it| it.accept(&old, &[any_port, "--replace"]));
    assert!(replaced.status.success() && stderr(&replaced).contains("the keyring stays"));
    succeeded(&first.unchanged(|it| it.init(&["--cluster=prod"])));
    succeeded(&first.unchanged(|it| it.accept(&old, &[])));

    let new = second.invitation();
    succeeded(&third.accept(&new, &[any_port]));
    let replaced = third.unchanged(|it| it.accept(&old, &[any_port, "--replace"]));
    assert!(replaced.status.success() && stderr(&replaced).contains("the keyring stays"));
    succeeded(&stale.accept(&old, &[any_port]));
    assert!(stderr(&stale.unchanged(|it| it.accept(&new, &[any_port]))).contains("--replace"));
    assert!(succeeded(&stale.accept(&new, &[any_port, "--replace"])).contains("runs already"));
    succeeded(&stale.unchanged(|it| it.accept(&old, &[any_port, "--replace"])));
    let _agents = (third.start("c"), stale.start("d"), early.start("e"));
    a.until_states("a:alive b:alive c:alive d:alive e:alive");
}

#[test]
fn plaintext_hosts_get_their_keyring() {
    let [first, other] = ["plain-first", "plain-other"].map(|name| {
        let host = Host::new(name);
        fs::create_dir(&host.0).unwrap();
        let keyring = toml_string(host.0.join("ring"));
        let text =
            format!("join = \"192.0.2.1\"\nkeyring_file = {keyring}\nsealing = \"accept\"\n");
        fs::write(host.0.join("swim.toml"), text).unwrap();
        host
    });
    succeeded(&first.init(&["--cluster=swim"]));
    let invited = first.invite(&[]);
    assert!(stderr(&invited).contains("`sealing`"));
    succeeded(&other.accept(&succeeded(&invited), &[]));
    assert_eq!(other.read("ring"), first.read("ring"));
}

#[test]
fn files_name_no_own_address() {
    let [first, other] = ["wildcard", "no-bind"].map(Host::new);
    succeeded(&first.init(&["--cluster=prod", "--join=10.0.0.1,seed.example"]));
    let wildcards = ["bind = \"0.0.0.0\"", "bind = \"::\""];
    assert!(first.read("swim.toml").lines().any(|it| wildcards.contains(&it)));
    succeeded(&other.accept(&first.invitation(), &[]));
    let config = other.read("swim.toml");
    let keyring = format!("keyring_file = {}", toml_string(other.0.join("keyring")));
    let seeds = r#"join = ["10.0.0.1:7946","seed.example:7946"]"#;
    assert_eq!(Vec::from_iter(config.lines().skip(1)), ["cluster = \"prod\"", seeds, &keyring]);
    assert_eq!(other.read("keyring"), first.read("keyring"));
}

#[test]
fn repeated_runs_change_nothing() {
    let (first, other) = (Host::first("repeat-first", 1), Host::new("repeat-other"));
    let invitation = first.invitation();
    assert_eq!(invitation.lines().count(), 1);
    succeeded(&other.accept(&invitation, &[]));
    assert_eq!(other.invitation(), invitation);
    for edit in ["", "log_level = \"debug\"\n"] {
        for host in [&first, &other] {
            host.edit(edit);
            for output in [
                host.unchanged(|it| it.accept(&format!("  {} \r\n", invitation.trim()), &[])),
                host.unchanged(|it| it.init(&["--cluster=prod"])),
            ] {
                assert!(!succeeded(&output).contains("wrote") && output.stderr.is_empty());
            }
        }
    }
}

#[test]
fn other_input_needs_replace() {
    let (host, real) = (Host::first("typo", 1), Host::first("real", 2));
    for flags in [&["--cluster=test"][..], &["--cluster=prod", "--bind=eth0"]] {
        assert_fails(&host.unchanged(|it| it.init(flags)), 2, "--replace");
    }
    // With its own key and no seed, this host would be ready in a cluster of its own.
    assert_fails(&host.unchanged(|it| it.accept(&real.invitation(), &[])), 2, "--replace");
    let keys = host.read("keyring");
    succeeded(&host.init(&["--cluster=test", "--replace"]));
    assert!(host.read("swim.toml").contains("\"test\"") && host.read("keyring") == keys);
    succeeded(&host.unchanged(|it| it.init(&["--cluster=test", "--replace"])));
}

#[test]
fn replace_keeps_the_other_settings() {
    let (invitation, host) = (Host::first("keeping", 1).invitation(), Host::new("keeping-other"));
    succeeded(&host.accept(&invitation, &["--name=web", "--bind=10.9.0.0/24"]));
    succeeded(&host.unchanged(|it| it.accept(&invitation, &["--replace"])));
    let before = host.read("swim.toml");
    succeeded(&host.init(&["--cluster=test", "--replace"]));
    assert!(host.read("swim.toml").lines().skip(2).eq(before.lines().skip(2)));
}

#[test]
fn key_replaced_by_file_counts_once_it_works() {
    let (first, host) = (Host::first("by-file", free_port()), Host::new("by-file-other"));
    let (old, new_key) = (first.invitation(), || succeeded(&run(&["keygen"])));
    let replace = |host: &Host| host.accept(&old, &["--bind=127.0.0.1:0", "--replace"]);
    succeeded(&replace(&host));
    fs::write(host.0.join("keyring"), new_key()).unwrap();
    assert!(succeeded(&replace(&host)).contains("`swim reload`"));
    assert_eq!(host.read("keyring"), first.read("keyring"));

    let next = new_key();
    for host in [&first, &host] {
        fs::write(host.0.join("keyring"), &next).unwrap();
    }
    let _agents = (first.start("a"), host.start("b"));
    until("the new key is recorded", || host.read("keyring.history").lines().count() == 3);
    assert!(stderr(&host.unchanged(replace)).contains("the keyring stays"));
}

#[test]
#[cfg(unix)]
fn invitation_repairs_hosts_that_share_a_wrong_key() {
    let first = Host::first("shared-wrong", free_port());
    let hosts = ["b", "c", "d"].map(|name| (name, Host::new(&format!("shared-wrong-{name}"))));
    let start = |(name, host): &(&str, Host)| {
        host.start_with(name, &["--data-dir", host.0.join("data").to_str().unwrap()])
    };
    let (invitation, _first) = (first.invitation(), first.start("a"));
    let agents = hosts.each_ref().map(|host| {
        succeeded(&host.1.accept(&invitation, &[&format!("--bind=127.0.0.1:{}", free_port())]));
        start(host)
    });
    agents.iter().for_each(|it| it.until_states("a:alive b:alive c:alive d:alive"));
    let ([_second, others @ ..], wrong) = (agents, succeeded(&run(&["keygen"])));
    for (mut agent, (_, host)) in others.into_iter().zip(&hosts[1..]) {
        agent.process.signal(rustix::process::Signal::TERM);
        assert!(agent.process.wait().success());
        fs::write(host.0.join("keyring"), &wrong).unwrap();
    }
    let restarted = [&hosts[1], &hosts[2]].map(start);
    until("both have met", || {
        restarted[0].members().get("d").is_some_and(|it| it["state"] == "alive")
    });
    until("the others reject it", || restarted[0].process.stderr().contains("cannot read"));
    drop(restarted);
    succeeded(&hosts[1].1.accept(&invitation, &["--replace"]));
    assert!(hosts[1].1.read("keyring").contains(&first.read("keyring")));
}

/// Returns a first host whose key was replaced, and an invitation from before that.
fn rotated_first_host(name: &str) -> (Host, String) {
    let first = Host::first(name, 1);
    let (old, key) = (first.invitation(), first.0.with_file_name("new.key"));
    let id = succeeded(&run(&["keygen", "--out", &key.display().to_string()]));
    fs::rename(key, first.0.join("keyring")).unwrap();
    fs::write(first.0.join("keyring.history"), first.read("keyring.history") + &id).unwrap();
    (first, old)
}

#[test]
fn fresh_invitation_undoes_an_unrecognized_old_one() {
    let ((first, old), host) = (rotated_first_host("undo"), Host::new("undo-other"));
    succeeded(&host.accept(&first.invitation(), &[]));
    fs::remove_file(host.0.join("keyring.history")).unwrap();
    succeeded(&host.accept(&old, &["--replace"]));
    let has_current_key = || host.read("keyring").contains(&first.read("keyring"));
    assert!(!has_current_key());
    // Without the mark, the host has met a member with that key, as after an aborted rotation.
    let (mark, fresh) = (host.0.join("keyring.invited"), first.invitation());
    fs::remove_file(&mark).unwrap();
    succeeded(&host.unchanged(|it| it.accept(&fresh, &["--replace"])));
    fs::write(mark, "").unwrap();
    succeeded(&host.accept(&first.invitation(), &["--replace"]));
    assert!(has_current_key());
    succeeded(&host.unchanged(|it| it.accept(&old, &["--replace"])));
}

#[test]
fn kept_keyring_learns_the_former_keys() {
    let ((first, old), host) = (rotated_first_host("learn"), Host::new("learn-other"));
    succeeded(&host.accept(&first.invitation(), &[]));
    fs::remove_file(host.0.join("keyring.history")).unwrap();
    succeeded(&host.accept(&first.invitation(), &[]));
    succeeded(&host.unchanged(|it| it.accept(&old, &["--replace"])));
}

#[test]
fn host_can_return_from_another_cluster() {
    let [first, other] = [("home", 1), ("away", 2)].map(|(name, port)| Host::first(name, port));
    succeeded(&other.init(&["--cluster=test", "--replace"]));
    let host = Host::new("traveller");
    for inviter in [&first, &other, &first] {
        succeeded(&host.accept(&inviter.invitation(), &["--replace"]));
        assert_eq!(host.read("keyring"), inviter.read("keyring"));
    }
}

#[test]
fn edited_file_is_never_replaced() {
    let host = Host::first("edited", 1);
    host.edit("# mine\n");
    assert_fails(&host.unchanged(|it| it.init(&["--cluster=test", "--replace"])), 2, "was edited");
    fs::remove_file(host.0.join("keyring")).unwrap();
    fs::write(host.0.join("swim.toml"), "cluster = \"prod\"\njoin = [\"10.0.0.1\"]\n").unwrap();
    assert_fails(&host.unchanged(|it| it.init(&["--cluster=prod"])), 2, "lacks `keyring_file = ");
    host.edit("[");
    assert_fails(&host.unchanged(|it| it.init(&["--cluster=prod"])), 2, "swim.toml:3");
}

#[test]
fn only_the_unedited_example_is_replaced() {
    let Some(example) = manual("../deploy/swim.toml") else { return };
    let host = Host::new("example");
    fs::create_dir(&host.0).unwrap();
    fs::write(host.0.join("swim.toml"), example.replace("#name", "name")).unwrap();
    assert_fails(&host.unchanged(|it| it.init(&["--cluster=production"])), 2, "was edited");
    fs::write(host.0.join("swim.toml"), &example).unwrap();
    let sum = crc32fast::hash(example.as_bytes());
    assert!(host.init(&["--cluster=prod"]).status.success(), "put {sum:#x} into EXAMPLES");
}

#[test]
fn next_run_completes_an_interrupted_one() {
    let (invitation, host) = (Host::first("inviter", 1).invitation(), Host::new("interrupted"));
    succeeded(&host.accept(&invitation, &[]));
    let contents = || Vec::from_iter(host.files().into_iter().map(|(path, it)| (path, it.0)));
    let complete = contents();
    for (name, leftover) in [("swim.toml", "swim.toml.new"), ("keyring", ".keyring.new")] {
        fs::remove_file(host.0.join(name)).unwrap();
        fs::write(host.0.join(leftover), "half").unwrap();
        succeeded(&host.accept(&invitation, &[]));
        assert_eq!(contents(), complete);
    }
}

#[test]
fn damaged_keyring_is_kept_and_reported() {
    let host = Host::first("damaged", 1);
    fs::write(host.0.join("keyring"), "aes-256-gcm:half").unwrap();
    assert_fails(&host.unchanged(|it| it.init(&["--cluster=prod", "--replace"])), 1, "keyring");
}

#[test]
#[cfg(unix)]
fn simultaneous_runs_generate_one_key() {
    let host = Host::new("simultaneous");
    let mut runs = [(); 8].map(|()| Process::start(host.command(&["--cluster=prod"])));
    assert!(runs.iter_mut().all(|run| run.wait().success()));
    assert_eq!(runs.iter().filter(|run| run.stdout().contains("wrote")).count(), 1);
}

#[test]
fn no_error_quotes_an_invitation() {
    let (first, host) = (Host::first("secret", 1), Host::new("secret-other"));
    let invitation = first.invitation();
    let line = invitation.trim();
    let (start, end) = (&line[..line.len() - 20], &line[20..]);
    let data = line.rsplit(':').next().unwrap();
    for (output, code, cause) in [
        (host.accept(start, &[]), 2, "cut off"),
        (host.accept(end, &[]), 2, "cut off"),
        (host.accept("", &[]), 2, "empty"),
        (host.accept(&" ".repeat(2 << 20), &[]), 2, "1 MiB"),
        (host.init(&["--invitation", end]), 1, "not shown"),
        (host.init(&["--invitation", line]), 2, "standard input"),
        (host.init(&[line]), 2, "standard input"),
        (host.init(&[data]), 2, "standard input"),
        (run(&["agent", &format!("--join={line}")]), 2, "standard input"),
    ] {
        assert_fails(&output, code, cause);
        assert!(!stderr(&output).contains(&line[30..50]), "{}", stderr(&output));
    }
    assert!(!host.0.exists());
    let output = run(&["check-config", &file("invitation.toml", line)]);
    assert!(!output.status.success() && !stderr(&output).contains(&line[30..50]));
}

#[test]
fn invite_refuses_what_could_not_join() {
    let host = Host::first("refusing", 0);
    assert_fails(&host.invite(&[]), 2, "--join");
    succeeded(&host.invite(&["--join=10.0.0.1"]));
    fs::remove_file(host.0.join("keyring")).unwrap();
    assert_fails(&host.invite(&[]), 1, "sudo");
    fs::write(host.0.join("swim.toml"), "").unwrap();
    assert_fails(&host.invite(&[]), 2, "swim init");
}

#[test]
#[cfg(unix)]
fn printed_command_starts_the_agent() {
    use std::os::unix::fs::PermissionsExt as _;

    let host = Host::new("command");
    let printed = succeeded(&host.init(&["--cluster=prod", "--bind=127.0.0.1:0", "--name=a"]));
    let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&host.0), mode(&host.0.join("keyring"))), (0o700, 0o600));
    let command = printed.lines().last().unwrap();
    let agent = Agent::of("a", swim_in_shell(&format!("exec {command} --http-addr 127.0.0.1:0")));
    assert!(agent.ok(&["keys", "list"]).contains("require [1/1]"));
}

#[test]
#[cfg(target_os = "linux")]
fn root_writes_the_files_of_the_unit() {
    let Some(mut command) = unshare(&["--mount"]) else { return };
    let script = r#"
        for folder in /etc /var/lib; do mount -t tmpfs none $folder; done
        mkdir -p /etc/systemd/system /etc/swim/conf.d; : > /etc/systemd/system/swim.service
        echo 'bind = "127.0.0.1:1"' > /etc/swim/conf.d/bind.toml
        "$1" init --cluster prod --bind eth0 2>&1 && exit 1
        (umask 077; "$1" init --cluster prod)
        "$1" invite | "$1" init --invitation -
        "$1" check-config /etc/swim/swim.toml /etc/swim/conf.d
        stat -c '%a %n' /etc/swim/swim.toml /var/lib/swim /var/lib/swim/keyring"#;
    let printed = succeeded(&command.args(["sh", "-ec", script, "sh", SWIM]).output().unwrap());
    for part in [
        "a file in /etc/swim/conf.d contradicts `bind = \"eth0\"`",
        "wrote /var/lib/swim/keyring\nwrote /etc/swim/swim.toml\nNext, run:\nsudo systemctl enable",
        "kept /var/lib/swim/keyring\nkept /etc/swim/swim.toml\n",
        "644 /etc/swim/swim.toml\n700 /var/lib/swim\n600 /var/lib/swim/keyring\n",
    ] {
        assert!(printed.contains(part), "{printed}");
    }
}
