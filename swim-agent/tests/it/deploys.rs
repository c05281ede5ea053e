//! Tests of rolling deploys: handlers with `drain`, `swim deploy` and `swim query --service`.
#![cfg(unix)]

mod hosts_that_are_out;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use rustix::process::{Pid, Signal};
use serde_json::{Value, json};

use crate::common::process_table::has_ended;
use crate::common::{
    Agent, LONG_SUSPICIONS, Process, assert_fails, directory, file, handler_table, quoted, read,
    run, shell_in, shell_until, stderr, stdout, succeeded, text, toml_string, until,
};

/// Hosts of `web`. Its check passes while the version begins with `v`, and runs only once an hour.
/// The payload of a deploy is a command that prints the version.
struct Site {
    place: PathBuf,
}

impl Site {
    fn new(name: &str) -> Self {
        Self { place: directory(name) }
    }

    fn configure(&self, name: &str, has_service: bool, settings: &str) {
        let update = "echo $SWIM_SELF_NAME >> log; version=$(eval \"$(cat)\") || exit; \
                      echo $version > $SWIM_SELF_NAME.version";
        let keys = format!("filter = 'query:deploy'\ndrain = 'web'\n{settings}");
        let mut text = LONG_SUSPICIONS.to_owned();
        text += &handler_table(&shell_in(&self.place, update), &keys);
        if has_service {
            let check = toml_string(format!("grep -q ^v {}", quoted(self.version_file(name))));
            text += "[[services]]\nname = 'web'\nport = 80\n";
            text += &format!("checks = [{{ command = {check}, interval = '1h', timeout = '1m' }}]");
        }
        fs::write(self.path(&format!("{name}.toml")), text).unwrap();
    }

    fn start(&self, name: &str, args: &[&str]) -> Agent {
        let [config, data] = [&format!("{name}.toml"), name].map(|it| self.path(it));
        let own = ["--config", config.to_str().unwrap(), "--data-dir", data.to_str().unwrap()];
        Agent::start(name, &[&own, args].concat())
    }

    fn hosts<const N: usize>(&self, names: [&str; N], settings: &str) -> [Agent; N] {
        let agents = Agent::group_by(names, |name, join| {
            fs::write(self.version_file(name), "v1\n").unwrap();
            self.configure(name, true, settings);
            self.start(name, join)
        });
        agents.iter().for_each(|agent| until_states(agent, &["passing"; N]));
        agents
    }

    fn path(&self, name: &str) -> PathBuf {
        self.place.join(name)
    }

    fn version_file(&self, name: &str) -> PathBuf {
        self.path(&format!("{name}.version"))
    }

    fn log(&self) -> String {
        read(&self.path("log")).replace('\n', "")
    }
}

const AT_ONCE: &str = "drain_wait = '0s'\ntimeout = '5m'";
const RUN: [&str; 4] = ["query", "deploy", "--service=web", "--timeout=10m"];

fn deploy(agent: &Agent, payload: &str, args: &[&str]) -> Output {
    agent.run(&[&RUN[..], &[payload], args].concat())
}

/// Starts a deploy of `v2` whose command waits for the file `go`.
fn start_slow_deploy(agent: &Agent) -> Process {
    let payload = format!("{}; echo v2", shell_until("[ -e go ]"));
    Process::start(agent.command(&[&RUN[..], &[&payload, "--batch=1"]].concat()))
}

/// Waits until the instances have these reasons of maintenance, or else these statuses.
fn until_states(agent: &Agent, expected: &[&str]) {
    let state =
        |it: &Value| text(&it[if it["status"] == "maintenance" { "reason" } else { "status" }]);
    until(&format!("{} lists {expected:?}", agent.name), || {
        let body = agent.get("/v1/services");
        Vec::from_iter(body["instances"].as_array().unwrap().iter().map(state)) == expected
    });
}

fn touch(path: &Path) {
    fs::write(path, "").unwrap();
}

