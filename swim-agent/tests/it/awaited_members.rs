//! Tests of what handlers, Prometheus and operators get while a restarted agent awaits members.
#![cfg(all(unix, feature = "catalog"))]

use std::fs;

use swim_agent::state;

use crate::common::{Agent, directory, stderr, until};
use crate::metrics::get;

#[test]
fn nothing_is_removed_until_the_wait_ends() {
    let place = directory("awaited");
    let (data, log) = (place.join("data"), place.join("log"));
    let handler = format!(
        "--event-handler=member-failed,member-leave,service=echo $SWIM_EVENT $SWIM_SERVICE_STATUS >> {}",
        log.display()
    );
    let args = ["--data-dir", data.to_str().unwrap(), "--tolerate-pause=1h", &handler];
    let events = || fs::read_to_string(&log).unwrap_or_default();
    let first_run = Agent::start("a", &args);
    let lost = Agent::join("b", &first_run);
    lost.ok(&["service", "add", "db", "--port", "5432"]);
    until("all is stored", || {
        let items = fs::read_to_string(data.join("handlers.items.jsonl")).unwrap_or_default();
        items.contains("db")
            && !events().is_empty()
            && state::read(&data).unwrap().members.len() == 1
    });
    drop((first_run, lost));

    let agent = Agent::start("a", &args);
    let _newcomer = Agent::join("c", &agent);
    // Long enough for an event that does not wait for the pause.
    until("it has run for 6 s", || agent.json(&["info"])["uptime_ms"].as_u64() > Some(6_000));
    assert_eq!(events(), "service passing\n");
    assert_eq!(get(&agent, "/v1/sd/prometheus").0, 503);
    assert_eq!(get(&agent, "/v1/kv/value?member=b&key=k").0, 503);
    assert!(agent.ok(&["info"]).contains("1 member awaited after the restart"));
    assert_eq!(
        stderr(&agent.run(&["services", "db"])),
        "warning: the agent has restarted, and awaits b\n"
    );

    assert!(agent.process.stderr().contains("awaits the members from before its restart: b"));

    agent.ok(&["force-leave", "b"]);
    until("the end is logged", || agent.process.stderr().contains("no longer awaits members"));
    until("the handler gets both events", || events().lines().count() == 3);
    assert!(events().contains("member-leave") && events().contains("service gone"), "{}", events());
    assert_eq!(get(&agent, "/v1/sd/prometheus").0, 200);
}
