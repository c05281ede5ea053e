//! Tests of real agents that their cluster rejects, or that find only silent seeds.
#![cfg(unix)]

use std::net::TcpListener;

use rustix::process::Signal;

use crate::common::{Agent, assert_fails, free_port, text, until};
use crate::metrics::get;

#[test]
fn replaced_agent_is_unready_and_refuses_force_leave() {
    let full = ["--max-members", "3"];
    let [a, b, c] = Agent::group(["a", "b", "c"], &full);
    c.process.signal(Signal::STOP);
    [&a, &b].into_iter().for_each(|it| it.until_states("a:alive b:alive c:dead"));
    let d = Agent::start("d", &[&full[..], &["--join", &a.gossip.to_string()]].concat());
    [&a, &b].into_iter().for_each(|it| it.until_states("a:alive b:alive c:dead d:alive"));
    c.process.signal(Signal::CONT);

    c.until_log("the cluster rejects this agent");
    assert_fails(&c.run(&["ready"]), 1, "the cluster rejects this agent: the member table is full");
    assert_fails(&c.run(&["force-leave", "b"]), 1, "the cluster rejects this agent");
    let problem = &c.json(&["info"])["problems"][0];
    assert_eq!(problem["text"], "the cluster rejects this agent");
    assert!(text(&problem["note"]).contains("max_members"), "{problem}");

    d.ok(&["leave"]);
    until("it is back", || a.states().contains("c:alive"));
    until("it is ready again", || get(&c, "/readyz").0 == 200);
}

#[test]
fn silent_seed_delays_readiness_only_on_request() {
    // The kernel accepts connections, and nothing answers them.
    let listener = TcpListener::bind(("127.0.0.1", free_port())).unwrap();
    let silent = listener.local_addr().unwrap().to_string();
    let start = |name, flag| {
        let own = format!("127.0.0.1:{}", free_port());
        Agent::start(name, &["--bind", &own, "--join", &own, "--join", &silent, flag])
    };
    let ready = start("ready", "--unready-when-isolated");
    let waiting = start("waiting", "--wait-for-silent-seeds");
    for agent in [&ready, &waiting] {
        agent.until_log("this seed starts the cluster");
        let info = agent.json(&["info"]);
        assert_eq!(text(&info["silent_seeds"][0]), silent);
        assert!(text(&info["problems"][0]["text"]).contains("other seeds are silent"), "{info}");
    }
    assert_eq!(get(&ready, "/readyz").0, 200);
    assert_fails(&waiting.run(&["ready"]), 1, "other seeds are silent");
    assert!(!waiting.process.stdout().ends_with("\nready\n"));

    let _member = Agent::join("member", &waiting);
    until("it is ready", || waiting.process.stdout().ends_with("\nready\n"));
    assert_eq!(get(&waiting, "/readyz").0, 200);
}