#[test]
fn good_version_repairs_a_broken_one() {
    let site = Site::new("deploy-repair");
    let [a, _b, _c] = site.hosts(["a", "b", "c"], AT_ONCE);
    let failed = deploy(&a, "exit 3", &["--batch=1", "--skip=a", "--format=json"]);
    let reason = "deploy failed: command ended with exit status: 3";
    assert_fails(&failed, 1, &format!("b: {reason}, and web stays out"));
    let last: Value = serde_json::from_str(stdout(&failed).lines().last().unwrap()).unwrap();
    assert_eq!((&last["reasons"], &last["not_started"]), (&json!({"b": "failed"}), &json!(["c"])));
    until_states(&a, &["passing", reason, "passing"]);
    let problems = a.get("/v1/info")["problems"].to_string();
    assert!(problems.contains("1 service with a failed deploy"), "{problems}");

    // Without a wait, `c` could still see both others as out.
    let printed = succeeded(&deploy(&a, "echo v2", &["--batch=1", "--skip=c"]));
    assert!(printed.starts_with("batch 1 of 2: b\n"), "{printed}");
    until_states(&a, &["passing"; 3]);
    assert_eq!((site.log(), read(&site.version_file("a"))), ("bba".to_owned(), "v2\n".to_owned()));
    let log = a.until_log("deploy: done");
    for step in ["took the service out", "runs the command", "waits for the checks", "and back"] {
        assert_eq!(log.matches(step).count(), 1, "{step}: {log}");
    }
    assert!(!log.contains("echo v2"), "{log}");
}

#[test]
fn failing_check_keeps_the_instance_out() {
    let site = Site::new("deploy-check");
    let other = handler_table("exit 1", "filter = 'query:other'");
    let [a] = site.hosts(["a"], &format!("drain_wait = '0s'\ntimeout = '3s'\n{other}"));
    assert_fails(&deploy(&a, "echo broken", &[]), 1, "after 3s, and web stays out");
    assert!(stderr(&a.run(&["maintenance", "off"])).contains("web stays out"));
    assert_fails(&a.run(&["query", "other", "--timeout=1m"]), 1, "its log has the details");
    a.ok(&["service", "maintenance", "web", "off"]);
    until("it has no mark", || !a.ok(&["services"]).contains("maintenance"));
}

#[test]
fn second_deploy_and_last_instance_are_refused() {
    let site = Site::new("deploy-refusals");
    let [a, b] = site.hosts(["a", "b"], AT_ONCE);
    let mut first = start_slow_deploy(&a);
    until_states(&b, &["deploy in progress", "passing"]);
    assert_fails(&deploy(&b, "echo v3", &["--batch=1"]), 1, "a: another deploy");
    assert_fails(&deploy(&b, "echo v3", &["--member=b"]), 1, "swim service maintenance ID on");
    touch(&site.path("go"));
    until("the first host is done", || first.stdout().contains("answer    a"));
    first.wait();
    assert_eq!(read(&site.version_file("a")), "v2\n");
}

#[test]
fn mark_outlasts_a_killed_agent() {
    let site = Site::new("deploy-kill");
    let [mut a] = site.hosts(["a"], AT_ONCE);
    let _first = start_slow_deploy(&a);
    let has_process = || read(&site.path("a/services.extended.json")).contains("process");
    until("the command runs", || {
        site.log() == "a" && (has_process() || !cfg!(target_os = "linux"))
    });
    a.process.kill();
    let a = site.start("a", &[]);
    until("it says why", || a.ok(&["services"]).contains("deploy failed: the agent has stopped"));
    a.until_synced();
    if has_process() {
        assert_fails(&deploy(&a, "echo v3", &[]), 1, "another deploy");
    }
    touch(&site.path("go"));
    until("the next run succeeds", || deploy(&a, "echo v3", &[]).status.success());
    until_states(&a, &["passing"]);
    assert!(!read(&site.path("a/services.extended.json")).contains("deploys"));
}

