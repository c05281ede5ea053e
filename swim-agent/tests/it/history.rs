//! Tests of the history that an agent keeps of members and of suspicions about itself.
#![cfg(unix)]

use crate::common::{Agent, KILLED_IS_SILENT, Process, assert_fails, text, until};
use serde_json::Value;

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
    b.process.signal(rustix::process::Signal::STOP);
    // A shorter pause does not count as a standstill.
    until("b has been dead for two seconds", || {
        let member = &a.members()["b"];
        member["state"] == "dead" && member["age_ms"].as_u64() >= Some(2_000)
    });
    b.process.signal(rustix::process::Signal::CONT);
    until("b is back", || a.states() == "a:alive b:alive");
    until("b knows its accuser", || {
        of_kind(&b.json(&["info"]), "accusations", "refuted").iter().any(|it| it["by"] == "a")
    });
    let info = b.json(&["info"]);
    assert!(info["standstill"]["lasted_ms"].as_u64().unwrap() >= 1_000, "{}", info["standstill"]);
    let words = b.ok(&["info"]);
    assert!(words.contains("b accused by a"), "{words}");
    assert!(
        words.lines().any(|it| it.starts_with("last pause") && it.ends_with(" ago")),
        "{words}"
    );
    until("its log says so", || {
        let log = b.process.stderr();
        let warned = |it: &str| it.contains(" WARN ") && it.contains("this agent stood still for");
        log.lines().any(warned) && log.contains("a reported this agent as suspect or dead")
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
