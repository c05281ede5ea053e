//! Tests of the log lines that say which client has changed what.
#![cfg(all(target_os = "linux", feature = "catalog"))]

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use crate::common::{Agent, directory, file, quoted, run, succeeded, swim, toml_string, until};
use crate::json_log::parse;

const SECRET: &str = "s3cr3t";

fn start(name: &str, args: &[&str]) -> Agent {
    Agent::start(name, &[&["--log-format", "json"], args].concat())
}

/// Returns the end of the name that the log has for the user of this test.
fn own_user() -> String {
    format!("uid {}", rustix::process::geteuid().as_raw())
}

/// Runs a command twice. The repetition changes nothing, and may fail.
fn twice(agent: &Agent, args: &[&str]) {
    agent.ok(args);
    agent.run(args);
}

/// Returns the messages and other fields of the lines that name a client, which must be this user.
fn changes(agent: &Agent) -> Value {
    // All earlier lines are written before this one.
    agent.ok(&["meta", "set", "end-of-test=1"]);
    agent.until_log("end-of-test");
    let log = agent.process.stderr();
    assert!(!log.contains(SECRET), "{log}");
    let mut lines = Vec::new();
    for mut line in parse(&log) {
        let fields = line.as_object_mut().unwrap();
        let Some(client) = fields.remove("client") else { continue };
        assert!(client.as_str().unwrap().trim_end_matches(')').ends_with(&own_user()), "{client}");
        fields
            .retain(|key, _| !["timestamp", "level", "target", "span", "spans"].contains(&&**key));
        lines.push(line);
    }
    assert_eq!(lines.pop().unwrap()["set"], "end-of-test");
    lines.into()
}

#[test]
fn each_change_has_one_line() {
    let agent = start("a", &["--meta", "role=web"]);
    let (id, check) = ("web \"1\"", format!("http://127.0.0.1:1/?token={SECRET}"));
    let secret = format!("password={SECRET}");
    for command in [
        &["service", "add", "web", "--id", id, "--meta", &secret][..],
        &["service", "add", "web", "--id", id, "--check-http", &check],
        &["service", "maintenance", id, "on"],
        &["service", "maintenance", id, "on", "--reason", "two\nlines"],
        &["service", "maintenance", id, "off"],
        &["service", "rm", id],
        &["service", "add", "job", "--check-ttl", "1h"],
        &["service", "pass", "job"],
        &["kv", "set", "password", SECRET],
        &["maintenance", "on", "--reason", "reboot"],
        &["maintenance", "off"],
        &["meta", "set", "role=web"],
        &["meta", "set", "role=web", "zone=a", &secret],
        &["meta", "rm", "zone", "unknown"],
    ] {
        twice(&agent, command);
    }
    assert!(!agent.run(&["meta", "set", "swim.reserved=1"]).status.success());
    assert!(!agent.run(&["service", "maintenance", "unknown", "on"]).status.success());
    let expected = json!([
        {"message": "service is added", "service": id, "name": "web"},
        {"message": "service is changed", "service": id, "name": "web"},
        {"message": "maintenance is on", "service": id},
        {"message": "maintenance has another reason", "service": id, "reason": "two\nlines"},
        {"message": "maintenance is off", "service": id},
        {"message": "service is removed", "service": id, "name": "web"},
        {"message": "service is added", "service": "job"},
        {"message": "maintenance of the host is on", "reason": "reboot"},
        {"message": "maintenance of the host is off"},
        {"message": "metadata is changed", "set": "password,zone"},
        {"message": "metadata is changed", "removed": "zone"},
    ]);
    assert_eq!(changes(&agent), expected);
}

