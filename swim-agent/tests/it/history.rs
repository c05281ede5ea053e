//! Tests of the history that an agent keeps of members and of suspicions about itself.
#![cfg(unix)]

use rustix::process::Signal;
use serde_json::Value;

use crate::common::{
    Agent, KILLED_IS_SILENT, Process, assert_fails, stderr, succeeded, text, until,
};
use crate::http::{ask, read, stream};

/// Returns the incidents of one type in an answer, the latest first.
fn of_kind(body: &Value, list: &str, kind: &str) -> Vec<Value> {
    let incidents = body[list].as_array().expect("a list of incidents").iter();
    incidents.filter(|incident| incident["type"] == kind).cloned().collect()
}

#[test]
fn death_history_names_accuser_reason_and_probe() {
    let [a, b, mut c] = Agent::group(["a", "b", "c"], &["--meta", "zone=z1", KILLED_IS_SILENT]);
    c.process.kill();
    for agent in [&a, &b] {
        agent.until_states("a:alive b:alive c:dead");
    }
    let detail = a.json(&["info", "c"]);
    assert_eq!((&detail["agent"], &detail["member"]["state"]), (&"a".into(), &"dead".into()));
    let died = &of_kind(&detail, "history", "died")[0];
    assert_eq!(died["address"], c.gossip.to_string());
    assert!(died["age_ms"].as_u64().unwrap() < 60_000 && text(&died["time"]).ends_with('Z'));
    // One of the two agents suspected the member first and has the details of the failed probe.
    let kind = |kind| {
        let of = |agent: &&Agent| of_kind(&agent.json(&["info", "c"]), "history", kind);
        [&a, &b].iter().flat_map(of).next().unwrap_or_else(|| panic!("no agent reports {kind}"))
    };
    let suspected = kind("suspected");
    assert!(["a", "b"].contains(&text(&suspected["by"]).as_str()), "{suspected}");
    let probe = &kind("probe_failed")["probe"];
    assert!(!probe["pings_ms"].as_array().unwrap().is_empty(), "{probe}");
    let relay = &probe["relays"][0];
    assert!(["a", "b"].contains(&text(&relay["name"]).as_str()), "{probe}");
    assert!(["nack", "nothing"].contains(&text(&relay["said"]).as_str()), "{probe}");
    assert!(["failing", "waiting"].contains(&text(&probe["stream"]["state"]).as_str()), "{probe}");
    let words = a.ok(&["info", "c"]);
    assert!(
        words.contains("state                 dead") && words.contains("\nhistory\n"),
        "{words}"
    );
    let accusations = a.json(&["info"]);
    assert!(of_kind(&accusations, "accusations", "died").iter().any(|it| it["name"] == "c"));
    assert!(a.ok(&["info"]).contains("\naccusations "));
    let itself = a.json(&["info", "a"]);
    assert_eq!(itself["member"]["metadata"]["zone"], "z1");
    assert!(itself["member"]["last_seen"].is_null(), "an agent does not probe itself");
}

#[test]
fn agent_remembers_suspicions_about_itself() {
    let a = Agent::start("a", &[]);
    let b = Agent::join("b", &a);
    // An agent that stops during its join raises its incarnation before it reads the accusation.
    until("the join is over, and both have probed", || {
        let has_probed = |agent: &Agent, name: &str| {
            agent.members().get(name).is_some_and(|it| it["round_trip_ms"].is_number())
        };
        b.json(&["info"])["ready"] == true && has_probed(&a, "b") && has_probed(&b, "a")
    });
    b.process.signal(Signal::STOP);
    // A shorter pause does not count as a standstill.
    until("b has been dead for two seconds", || {
        let member = &a.members()["b"];
        member["state"] == "dead" && member["age_ms"].as_u64() >= Some(2_000)
    });
    b.process.signal(Signal::CONT);
    until("b is back", || a.states() == "a:alive b:alive");
    until("b knows its accuser", || {
        of_kind(&b.json(&["info"]), "accusations", "refuted").iter().any(|it| it["by"] == "a")
    });
    let info = b.json(&["info"]);
    assert!(info["standstill"]["lasted_ms"].as_u64().unwrap() >= 1_000, "{}", info["standstill"]);
    let words = b.ok(&["info"]);
    assert!(words.contains("b accused via a"), "{words}");
    assert!(
        words.lines().any(|it| it.starts_with("last pause") && it.ends_with(" ago")),
        "{words}"
    );
    until("its log says so", || {
        let log = b.process.stderr();
        let warned = |it: &str| it.contains(" WARN ") && it.contains("this agent stood still for");
        log.lines().any(warned) && log.contains("a has sent a report that this agent is suspect")
    });
    let back = of_kind(&a.json(&["info", "b"]), "history", "joined");
    assert!(!back.is_empty(), "the return is in the history of a");
}

