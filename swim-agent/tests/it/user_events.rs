//! Tests of user events and queries, by the commands and the HTTP API.
#![cfg(unix)]

use std::io::Write as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::common::{
    Agent, Process, assert_fails, eventually, file, long_suspicions, stderr, stdout, swim, text,
    until,
};
use serde_json::{Value, json};

/// Starts four agents that know each other, and report nobody dead. Two of them have `role=db`.
fn cluster(args: &[&str]) -> Vec<Agent> {
    cluster_with_deaths(&[args, &long_suspicions()].concat())
}

/// Starts the same agents with the usual suspicions.
fn cluster_with_deaths(args: &[&str]) -> Vec<Agent> {
    let agents = Agent::group_by(["n1", "n2", "n3", "n4"], |name, join| {
        let role = if matches!(name, "n1" | "n3") { "role=db" } else { "role=web" };
        Agent::start(name, &[args, join, &["--meta", role]].concat())
    });
    for agent in &agents {
        until("metadata has arrived", || {
            agent.members().values().all(|member| member["metadata"]["role"].is_string())
        });
    }
    agents.into()
}

/// Parses the lines of JSON that a command printed.
fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
}

/// Runs a command that contacts an agent, with this standard input.
fn run_with_input(agent: &Agent, args: &[&str], input: &[u8]) -> std::process::Output {
    let mut command = agent.command(args);
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command starts");
    // The command may end before it has read everything.
    let _ = child.stdin.take().expect("a pipe").write_all(input);
    child.wait_with_output().expect("it ends")
}