#[test]
fn end_of_a_failed_deploy_is_logged() {
    let settings = "[[services]]\nname = 'web'\n[[event_handlers]]\nfilter = 'query:deploy'\n\
        command = 'exit 1'\ndrain = 'web'\ndrain_wait = '10ms'";
    let agent = start("a", &["--config", &file("logged-deploy.toml", settings)]);
    until("the deploy has failed", || {
        agent.run(&["query", "deploy"]);
        agent.get("/v1/services").to_string().contains("\"status\":\"maintenance\"")
    });
    twice(&agent, &["service", "maintenance", "web", "off"]);
    assert_eq!(changes(&agent), json!([{"message": "maintenance is off", "service": "web"}]));
}

#[test]
fn changes_by_consuls_api_are_logged() {
    let settings = "consul_listen = ['127.0.0.1:0']\nconsul_writes = true";
    let agent = start("a", &["--config", &file("logged-consul.toml", settings)]);
    let banner = agent.process.stdout();
    let address = banner.lines().find_map(|it| it.strip_prefix("consul: ")).unwrap();
    let service = json!({"Name": "web", "Meta": {"a": SECRET}, "Check": {"TTL": "1h"}}).to_string();
    let check = json!({"Name": "more", "ServiceID": "web", "TTL": "1h"}).to_string();
    for (path, body) in [
        ("service/register", &*service),
        ("check/pass/service:web", ""),
        ("check/register", &check),
        ("service/register", &service),
        ("check/deregister/more", ""),
        ("service/maintenance/web?enable=true&reason=disk", ""),
        ("check/deregister/_service_maintenance:web", ""),
        ("maintenance?enable=true", ""),
        ("check/deregister/_node_maintenance", ""),
        ("service/deregister/web", ""),
    ] {
        for _ in 0..2 {
            let (mut stream, mut answer) = (TcpStream::connect(address).unwrap(), String::new());
            let head = format!("PUT /v1/agent/{path} HTTP/1.0\r\nContent-Length: {}", body.len());
            stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
            stream.read_to_string(&mut answer).unwrap();
            assert!(answer.starts_with("HTTP/1.0 200"), "{path}: {answer}");
        }
    }
    let expected = json!([
        {"message": "service is added", "service": "web"},
        {"message": "service is changed", "service": "web"},
        {"message": "service is changed", "service": "web"},
        {"message": "maintenance is on", "service": "web", "reason": "disk"},
        {"message": "maintenance is off", "service": "web"},
        {"message": "maintenance of the host is on"},
        {"message": "maintenance of the host is off"},
        {"message": "service is removed", "service": "web"},
    ]);
    assert_eq!(changes(&agent), expected);
}

