//! Tests that handlers with the filter `json` get the objects that the HTTP API streams.
#![cfg(unix)]

use std::fs;
use std::io::{BufRead as _, BufReader};

use serde_json::Value;

use crate::common::{Agent, TIMEOUT, directory, eventually, quoted};

/// Opens a stream of server-sent events, and returns its objects.
fn stream(agent: &Agent, path: &str) -> impl Iterator<Item = Value> + use<> {
    let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(TIMEOUT));
    let request = config.build().new_agent().get(format!("http://{}{path}", agent.http));
    let lines = BufReader::new(request.call().unwrap().into_body().into_reader()).lines();
    lines.filter_map(|line| serde_json::from_str(line.unwrap().strip_prefix("data: ")?).ok())
}

#[test]
fn handlers_get_the_objects_of_the_streams() {
    let place = directory("handler-streams");
    let (received, bytes) = (place.join("received"), place.join("bytes"));
    fs::write(&bytes, b"\xff\0").unwrap();
    let filter = "json,member-join,member-update,member-leave,user,query,kv";
    let a = Agent::start("a", &[&format!("--event-handler={filter}=cat >> {}", quoted(&received))]);
    let mut streams = [stream(&a, "/v1/events"), stream(&a, "/v1/kv/watch")];
    // Compares the next object of a stream that has this field.
    let mut compare = |field: &str, value: Value| {
        let is_it = |object: &Value| object[field] == value;
        let is_key = ["value", "value_base64", "removed"].contains(&field);
        let streamed = streams[usize::from(is_key)].find(is_it).unwrap();
        let handled = eventually(&format!("the handler gets {streamed}"), || {
            let text = fs::read_to_string(&received).ok()?;
            let objects = text.lines().filter_map(|line| serde_json::from_str(line).ok());
            objects.filter(is_it).find(|object| object["type"] == streamed["type"])
        });
        assert_eq!(handled, streamed);
    };
    let b = Agent::join("b", &a);
    compare("type", "joined".into());
    b.ok(&["meta", "set", "role=db"]);
    compare("type", "updated".into());
    let send_bytes = |agent: &Agent, args: &[&str]| {
        let input = fs::File::open(&bytes).unwrap();
        agent.command(args).arg("-").stdin(input).output().unwrap();
    };
    for command in [&["event", "name"][..], &["query", "--timeout=1m", "name"]] {
        a.run(&[command, &["t\u{e9}xt\n"]].concat());
        compare("payload", "t\u{e9}xt\n".into());
        send_bytes(&a, command);
        compare("payload_base64", "/wA=".into());
    }
    b.ok(&["kv", "set", "key", "text"]);
    compare("value", "text".into());
    send_bytes(&b, &["kv", "set", "key"]);
    compare("value_base64", "/wA=".into());
    b.ok(&["kv", "rm", "key"]);
    compare("removed", true.into());
    b.ok(&["leave"]);
    compare("type", "left".into());
}