#[test]
fn event_reaches_every_monitor_once() {
    let agents = cluster(&[]);
    let monitors: Vec<_> = agents
        .iter()
        .map(|agent| {
            let monitor = Process::start(agent.command(&["monitor", "--format", "json"]));
            until("the monitor watches", || monitor.stderr().contains("watching"));
            monitor
        })
        .collect();
    let sent = agents[2].json(&["event", "de ploy\n", "payl\u{f6}ad"]);
    assert_eq!(sent, serde_json::json!({"sent": true, "name": "de ploy\n", "bytes": 8}));
    let output = run_with_input(&agents[0], &["event", "bytes", "-"], b"\xff\x00\xfe");
    assert!(output.status.success(), "{}", stderr(&output));
    let users = |monitor: &Process| {
        let all = lines(&monitor.stdout()).into_iter();
        all.filter(|line| line["type"] == "user").collect::<Vec<_>>()
    };
    for monitor in &monitors {
        until("both are shown", || users(monitor).len() >= 2);
    }
    for agent in &agents {
        until("all copies are sent", || agent.json(&["info"])["events_waiting"] == 0);
    }
    agents[0].ok(&["event", "last"]);
    for monitor in &monitors {
        until("the last event is shown", || monitor.stdout().contains(r#""name":"last""#));
        let printed = users(monitor);
        assert_eq!(printed.len(), 3, "no event arrives twice");
        let deploy = printed.iter().find(|event| event["name"] == "de ploy\n").unwrap();
        assert_eq!(
            (text(&deploy["origin"]), text(&deploy["payload"])),
            ("n3".into(), "payl\u{f6}ad".into())
        );
        let bytes = printed.iter().find(|event| event["name"] == "bytes").unwrap();
        assert_eq!(text(&bytes["payload_base64"]), "/wD+");
    }
}

#[test]
fn monitor_prints_one_line_per_event_or_query() {
    let agent = Agent::start("n1", &[]);
    let monitor = Process::start(agent.command(&["monitor"]));
    until("the monitor watches", || monitor.stderr().contains("watching"));
    agent.ok(&["event", "e", "a\x1bb\nc"]);
    // The query is sent, even if the command gives up on a busy agent.
    agent.run(&["query", "q", "--timeout", "100ms"]);
    until("both are shown", || monitor.stdout().lines().count() == 2);
    let printed = monitor.stdout();
    assert!(printed.contains(r"  user       e  by n1: a\u{1b}b\nc"), "{printed}");
    assert!(printed.contains("  query      q  by n1:"), "{printed}");
}

#[test]
fn unanswered_query_lists_acks_and_times_out() {
    let agents = cluster(&["--event-handler", "query:load=sleep 600"]);
    let args = ["query", "load", "--meta", "role=^d", "--timeout", "1s", "--format", "json"];
    // On a busy machine, an ack may miss the timeout.
    let said = eventually("both acks arrive in time", || {
        let started = Instant::now();
        let said = lines(&stdout(&agents[1].run_until_answered(&args)));
        assert!(started.elapsed() >= Duration::from_secs(1));
        (said.last()?["acks"] == 2).then_some(said)
    });
    assert_eq!(said[0]["expected"], serde_json::json!(["n1", "n3"]));
    let mut acks: Vec<_> =
        said.iter().filter(|line| line["type"] == "ack").map(|line| text(&line["from"])).collect();
    acks.sort();
    assert_eq!(acks, ["n1", "n3"]);
    let done = said.last().unwrap();
    assert_eq!((&done["acks"], &done["answers"]), (&2.into(), &0.into()));
    assert_eq!(done["missing"], serde_json::json!(["n1", "n3"]));
    let args = ["query", "load", "--member", "n4", "--no-ack", "--timeout", "300ms"];
    let output = agents[1].run_until_answered(&args);
    assert_fails(&output, 1, "n4: no reply in time, and its handler may still run");
    let quiet = stdout(&output);
    assert!(quiet.contains("0 acks, 0 answers") && quiet.contains("no answer from n4"), "{quiet}");
}

#[test]
fn declined_query_ends_early_with_the_reason() {
    let agents = cluster(&["--event-handler", "query:fails=exit 3"]);
    let started = Instant::now();
    for (name, reason, words, code) in
        [("fails", "failed", "its handler failed", 1), ("other", "none", "no handler", 0)]
    {
        let output = agents[0].run(&["query", name, "--timeout", "5m", "--format", "json"]);
        assert_eq!(output.status.code(), Some(code), "{}", stderr(&output));
        let said = lines(&stdout(&output));
        let declined: Vec<_> = said.iter().filter(|line| line["type"] == "declined").collect();
        assert_eq!(declined.len(), 4, "{said:?}");
        assert!(declined.iter().all(|line| line["reason"] == reason), "{said:?}");
        let done = said.last().unwrap();
        assert_eq!((&done["declined"]["n3"], &done["answers"]), (&reason.into(), &0.into()));
        assert_eq!((&done["missing"], &done["gone"]), (&json!([]), &json!({})));
        println!("{name}: 4 declined after {} ms", done["after_ms"]);
        let printed = stdout(&agents[0].run(&["query", name, "--timeout", "5m", "--member", "n2"]));
        assert!(printed.contains("declined  n2  (") && printed.contains(words), "{printed}");
        assert!(printed.contains("; 1 declined"), "{printed}");
    }
    assert!(started.elapsed() < Duration::from_secs(120), "{:?}", started.elapsed());
}

#[test]
fn unmatched_query_fails_and_names_unknown_members() {
    let agent = Agent::start("n1", &["--event-handler", "query:q=echo yes"]);
    assert_fails(&agent.run(&["query", "q", "--meta", "nokey=."]), 1, "no live member matches");
    assert_fails(&agent.run(&["query", "q", "--member", "nobody"]), 1, "matches: \"nobody\"");
    let partly = agent.run(&[
        "query",
        "q",
        "--member",
        "n1",
        "--member",
        "no\u{1b}body",
        "--timeout",
        "60s",
    ]);
    assert!(partly.status.code() == Some(1) && stdout(&partly).contains("1 ack, 1 answer in"));
    let said = stderr(&partly);
    assert!(said.contains("not queried") && said.contains(r"no\u{1b}body"), "{said}");
}

#[test]
fn monitor_shortens_long_payloads() {
    let agent = Agent::start("n1", &[]);
    agent.ok(&["event", "long", &"x".repeat(5_000)]);
    let monitor = Process::start(agent.command(&["monitor"]));
    until("it is shown", || monitor.stdout().contains("(5000 bytes)"));
    let shown = monitor.stdout();
    let line = shown.lines().find(|line| line.contains("long")).unwrap();
    assert!(line.chars().count() < 400, "{line}");
}

#[test]
fn query_does_not_wait_for_killed_members() {
    let mut agents = cluster_with_deaths(&["--event-handler", "query:slow=sleep 600"]);
    let args = ["query", "slow", "--member", "n4", "--member", "n3", "--timeout", "10m"];
    let mut query = Process::start(agents[0].command(&args));
    until("both members have sent an ack", || query.stdout().lines().count() == 2);
    agents[3].process.kill();
    agents[2].ok(&["leave"]);
    assert_eq!(query.wait().code(), Some(1), "{}", query.stderr());
    let printed = query.stdout();
    for part in ["2 acks, 0 answers", "gone      n4  (", "; n3 is left; n4 is dead"] {
        assert!(printed.contains(part), "{printed}");
    }
}

#[test]
fn reachability_names_members_that_do_not_answer() {
    let mut agents = cluster(&[]);
    let started = Instant::now();
    let report = agents[0].json(&["reachability", "--timeout", "10m"]);
    println!("4 signs after {} ms, command {:?}", report["after_ms"], started.elapsed());
    assert_eq!((&report["expected"], &report["acks"]), (&4.into(), &4.into()));
    assert!(started.elapsed() < crate::common::TIMEOUT, "it ends with the last ack: {report}");
    agents[3].process.kill();
    // On a busy machine, other members may miss the timeout too.
    let output = eventually("only the killed agent is named", || {
        let output = agents[0].run(&["reachability", "--timeout", "500ms"]);
        stderr(&output).contains("no answer from n4").then_some(output)
    });
    assert_fails(&output, 1, "no answer from n4");
    assert!(stdout(&output).contains("possible causes:"));
}

#[test]
fn invalid_input_is_rejected_in_one_line() {
    let agent = Agent::start("n1", &[]);
    let long = "n".repeat(256);
    for (args, code, culprit) in [
        (&["event", ""][..], 1, "0 bytes"),
        (&["event", &long], 1, "256 bytes"),
        (&["query", ""], 1, "0 bytes"),
        (&["query", "q", "--meta", "role=("], 2, "'role=('"),
        (&["query", "q", "--meta", "role"], 2, "'role'"),
        (&["query", "q", "--timeout", "5"], 2, "'5'"),
        (&["query", "q", "--timeout", "2h"], 2, "'2h'"),
        (&["query", "q", "--relay", "9"], 2, "9"),
        (&["query", "q", "--member", ""], 1, "0 bytes"),
        (&["query", "q", "--nod", "x"], 2, "'--nod'"),
        (&["query"], 2, "NAME"),
        (&["event"], 2, "NAME"),
        (&["event", "e", "p", "x"], 2, "'x'"),
        (&["reachability", "--timeout", "x"], 2, "'x'"),
        (&["query", "swim.ping", "--no-ack"], 1, "swim.ping"),
    ] {
        assert_fails(&agent.run(args), code, culprit);
    }
    let oversize = run_with_input(&agent, &["event", "e", "-"], &vec![b'x'; 100_000]);
    assert_fails(&oversize, 1, "65536");
    assert!(stderr(&oversize).contains("100015"), "{}", stderr(&oversize));
    assert_fails(&run_with_input(&agent, &["event", "e", "-"], &vec![0; 10_000_000]), 2, "65536");
    for args in [&["event", "e"][..], &["query", "q"], &["reachability"]] {
        let mut command = swim(args);
        command.env("SWIM_HTTP_ADDR", format!("127.0.0.1:{}", crate::common::free_port()));
        assert_fails(&command.output().unwrap(), 3, "no agent at");
    }
}

#[test]
fn endpoint_rejects_invalid_events_and_queries() {
    let agent = Agent::start("n1", &[]);
    let huge = format!(r#"{{"name":"e","payload":"{}"}}"#, "x".repeat(10_000_000));
    let large = format!(r#"{{"name":"e","payload":"{}"}}"#, "x".repeat(70_000));
    for (path, body, status, culprit) in [
        ("/v1/event", "{", 400, "EOF"),
        ("/v1/event", r#"{"name":1}"#, 422, "name"),
        ("/v1/event", r#"{"payload":"x"}"#, 422, "name"),
        ("/v1/event", r#"{"name":"e","colour":"red"}"#, 422, "colour"),
        ("/v1/event", r#"{"name":"e","payload":"a","payload_base64":"YQ=="}"#, 400, "exclude"),
        ("/v1/event", r#"{"name":"e","payload_base64":"%"}"#, 400, "payload_base64"),
        ("/v1/event", large.as_str(), 400, "65536"),
        ("/v1/query", r#"{"name":"q","meta":["role"]}"#, 400, "role"),
        ("/v1/query", r#"{"name":"q","meta":["role=("]}"#, 400, "unclosed group"),
        ("/v1/query", r#"{"name":"q","timeout_ms":0}"#, 400, "1 ms"),
        ("/v1/query", r#"{"name":"q","relays":9}"#, 400, "9 relays"),
        ("/v1/query", r#"{"name":"q","relays":900}"#, 422, "relays"),
    ] {
        let (found, answer) = post(&agent, path, body);
        assert_eq!(found, status, "{path} {answer}");
        assert!(text(&answer["error"]).contains(culprit), "{culprit}: {answer}");
    }
    // The agent may close the connection before it has read ten megabytes, but it keeps running.
    let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None).build();
    let request = config.new_agent().post(format!("http://{}/v1/event", agent.http));
    if let Ok(response) = request.content_type("application/json").send(&huge) {
        assert_eq!(response.status().as_u16(), 413);
    }
    assert_eq!(agent.json(&["info"])["name"], "n1");
}

#[test]
fn refused_event_says_when_to_repeat() {
    // The longer the gossip interval, the longer are events kept for other members.
    let config = file("slow-gossip.toml", "[protocol]\ngossip_interval = 200000\n");
    let agent = Agent::start("n1", &["--config", &config]);
    let _other = Agent::join("n2", &agent);
    agent.until_states("n1:alive n2:alive");
    let payload = "x".repeat(60_000);
    let body = json!({"name": "e", "payload": payload}).to_string();
    let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None).build();
    let client = config.new_agent();
    let (retry_after, refused) = eventually("the queue is full", || {
        let request = client.post(format!("http://{}/v1/event", agent.http));
        let response = request.content_type("application/json").send(&body).expect("an answer");
        let refused = run_with_input(&agent, &["event", "e", "-"], payload.as_bytes());
        (response.status().as_u16() == 503 && !refused.status.success())
            .then(|| (response.headers()["retry-after"].clone(), refused))
    });
    assert_eq!(retry_after, "1");
    assert_fails(&refused, 1, "not sent to any member");
    assert_fails(&refused, 1, "try again in a few seconds");
}

fn post(agent: &Agent, path: &str, body: &str) -> (u16, Value) {
    let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None).build();
    let request = config.new_agent().post(format!("http://{}{path}", agent.http));
    let mut response = request.content_type("application/json").send(body).expect("an answer");
    let text = response.body_mut().read_to_string().expect("text");
    let body = serde_json::from_str(&text).unwrap_or_else(|_| panic!("not JSON: {text}"));
    (response.status().as_u16(), body)
}