#[test]
fn stop_before_the_command_leaves_no_mark() {
    let site = Site::new("deploy-stop");
    let [mut a] = site.hosts(["a"], "drain_wait = '10m'");
    let _first = start_slow_deploy(&a);
    a.until_log("took the service out");
    a.process.signal(Signal::TERM);
    assert!(a.process.wait().success());
    until_states(&site.start("a", &[]), &["passing"]);
    assert_eq!(site.log(), "");
}

#[test]
fn command_may_reload_the_agent() {
    let site = Site::new("deploy-reload");
    let [a] = site.hosts(["a"], AT_ONCE);
    site.configure("a", false, "drain_wait = '1ms'\ntimeout = '5m'");
    // The broken version leaves no instance, and the next run must still find its host.
    assert_fails(&deploy(&a, "swim reload; exit 1", &["--batch=1"]), 1, "web stays out");
    until_states(&a, &[]);
    site.configure("a", true, AT_ONCE);
    succeeded(&deploy(&a, "swim reload > /dev/null; echo v2", &["--batch=1"]));
    until_states(&a, &["passing"]);
}

#[test]
fn command_needs_a_stored_mark() {
    let site = Site::new("deploy-disk");
    let [a] = site.hosts(["a"], AT_ONCE);
    fs::create_dir(site.path("a/.services.extended.json.new")).unwrap();
    assert_fails(&deploy(&a, "echo v2", &[]), 1, "its log has the details");
    a.until_log("cannot take the service out");
    until_states(&a, &["passing"]);
    assert_eq!(site.log(), "");
}

#[test]
fn long_output_is_no_failure() {
    let keys = "filter = 'query:deploy'\ndrain = 'web'\ndrain_wait = '0s'";
    let config = file("deploy-output.toml", &handler_table("yes | head -c 2000000", keys));
    let a = Agent::start("a", &["--config", &config]);
    a.ok(&["service", "add", "web", "--port=80"]);
    until_states(&a, &["passing"]);
    a.until_synced();
    succeeded(&deploy(&a, "", &["--batch=1"]));
    assert_fails(
        &a.run(&["query", "deploy", "--service=wbe"]),
        1,
        "no member has the service \"wbe\"",
    );
}

#[test]
fn background_processes_outlive_only_a_success() {
    let place = directory("deploy-background");
    let keys = "filter = 'query:deploy'\ndrain = 'web'\ndrain_wait = '0s'\ntimeout = '5m'";
    let config = file("deploy-background.toml", &handler_table(&shell_in(&place, "sh"), keys));
    let mut a = Agent::start("a", &["--config", &config]);
    a.ok(&["service", "add", "web", "--port=80"]);
    until_states(&a, &["passing"]);
    a.until_synced();
    let server = format!("({}; echo up && touch wrote) & echo $! > id", shell_until("[ -e go ]"));
    assert_fails(&deploy(&a, &format!("{server}; exit 1"), &[]), 1, "web stays out");
    let id = Pid::from_raw(read(&place.join("id")).trim().parse().unwrap()).unwrap();
    until("it has ended", || has_ended(id));
    succeeded(&deploy(&a, &server, &[]));
    a.process.kill();
    touch(&place.join("go"));
    until("it can still write", || place.join("wrote").exists());
}

/// Runs `swim deploy`. The version is a command that prints the one for the check.
fn swim_deploy(agent: &Agent, version: &str, args: &[&str]) -> Output {
    let mut command = agent.command(&[&["deploy", "web", version, "--watch=0s"], args].concat());
    command.env("SUDO_USER", "ana").output().unwrap()
}

/// Waits until the hosts have these records, each as `VERSION/BEFORE/RESULT`.
fn until_records(agent: &Agent, expected: &[&str]) {
    let record = |it: &Value| {
        ["version", "before", "result"].map(|key| it[key].as_str().unwrap_or("")).join("/")
    };
    until(&format!("{} has the records {expected:?}", agent.name), || {
        let body = agent.get("/v1/deploys");
        Vec::from_iter(body["deploys"].as_array().unwrap().iter().map(record)) == expected
    });
}

