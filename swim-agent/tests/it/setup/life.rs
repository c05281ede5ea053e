//! The life of a cluster of five hosts, in which no host is special.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;

use crate::common::skip::skipped;
use crate::common::*;

/// A host with its own name and home. A port of loopback stands for its address.
struct Machine {
    name: &'static str,
    home: PathBuf,
    /// The path of its `/etc/machine-id`.
    id_file: String,
    port: u16,
    agent: Option<Agent>,
}

impl Machine {
    fn new(name: &'static str) -> Self {
        let (home, port) = (directory(&format!("life-{name}")), free_port());
        let id_file = file(&format!("life-{name}.id"), &format!("{port:032x}\n"));
        Self { name, home, id_file, port, agent: None }
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = unshare(&["--uts", "--mount"]).expect("it has worked before");
        // With the unit of this machine, root would write to `/etc/swim`.
        let script = r#"
            for units in /lib/systemd /usr/lib/systemd /etc/systemd; do
                [ ! -e $units/system/swim.service ] || mount -t tmpfs none $units
            done
            mount --bind "$ID_FILE" /etc/machine-id
            hostname "$0"
            exec "$@""#;
        command.args(["sh", "-ec", script, self.name, SWIM]).args(args);
        command.env("HOME", &self.home).env("ID_FILE", &self.id_file);
        command.env_remove("SWIM_EPHEMERAL").env_remove("SWIM_ALLOW_PLAINTEXT");
        if let Some(agent) = &self.agent {
            command.env("SWIM_HTTP_ADDR", agent.http.to_string());
        }
        command
    }

    fn init(&self, source: &[&str]) -> Command {
        let mut command = self.command(&["init", &format!("--bind=127.0.0.1:{}", self.port)]);
        command.args(source);
        command
    }

    fn invite(&self) -> String {
        succeeded(&self.command(&["invite"]).output().unwrap())
    }

    fn accept(&self, invitation: &str) -> String {
        let input = self.home.join("invitation");
        fs::write(&input, invitation).unwrap();
        let mut command = self.init(&["--invitation", "-"]);
        succeeded(&command.stdin(File::open(input).unwrap()).output().unwrap())
    }

    fn start(&mut self) {
        let mut command = self.command(&["agent", "--http-addr=127.0.0.1:0", "--config"]);
        command.arg(self.home.join(".config/swim/swim.toml"));
        self.agent = Some(Agent::of(self.name, command));
    }

    fn stop(&mut self) {
        let mut agent = self.agent.take().unwrap();
        agent.process.signal(Signal::TERM);
        assert!(agent.process.wait().success());
    }

    /// Loses the disk, and sets the host up again.
    fn rebuild(&mut self, invitation: &str) {
        if let Some(mut agent) = self.agent.take() {
            agent.process.kill();
        }
        fs::remove_dir_all(&self.home).unwrap();
        fs::create_dir(&self.home).unwrap();
        self.accept(invitation);
        self.start();
    }

    fn agent(&self) -> &Agent {
        self.agent.as_ref().unwrap()
    }
}

/// Waits until each host is ready, and lists exactly these hosts as alive.
fn until_whole(machines: &[Machine]) {
    let mut expected = Vec::from_iter(machines.iter().map(|it| format!("{}:alive", it.name)));
    expected.sort();
    for machine in machines {
        until(&format!("{} is ready with {expected:?}", machine.name), || {
            let states = machine.agent().states();
            states.split(' ').filter(|it| it.ends_with(":alive")).eq(&expected)
                && machine.agent().run(&["ready"]).status.success()
        });
    }
}

fn rotate_key(machine: &Machine) {
    let (agent, file) = (machine.agent(), machine.home.join("new.key").display().to_string());
    let old = text(&agent.json(&["keys", "list"])["keys"][0]["id"]);
    let new = succeeded(&run(&["keygen", "--out", &file]));
    for step in [&["install", "--key-file", &file][..], &["use", new.trim()], &["rm", &old]] {
        let args = [&["keys"], step].concat();
        until(&format!("{args:?} succeeds"), || agent.run(&args).status.success());
    }
}

#[test]
fn any_host_can_be_retired_rebuilt_or_renamed() {
    if unshare(&["--uts", "--mount"]).is_none() {
        return;
    }
    let mut all = Vec::from(["a", "b", "c", "d", "e"].map(Machine::new));
    if !all[0].command(&["version"]).output().unwrap().status.success() {
        return skipped("it needs `hostname`, and a file /etc/machine-id that it can mount over");
    }
    succeeded(&all[0].init(&["--cluster=production"]).output().unwrap());
    all[0].start();
    let oldest_invitation = all[0].invite();
    for at in 1..all.len() {
        all[at].accept(&all[at - 1].invite());
        all[at].start();
        until_whole(&all[..=at]);
    }
    all[4].agent().ok(&["service", "add", "web", "--port", "80"]);
    all[4].agent().store_metadata(&["rack=r1"]);

    all.remove(0).stop();
    until_whole(&all);
    all[0].agent().ok(&["force-leave", "--prune", "a"]);
    rotate_key(&all[0]);

    // The first inviter is `b`, whose only seed is the retired host.
    for (rebuilt, inviter) in [(1, 0), (2, 3)] {
        let invitation = all[inviter].invite();
        all[rebuilt].rebuild(&invitation);
        until_whole(&all);
    }

    all[3].stop();
    all[3].name = "renamed";
    all[3].start();
    until_whole(&all);

    let fresh_invitation = all[3].invite();
    for machine in &all {
        for invitation in [&oldest_invitation, &fresh_invitation] {
            assert!(!machine.accept(invitation).contains("wrote"), "{}", machine.name);
        }
    }

    all.iter_mut().for_each(Machine::stop);
    all.iter_mut().for_each(Machine::start);
    until_whole(&all);
    for machine in &all {
        until("the renamed host has its data", || {
            let services = stdout(&machine.agent().run(&["services", "web"]));
            services.contains("renamed")
                && machine.agent().members()["renamed"]["metadata"]["rack"] == "r1"
        });
    }
}
