//! Tests of how the commands and the event stream show services.
#![cfg(unix)]

use serde_json::{Value, json};

use crate::common::{Agent, Process, assert_fails, file, stderr, until};
use crate::http::{read, stream};

/// Returns the rows of `swim services`, with single spaces.
fn rows(agent: &Agent, args: &[&str]) -> Vec<String> {
    let table = agent.ok(&[&["services"], args].concat());
    table.lines().skip(1).map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

fn until_rows(agent: &Agent, expected: &[&str]) {
    until(&format!("the rows are {expected:?}"), || rows(agent, &[]) == expected);
}

#[test]
fn change_of_health_is_named_on_other_members() {
    let [a, b] = Agent::group(["a", "b"], &[]);
    b.ok(&["service", "add", "shop", "--port=80", "--tag=v2", "--check-ttl=1h"]);
    b.ok(&["service", "pass", "shop"]);
    until_rows(&a, &["shop shop b 127.0.0.1:80 passing v2"]);
    let monitor = |args: &[&str]| Process::start(a.command(&[&["monitor"], args].concat()));
    let (text, json) = (monitor(&[]), monitor(&["--format=json"]));
    let with_services = monitor(&["--format=json", "--services"]);
    b.ok(&["service", "fail", "shop", &format!("--output=disk full {}", "x".repeat(300))]);
    let change = "shop on b  passing -> critical (ttl: disk full x";
    until("the text has it", || text.stdout().contains(change));
    until("the JSON has it", || with_services.stdout().contains(r#""status":"critical""#));
    let info = a.ok(&["info", "b"]);
    let line = "  critical     shop  127.0.0.1:80  tags v2  ttl: disk full x";
    assert!(info.contains(change) && info.contains(line), "{info}");
    assert!([&a, &b].iter().all(|agent| rows(agent, &[])[0].len() < 130));

    // Readers that have not asked for services get none.
    a.ok(&["event", "last"]);
    until("the later event arrives", || json.stdout().contains("last"));
    assert!(!json.stdout().contains("shop"));
    assert!(!a.get("/v1/members/b")["history"].to_string().contains("shop"));
}

#[test]
fn stream_with_services_is_ordered_and_resumes() {
    let a = Agent::start("a", &[]);
    a.until_synced();
    for name in ["one", "two"] {
        a.ok(&["service", "add", name, "--port=1", "--check-ttl=1h"]);
        a.ok(&["service", "fail", name]);
        let latest = || a.get("/v1/members/a")["service_history"][0].clone();
        until("it has failed", || latest()["id"] == name && latest()["status"] == "critical");
        a.ok(&["event", name]);
    }
    let words = |(_, it): &(String, Value)| json!([it["type"], it["name"], it["status"]]);
    let last = read(stream(&a, "/v1/events?services=true&backlog=2", &[]).unwrap(), 2);
    let expected = [json!(["service", null, "critical"]), json!(["user", "two", null])];
    assert_eq!(last.iter().map(words).collect::<Vec<_>>(), expected);
    let after = [("last-event-id", last[0].0.as_str())];
    assert_eq!(read(stream(&a, "/v1/events?services=true", &after).unwrap(), 1), last[1..]);
}

#[test]
fn stream_for_polling_ends_and_resumes() {
    let a = Agent::start("a", &[]);
    a.until_synced();
    a.ok(&["event", "first"]);
    a.ok(&["service", "add", "web", "--port=1"]);
    until("it is stored", || a.get("/v1/members/a")["service_history"][0]["id"] == "web");
    let poll = |headers: &[(&str, &str)]| {
        let body = stream(&a, "/v1/events?services=true&backlog=1&once=true", headers).unwrap();
        std::io::read_to_string(body).unwrap()
    };
    let text = poll(&[]);
    assert!(text.contains("first") && text.contains("web"), "{text}");
    let last_id = text.lines().rev().find_map(|line| line.strip_prefix("id: ")).unwrap();
    assert_eq!(poll(&[("last-event-id", last_id)]).trim(), format!("id: {last_id}"));
}

#[test]
fn service_stays_listed_when_its_last_member_dies() {
    let [a, mut b, mut c] = Agent::group(["a", "b", "c"], &[]);
    b.ok(&["service", "add", "db", "--port=5432"]);
    until_rows(&a, &["db db b 127.0.0.1:5432 passing"]);
    b.process.kill();
    until_rows(&a, &["db db b 127.0.0.1:5432 critical its member is dead"]);
    assert_eq!(a.get("/v1/services")["instances"], json!([]));
    assert!(rows(&a, &["--healthy"]).is_empty());
    assert!(a.ok(&["info"]).contains("1 member dead, 1 service without a live member"));
    assert!(a.ok(&["info"]).contains(" 1, with 0 of 0 instances failing, and 1 service without"));
    let change = "db on b  passing -> critical (its member is dead)";
    until("the history has it", || a.ok(&["info", "b"]).contains(change));
    assert!(a.ok(&["info", "b"]).contains("services\n  critical     db"));
    a.ok(&["force-leave", "b"]);
    until_rows(&a, &[]);

    // The last member is isolated, and keeps its answers for clients.
    c.ok(&["service", "add", "web", "--port=80"]);
    until_rows(&a, &["web web c 127.0.0.1:80 passing"]);
    c.process.kill();
    until_rows(&a, &["web web c 127.0.0.1:80 critical its member is dead"]);
    assert_eq!(a.get("/v1/members/c")["instances"].as_array().unwrap().len(), 1);
    assert!(a.ok(&["info"]).contains(" 1, with 0 of "));
}

#[test]
fn instances_of_any_kind_are_selected_by_tags() {
    let a = Agent::start("a", &[]);
    a.ok(&["service", "add", "db", "--port=5432", "--address=db.example", "--tag=eu"]);
    a.ok(&["service", "add", "job_runner", "--tag=EU", "--tag=a&b", "--check-ttl=1h"]);
    a.ok(&["service", "warn", "job_runner", "--output=slow"]);
    a.ok(&["service", "add", "web", "--port=80"]);
    let all = [
        "db db a db.example:5432 passing eu",
        "job_runner job_runner a 127.0.0.1 warning EU,a&b ttl: slow",
        "web web a 127.0.0.1:80 passing",
    ];
    until_rows(&a, &all);
    assert_eq!(rows(&a, &["--tag=eu"]), all[..2]);
    assert_eq!(rows(&a, &["list", "--tag=eu", "--tag=a&b"]), all[1..2]);
    assert_eq!(a.json(&["services", "--tag=eu"])["instances"], json!([]));
    // Clients read `IP:PORT` from each of these.
    assert_eq!(a.get("/v1/services")["instances"].as_array().unwrap().len(), 1);
}

#[test]
fn maintenance_of_a_host_covers_all_its_services() {
    let [a, b] = Agent::group(["a", "b"], &[]);
    b.ok(&["service", "add", "db", "--port=1"]);
    b.ok(&["service", "maintenance", "db", "on", "--reason=backup"]);
    assert_eq!(
        b.ok(&["maintenance", "on", "--reason=kernel"]).trim(),
        "began the maintenance of b"
    );
    b.ok(&["service", "add", "web", "--port=2"]);
    until("web is out", || {
        rows(&a, &["web"]) == ["web web b 127.0.0.1:2 maintenance whole host: kernel"]
    });
    assert_eq!(b.ok(&["maintenance"]).trim(), "on: kernel");
    assert!(b.ok(&["info"]).contains("this host is in maintenance"));
    assert_fails(&b.run(&["maintenance", "off", "--reason=x"]), 2, "--reason needs `on`");
    assert_fails(&b.run(&["maintenance", "on", "--reason", &"x".repeat(513)]), 1, "512");
    b.ok(&["maintenance", "off"]);
    until_rows(&a, &["db db b 127.0.0.1:1 maintenance backup", "web web b 127.0.0.1:2 passing"]);
    assert_eq!(b.json(&["maintenance"]), json!({"on": false, "reason": ""}));
}

#[test]
fn commands_show_what_the_next_one_needs() {
    let (agent, id) = (Agent::start("a", &[]), "payment-gateway-service-production-eu-west-8080");
    let header = format!("--check-header=@{}", file("bom-headers", "\u{feff}X-Key: 1\r\n"));
    agent.ok(&["service", "add", "pay", "--id", id, "--check-http=http://127.0.0.1:1", &header]);
    until("the whole ID is listed", || agent.ok(&["services"]).contains(id));
    agent.ok(&["maintenance", "on"]);
    let output = agent.run(&["service", "maintenance", id, "off"]);
    assert!(stderr(&output).contains("`swim maintenance off`"), "{output:?}");
}