#[test]
fn failed_run_says_how_to_resume_and_undo() {
    let site = Site::new("deploy-command");
    let [a, mut b] = site.hosts(["a", "b"], AT_ONCE);
    until_records(&a, &["//none"; 2]);
    a.ok(&["deploy", "web", "echo v1", "--record-only"]);
    let version = "[ $SWIM_SELF_NAME = a -o -e go ] && echo v2";
    let failed = swim_deploy(&a, version, &["--format=json"]);
    assert_fails(&failed, 1, "b: command ended with exit status: 1: see the log of the agent b");
    let summary: Value = serde_json::from_str(stdout(&failed).lines().last().unwrap()).unwrap();
    assert_eq!((&summary["succeeded"], &summary["failed"]), (&json!(["a"]), &json!(["b"])));
    let [resume, undo] = ["resume", "undo"].map(|it| text(&summary[it]));
    assert!(resume.starts_with(&format!("swim deploy web '{version}' --if-different --watch 0s")));
    assert!(undo.starts_with("swim deploy web 'echo v1' --if-different"), "{undo}");
    assert!(a.ok(&["info"]).lines().next().unwrap().contains("1 service with a failed deploy"));
    until("the history has it", || a.ok(&["info", "b"]).contains("-> maintenance (deploy failed"));

    b.process.kill();
    let b = site.start("b", &[]);
    until_records(
        &a,
        &["ok", "failed"].map(|it| format!("{version}/echo v1/{it}")).each_ref().map(|it| &**it),
    );
    b.until_synced();
    touch(&site.path("go"));
    let printed = succeeded(&swim_deploy(&a, version, &["--if-different"]));
    assert!(printed.contains("done: 1 host, and 1 had the version already."), "{printed}");
    assert_eq!(site.log(), "abb");
    assert!(a.ok(&["deploys", "web"]).contains("ana@a"));
    assert!(b.until_log("deploy: done").contains("ana@a"));

    succeeded(&deploy(&a, "echo v3", &["--member=a"]));
    until_records(&a, &[&format!("/{version}/ok"), &format!("{version}/echo v1/ok")]);
}

#[test]
fn bystander_logs_each_run_once() {
    let site = Site::new("deploy-bystander");
    let [a, _b] = site.hosts(["a", "b"], AT_ONCE);
    let bystander = Agent::join("c", &a);
    until_records(&bystander, &["//none"; 2]);
    until_records(&a, &["//none"; 2]);
    succeeded(&swim_deploy(&a, "echo v2", &[]));
    bystander.until_log("deploy has finished service=web version=\"echo v2\"");
    assert_fails(&swim_deploy(&a, "false", &["--format=json"]), 1, "exit status: 1");
    bystander.until_log("deploy has failed service=web version=false by=ana@a member=a reason=");
    let log = bystander.process.stderr();
    assert_eq!(
        log.matches("has begun service=web version=\"echo v2\" by=ana@a").count(),
        1,
        "{log}"
    );
    assert!(!log.contains("service is down"), "{log}");
}

#[test]
fn bystander_logs_a_stopped_and_a_killed_step() {
    let site = Site::new("deploy-bystander-ends");
    let [mut a, bystander] = site.hosts(["a", "b"], AT_ONCE);
    until_records(&bystander, &["//none"; 2]);
    until_records(&a, &["//none"; 2]);
    let version = format!("{}; echo v2", shell_until("[ -e go ]"));
    let mut run = Process::start(a.command(&["deploy", "web", &version, "--member=a"]));
    bystander.until_log("deploy has begun");
    run.signal(Signal::TERM);
    run.wait();
    bystander.until_log("deploy has stopped service=web member=a");
    a.process.signal(Signal::KILL);
    a.process.wait();
    touch(&site.path("go"));
    let _a = site.start("a", &[]);
    bystander.until_log("deploy has failed service=web");
}

