//! Tests of an agent that is process 1 of a container.
#![cfg(target_os = "linux")]

use std::fs;
use std::process::Command;

use crate::common::skip::skipped;
use crate::common::{Agent, until};

/// Returns the children of a process with their states, such as `Z` for a zombie.
fn children(parent: u32) -> Vec<(u32, String)> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").expect("a list of processes").flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else { continue };
        // The process may have ended.
        let Ok(stat) = fs::read_to_string(entry.path().join("stat")) else { continue };
        let (_, fields) = stat.rsplit_once(") ").expect("its name is in parentheses");
        let fields: Vec<&str> = fields.split(' ').collect();
        if fields[1] == parent.to_string() {
            found.push((pid, fields[0].to_owned()));
        }
    }
    found
}

#[test]
fn process_1_reaps_orphans_only() {
    let container = |program: &str| {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--pid", "--fork", "--kill-child", program]);
        command
    };
    if !container("true").output().is_ok_and(|output| output.status.success()) {
        skipped("this system permits no process namespaces");
        return;
    }
    // Each command leaves an orphan that ends later. The agent needs the command's exit status.
    let handler = "user=while kill -0 $$ 2> /dev/null; do sleep 0.05; done & exit 3";
    let mut command = container(env!("CARGO_BIN_EXE_swim"));
    command.args(["agent", "--name", "n1", "--bind", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"]);
    command.args(["--event-handler", handler]);
    let agent = Agent::of("n1", command);
    let outside = agent.process.pid().as_raw_nonzero().get().cast_unsigned();
    let first = children(outside)[0].0;
    for _ in 0..10 {
        agent.ok(&["event", "e"]);
    }
    let statuses = || agent.process.stderr().matches("ended with exit status: 3").count();
    until("all commands have ended", || statuses() == 10);
    until("no zombies are left", || children(first).is_empty());
}
