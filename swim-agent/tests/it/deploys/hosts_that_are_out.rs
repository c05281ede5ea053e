//! Tests of deploys beside a host that has left, has missed a deploy, stops, or is in maintenance.

use rustix::process::Signal;

use super::{AT_ONCE, Site, start_slow_deploy, swim_deploy, touch, until_records, until_states};
use crate::common::{Agent, Process, assert_fails, shell_until, stderr, succeeded, until};

fn stop(agent: &mut Agent) {
    agent.process.signal(Signal::TERM);
    agent.process.wait();
}

#[test]
fn last_host_stays_while_the_other_reboots() {
    let site = Site::new("deploy-reboot");
    let [a, mut b] = site.hosts(["a", "b"], AT_ONCE);
    until_records(&a, &["//none"; 2]);
    stop(&mut b);
    until_states(&a, &["passing"]);
    assert_fails(&swim_deploy(&a, "echo v2", &[]), 1, "swim force-leave --prune NAME");
    assert_eq!(site.log(), "");
    a.ok(&["force-leave", "--prune", "b"]);
    let output = swim_deploy(&a, "echo v2", &[]);
    succeeded(&output);
    assert!(stderr(&output).contains("a is the only known host"), "{output:?}");
}

#[test]
fn restarted_last_host_stays_beside_a_leaver() {
    let site = Site::new("deploy-two-reboots");
    let [mut a, mut b] = site.hosts(["a", "b"], AT_ONCE);
    let bystander = Agent::join("c", &a);
    until_records(&bystander, &["//none"; 2]);
    stop(&mut b);
    until_states(&bystander, &["passing"]);
    stop(&mut a);
    until_states(&bystander, &[]);
    let _a = site.start("a", &[]);
    until_states(&bystander, &["passing"]);
    until_records(&bystander, &["//none"; 2]);
    assert_fails(&swim_deploy(&bystander, "echo v2", &[]), 1, "last healthy instance");
    assert_eq!(site.log(), "");
}

#[test]
fn only_a_good_version_ends_a_missed_deploy() {
    let site = Site::new("deploy-missed");
    let [a, _b, mut c] = site.hosts(["a", "b", "c"], AT_ONCE);
    until_records(&a, &["//none"; 3]);
    a.ok(&["deploy", "web", "echo v1", "--record-only"]);
    stop(&mut c);
    until_states(&a, &["passing"; 2]);
    a.ok(&["deploy", "web", "echo v2", "--record-only"]);
    let c = site.start("c", &[]);
    let without_c = ["passing", "passing", "missed a deploy"];
    until_states(&a, &without_c);

    // The agent has seen the target of the first run when the second has ended.
    succeeded(&swim_deploy(&a, "echo v2", &["--if-different", "--skip=c"]));
    a.ok(&["deploy", "web", "echo v2", "--record-only", "--member=a"]);
    until_states(&a, &without_c);

    assert_fails(&swim_deploy(&a, "false", &["--member=c", "--format=json"]), 1, "exit status: 1");
    until("it names the remedy", || {
        let output = c.run(&["service", "maintenance", "web", "off"]);
        stderr(&output).contains("swim deploy web VERSION --record-only --member c")
    });
    until_states(&a, &without_c);
    let printed = succeeded(&swim_deploy(&a, "echo v2", &["--if-different"]));
    assert!(printed.contains("c  echo v1 (false failed) -> echo v2"), "{printed}");
    assert!(!printed.contains("maintenance"), "{printed}");
    until_states(&a, &["passing"; 3]);
}

#[test]
fn stop_during_the_command_keeps_it_out() {
    let site = Site::new("deploy-unwatched");
    let [mut a] = site.hosts(["a"], AT_ONCE);
    until_records(&a, &["//none"]);
    let version = format!("{}; echo v2", shell_until("[ -e go ]"));
    let _run = Process::start(a.command(&["deploy", "web", &version]));
    until("the command runs", || site.log() == "a");
    a.process.signal(Signal::TERM);
    a.until_log("the stop waits");
    touch(&site.path("go"));
    a.process.wait();
    until_states(&site.start("a", &[]), &["deploy failed: the agent has stopped"]);
}

#[test]
fn stop_lets_the_step_of_a_query_end() {
    let site = Site::new("deploy-query-stop");
    let [mut a] = site.hosts(["a"], AT_ONCE);
    let _run = start_slow_deploy(&a);
    until("the command runs", || site.log() == "a");
    a.process.signal(Signal::TERM);
    a.until_log("the stop waits");
    touch(&site.path("go"));
    a.process.wait();
    until_states(&site.start("a", &[]), &["passing"]);
}

#[test]
fn summary_names_a_host_in_maintenance() {
    let site = Site::new("deploy-maintenance");
    let [a] = site.hosts(["a"], AT_ONCE);
    until_records(&a, &["//none"]);
    a.ok(&["service", "maintenance", "web", "on", "--reason=bad RAM"]);
    until_states(&a, &["bad RAM"]);
    for args in [&[][..], &["--if-different"]] {
        let printed = succeeded(&swim_deploy(&a, "echo v2", args));
        assert!(printed.contains("a stays in maintenance (bad RAM)"), "{printed}");
    }
}