#[test]
fn signal_spares_a_host_before_its_command() {
    let site = Site::new("deploy-hangup");
    let [a] = site.hosts(["a"], "drain_wait = '10m'");
    until_records(&a, &["//none"]);
    let mut run = Process::start(a.command(&["deploy", "web", "echo v2"]));
    a.until_log("took the service out");
    run.signal(Signal::TERM);
    assert_eq!(run.wait().code(), Some(1));
    assert!(run.stdout().contains("To resume: swim deploy web 'echo v2' --if-different"));
    until_states(&a, &["passing"]);
    until_records(&a, &["//none"]);
    assert_eq!(site.log(), "");
}

#[test]
fn absent_host_is_named_and_gets_no_clients() {
    let site = Site::new("deploy-absent");
    let [a, _b, mut c] = site.hosts(["a", "b", "c"], AT_ONCE);
    until_records(&a, &["//none"; 3]);
    a.ok(&["deploy", "web", "echo v1", "--record-only"]);
    c.process.signal(Signal::TERM);
    c.process.wait();
    until_states(&a, &["passing"; 2]);
    assert_fails(&swim_deploy(&a, "echo v2", &["--member=c"]), 1, "no live host is selected");
    let printed = succeeded(&swim_deploy(&a, "echo v2", &[]));
    assert!(printed.contains("skipped: c (left)"), "{printed}");
    let _c = site.start("c", &[]);
    until_states(&a, &["passing", "passing", "missed a deploy"]);
    assert!(a.ok(&["info"]).lines().next().unwrap().contains("has missed a deploy"));
    assert_eq!(a.get("/v1/sd/prometheus").as_array().unwrap().len(), 3);
    succeeded(&swim_deploy(&a, "echo v2", &["--member=c"]));
    until_states(&a, &["passing"; 3]);
}

#[test]
fn deploy_runs_only_the_handler_of_its_service() {
    let site = Site::new("deploy-two-services");
    let others = ["filter = 'query:deploy'\ndrain = 'api'", "filter = 'query'"];
    let others = others.map(|keys| handler_table(&shell_in(&site.place, "touch other"), keys));
    let [a] = site.hosts(["a"], &format!("{AT_ONCE}\n{}", others.concat()));
    until_records(&a, &["//none"; 2]);
    assert_fails(&deploy(&a, "echo v2", &[]), 1, "would also update api on a");
    assert_fails(&swim_deploy(&a, "echo v2", &["--skip=b"]), 1, "no member is named b");
    assert_fails(&swim_deploy(&a, "v\n", &[]), 2, "printable");
    succeeded(&swim_deploy(&a, "echo v2", &[]));
    until_records(&a, &["//none", "echo v2//ok"]);
    assert!(!site.path("other").exists());

    a.ok(&["service", "add", "db", "--port=1"]);
    until("it refuses", || {
        stderr(&a.run(&["deploy", "db", "v2"])).contains("a: it has no handler")
    });
}

#[test]
fn slow_start_needs_no_short_interval() {
    let site = Site::new("deploy-slow-start");
    let [a] = site.hosts(["a"], AT_ONCE);
    until_records(&a, &["//none"]);
    let mut run = Process::start(a.command(&["deploy", "web", "echo starting", "--watch=0s"]));
    a.until_log("check fails");
    fs::write(site.version_file("a"), "v2").unwrap();
    assert!(run.wait().success());
}

#[test]
fn mistakes_in_drain_are_errors() {
    let good = "filter = 'query:deploy'\ndrain = 'web'";
    for (keys, culprit) in [
        ("drain = 'web'", "only query:NAME"),
        ("filter = 'query'\ndrain = 'web'", "only query:NAME"),
        ("filter = 'query:deploy,user:deploy'\ndrain = 'web'", "only query:NAME"),
        ("filter = 'query:deploy'\ndrain = 'a b'", "is invalid"),
        ("filter = 'query:deploy'\ndrain_wait = '1s'", "needs `drain`"),
        (&format!("{good}\ndrain_wait = '1h'"), "10m"),
        (&format!("{good}\n{}", handler_table("true", good)), "another handler drains"),
    ] {
        let config = file("deploy-mistake.toml", &handler_table("true", keys));
        assert_fails(&run(&["check-config", "--config", &config]), 2, culprit);
    }
}
