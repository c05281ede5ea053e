//! Tests of an agent that is process 1 of a container.
#![cfg(target_os = "linux")]

use crate::common::process_table::children;
use crate::common::{Agent, SWIM, unshare, until};

#[test]
fn process_1_reaps_orphans_only() {
    let Some(mut command) = unshare(&["--pid", "--fork", "--kill-child"]) else { return };
    // Each command leaves an orphan that ends later. The agent needs the command's exit status.
    let handler = "user=while kill -0 $$ 2> /dev/null; do sleep 0.05; done & exit 3";
    command.arg(SWIM);
    command.args(["agent", "--name", "n1", "--bind", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"]);
    command.args(["--event-handler", handler]);
    let agent = Agent::of("n1", command);
    let first = children(agent.process.pid())[0];
    for _ in 0..10 {
        agent.ok(&["event", "e"]);
    }
    let statuses = || agent.process.stderr().matches("ended with exit status: 3").count();
    until("all commands have ended", || statuses() == 10);
    until("no zombies are left", || children(first).is_empty());
}