#[test]
fn unknown_or_unusual_member_names_are_answered() {
    let odd = "a/b ?#%2F\u{e9}\n";
    let a = Agent::start(odd, &[]);
    assert_eq!(a.json(&["info", odd])["member"]["name"], odd);
    assert!(a.ok(&["info", odd]).contains("a/b ?#%2F\u{e9}\\n"));
    assert_fails(&a.run(&["info", "nobody"]), 1, "\"nobody\"");
    let long = "n".repeat(100_000);
    assert_fails(&a.run(&["info", &long]), 2, "100000 bytes");
    assert_fails(&a.run(&["info", ""]), 2, "0 bytes");
    assert_fails(&a.run(&["info", "a", "--explain"]), 2, "--explain");
    assert_fails(&a.run(&["info", "a", "b"]), 2, "'b'");
    assert_fails(
        &crate::common::run(&["info", "a", "--http-addr", "127.0.0.1:1"]),
        3,
        "127.0.0.1:1",
    );
}

#[test]
fn quick_restart_appears_in_history_and_log() {
    let place = tempfile::tempdir().unwrap();
    let directory = place.path().to_str().unwrap();
    let [a, c] = Agent::group(["a", "c"], &[KILLED_IS_SILENT]);
    let seed = a.gossip.to_string();
    let mut b = Agent::start("b", &["--join", &seed, "--data-dir", directory]);
    for agent in [&a, &b, &c] {
        agent.until_states("a:alive b:alive c:alive");
    }
    let monitor = Process::start(a.command(&["monitor"]));
    until("the monitor watches", || monitor.stderr().contains("watching a at"));
    // The agent sends no leave message and returns before another member has detected its death.
    b.process.kill();
    let bind = b.gossip.to_string();
    let args = ["--join", &seed, "--data-dir", directory, "--bind", &bind];
    b = Agent::start("b", &args);
    for agent in [&a, &c] {
        until("the restart is in the history", || {
            let detail = agent.json(&["info", "b"]);
            detail["history"].as_array().unwrap().iter().any(|it| it["reason"] == "restarted")
        });
        until("the restart is logged", || agent.process.stderr().contains("restarted"));
    }
    until("the monitor shows the restart", || monitor.stdout().contains("(restarted)"));
    drop(b);
}