#[test]
fn user_is_named_with_token_or_socket() {
    let token = file("logged.token", SECRET);
    fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).unwrap();
    let place = tempfile::tempdir().unwrap();
    let socket = format!("unix:{}/socket", place.path().display());
    let agent = Agent::start("a", &["--http-token-file", &token, "--http-addr", &socket]);
    for (address, args) in [
        (agent.http.to_string(), &["maintenance", "on", "--reason", "a\nb\x1b"][..]),
        (socket, &["reload"]),
    ] {
        let mut command = swim(args);
        command.env("SWIM_HTTP_ADDR", address).env("SWIM_TOKEN_FILE", &token);
        succeeded(&command.output().unwrap());
    }
    agent.until_log("reloaded");
    let log = agent.process.stderr();
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains(&own_user())));
    assert!(lines.len() == 2 && lines[1].contains("reloaded"), "{log}");
    assert!(lines[0].contains(r#"host is on reason="a\nb\u{1b}" client=""#), "{log}");
    assert!(!log.contains(SECRET), "{log}");
}

#[test]
fn key_change_names_the_user_or_the_member() {
    let place = directory("logged-keys");
    let path = |name: &str| place.join(name).to_str().unwrap().to_owned();
    let generate = |name| succeeded(&run(&["keygen", "--out", &path(name)])).trim().to_owned();
    let (old, new) = (generate("old"), generate("new"));
    let [a, b] = Agent::group_by(["a", "b"], |name, join| {
        fs::copy(path("old"), path(name)).unwrap();
        start(name, &[join, &["--keyring-file", &path(name)]].concat())
    });
    twice(&a, &["keys", "install", "--key-file", &path("new")]);
    twice(&a, &["keys", "use", &new]);
    twice(&a, &["keys", "rm", &old]);
    let messages = [(&new, "installed"), (&new, "used"), (&old, "removed")];
    let messages = messages.map(|(id, done)| format!("key {id} is {done}"));
    assert_eq!(changes(&a), json!(messages.clone().map(|it| json!({"message": it, "by": "a"}))));
    assert_eq!(changes(&b), json!([]));
    let key = fs::read_to_string(path("new")).unwrap();
    for log in [a.process.stderr(), b.process.stderr()] {
        assert!(!log.contains(key.trim().rsplit(':').next().unwrap()), "{log}");
        let mut lines = parse(&log);
        lines.retain(|line| line["message"].as_str().unwrap().starts_with("key "));
        assert!(lines.iter().all(|line| line["by"] == "a"), "{log}");
        assert!(lines.iter().map(|line| &line["message"]).eq(&messages), "{log}");
    }
}

#[test]
fn forced_leave_names_the_user() {
    let [a, mut b] = Agent::group(["a", "b"], &["--log-format", "json"]);
    b.process.kill();
    twice(&a, &["force-leave", "b"]);
    twice(&a, &["force-leave", "--prune", "b"]);
    let line =
        |prune| json!({"message": "member is forced to leave", "member": "b", "prune": prune});
    assert_eq!(changes(&a), json!([line(false), line(true)]));
}

#[test]
fn all_members_log_a_missing_members_removal() {
    let place = directory("logged-removal");
    let start = |name: &str, join: &[&str]| {
        start(name, &[join, &["--data-dir", place.join(name).to_str().unwrap()]].concat())
    };
    let mut agents = Agent::group_by(["a", "b", "c"], start);
    for name in ["a", "b"] {
        until("the members are saved", || {
            swim_cluster::state::read(&place.join(name)).unwrap().members.len() == 2
        });
    }
    // No agent may see the end of another one.
    agents.iter().for_each(|agent| agent.process.signal(rustix::process::Signal::STOP));
    agents.iter_mut().for_each(|agent| agent.process.kill());
    let [a, b] = Agent::group_by(["a", "b"], start);
    twice(&a, &["force-leave", "c"]);
    let mut line = json!({"message": "member is forced to leave", "member": "c", "prune": false});
    assert_eq!(changes(&a), json!([line]));
    b.until_log("forced to leave");
    line["by"] = "a".into();
    let has_fields = |it: &Value| line.as_object().unwrap().iter().all(|(key, of)| it[key] == *of);
    assert_eq!(parse(&b.process.stderr()).into_iter().filter(has_fields).count(), 1);
}

#[test]
fn bystander_logs_an_outage_without_its_output() {
    let works = directory("outage-log").join("works");
    fs::write(&works, "").unwrap();
    let bystander = start("a", &[]);
    let check = format!("echo {SECRET}; test -e {}", quoted(&works));
    let checks =
        format!("[{{ command = {}, interval = '1s', timeout = '1m' }}]", toml_string(check));
    let config = file("outage.toml", &format!("[[services]]\nname = 'billing'\nchecks = {checks}"));
    let _owner = Agent::start("b", &["--config", &config, "--join", &bystander.gossip.to_string()]);
    let line = |message: &str| {
        bystander.until_log(&format!("\"message\":\"{message}\""));
        parse(&bystander.process.stderr()).into_iter().find(|it| it["message"] == message).unwrap()
    };
    line("service is up");
    fs::remove_file(&works).unwrap();
    let down = line("service is down");
    let fields = ["level", "service", "cause", "member"].map(|name| down[name].as_str().unwrap());
    assert_eq!(fields, ["WARN", "billing", "failed check", "b"]);
    fs::write(&works, "").unwrap();
    assert!(line("service is back")["down_for"].is_string());
    assert!(!bystander.process.stderr().contains(SECRET));
}