/// Sends more user events than the agent stores.
fn flood(agent: &Agent) {
    let json = [("content-type", "application/json")];
    for _ in 0..520 {
        assert_eq!(ask(agent, "POST", "/v1/event", &json, r#"{"name":"purge"}"#).0, 200);
    }
}

/// Returns the events of the last hour, and the statement on their completeness.
fn last_hour(agent: &Agent, args: &[&str]) -> (String, String) {
    let output = agent.run(&[&["monitor", "--since=1h"], args].concat());
    (succeeded(&output), stderr(&output))
}

#[test]
fn user_events_displace_no_death() {
    let [a, mut b] = Agent::group(["a", "b"], &[]);
    a.until_synced();
    let start = read(stream(&a, "/v1/events?since_ms=0&services=true", &[]).unwrap(), 1).remove(0);
    b.ok(&["service", "add", "shop", "--port=80"]);
    until("a has the service", || last_hour(&a, &[]).0.contains("shop on b"));
    b.process.kill();
    until("it has failed", || last_hour(&a, &[]).0.contains("-> critical"));
    flood(&a);

    let (events, statement) = last_hour(&a, &[]);
    assert!(events.contains("-> dead") && events.matches("purge").count() == 512, "{events}");
    assert!(statement.contains("when the agent started, except:"), "{statement}");
    assert!(statement.contains("\"user\" events are missing until"), "{statement}");
    let (events, statement) = last_hour(&a, &["--service=SHOP", "--format=json"]);
    let is_of_shop = |line| serde_json::from_str::<Value>(line).unwrap()["service"] == "shop";
    assert!(events.contains("critical") && events.lines().all(is_of_shop), "{events}");
    assert!(!statement.contains("missing"), "{statement}");
    let (events, statement) = last_hour(&a, &["--member=b"]);
    assert!(events.contains("-> dead") && events.contains("shop") && !events.contains("purge"));
    assert!(!statement.contains("missing"), "{statement}");

    // A page that was hidden meanwhile resumes like this.
    let path = "/v1/events?since_ms=3600000&services=true&once=true&backlog=5";
    let resumed = stream(&a, path, &[("last-event-id", &start.0)]).unwrap();
    let resumed = std::io::read_to_string(resumed).unwrap();
    assert!(resumed.contains(r#""type":"died""#) && !resumed.contains("missed"), "{resumed}");
    assert_eq!(resumed.matches("purge").count(), 5);
}

#[test]
fn filters_apply_to_backlog_and_live_events() {
    let a = Agent::start("a", &[]);
    a.until_synced();
    for name in ["first", "second"] {
        a.ok(&["event", name]);
    }
    let of_member = Process::start(a.command(&["monitor", "--member=a", "--backlog=1"]));
    let of_service = Process::start(a.command(&["monitor", "--service=web"]));
    until("both watch", || {
        [&of_member, &of_service].iter().all(|it| it.stderr().contains("watch"))
    });
    assert!(of_service.stderr().contains("so far, the agent knows no service named \"web\""));
    let _b = Agent::join("b", &a);
    a.until_states("a:alive b:alive");
    for name in ["other", "web"] {
        a.ok(&["service", "add", name, "--port=80"]);
    }
    until("both have it", || {
        [&of_member, &of_service].iter().all(|it| it.stdout().contains("web"))
    });
    let events = of_member.stdout();
    assert!(events.contains("second") && events.contains("other on a"), "{events}");
    assert!(!events.contains("first") && !events.contains("joined"), "{events}");
    assert!(of_service.stdout().lines().all(|it| it.contains("web on a")));
}

#[test]
fn misspelt_name_is_no_empty_history() {
    let a = Agent::start("a", &[]);
    assert_fails(&a.run(&["monitor", "--since=1h", "--member=x"]), 1, "no member named \"x\"");
    assert_fails(&a.run(&["monitor", "--since=1h", "--service=x"]), 1, "no service named \"x\"");
    assert_fails(&a.run(&["monitor", "--since=2"]), 2, "--since");
    assert_fails(&a.run(&["monitor", "--since=1h", "--backlog=1"]), 2, "--backlog");
    let output = a.run(&["monitor", "--since=0s", "--member=a"]);
    assert_eq!(succeeded(&output), "");
    assert!(stderr(&output).starts_with("no events\ncomplete since"), "{output:?}");
}

#[test]
fn flapping_member_keeps_its_deaths() {
    let a = Agent::start("a", &[]);
    let deaths = || of_kind(&a.get("/v1/members/b"), "history", "died").len();
    let mut b = Agent::join("b", &a);
    a.until_states("a:alive b:alive");
    let flags = ["--bind".to_owned(), b.gossip.to_string(), format!("--join={}", a.gossip)];
    b.process.kill();
    a.until_states("a:alive b:dead");
    // The node itself keeps 16 incidents of a member.
    for _ in 0..9 {
        let mut b = Agent::start("b", &flags.each_ref().map(String::as_str));
        a.until_states("a:alive b:alive");
        b.process.signal(Signal::TERM);
        b.process.wait();
        until("it is gone", || !a.states().contains("b:alive"));
    }
    assert!(deaths() >= 1);
    let words = a.ok(&["info", "b"]);
    assert!(words.contains("  died  ") && words.contains("\n  complete since "), "{words}");
    assert!(words.contains("\"probe_failed\" events are missing until"), "{words}");
}

#[test]
fn pause_is_a_gap_in_the_history() {
    let [a, b] = Agent::group(["a", "b"], &[]);
    let live = stream(&b, "/v1/events?member=nobody", &[]).unwrap();
    b.process.signal(Signal::STOP);
    until("b has been dead for two seconds", || {
        let member = &a.members()["b"];
        member["state"] == "dead" && member["age_ms"].as_u64() >= Some(2_000)
    });
    b.process.signal(Signal::CONT);
    until("it says so", || last_hour(&b, &[]).1.contains("the agent was paused from"));
    let (_, update) = read(live, 2).remove(1);
    assert_ne!(update["complete"]["gaps"], Value::Array(Vec::new()), "{update}");
}
