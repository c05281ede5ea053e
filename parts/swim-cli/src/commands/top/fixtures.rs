//! Answers of an agent, for tests.

use serde_json::json;
use swim_admin::routes::info::InfoBody;
use swim_admin::routes::info::affected::Affected;
use swim_admin::routes::members::MembersBody;

use crate::commands::top::state::TopState;
use crate::output::instance::InstanceText;

/// Returns the state of an agent with this uptime and this number of sent datagrams.
pub(crate) fn info(uptime_ms: u64, sent: u64) -> InfoBody {
    let mut info = json!({
        "name": "n1", "address": "127.0.0.1:1", "bind_address": "127.0.0.1:1",
        "http_address": "127.0.0.1:7373", "cluster": "swim", "version": "1", "state": "alive",
        "incarnation": "7", "uptime_ms": uptime_ms, "ready": true, "unready": null,
        "local_health": 0, "probe_interval_ms": 1000, "suspicion_timeout_ms": 5000,
        "members": {"alive": 2, "suspect": 1, "dead": 1, "left": 0}, "updates_waiting": 0,
        "join_attempts": null, "view_hash": "00", "token_problems": [],
        "convergence": {"avg_rounds_to_converge": 0.0, "message_overhead": 0.0,
            "false_positive_rate": 0.0},
        "counters": {"datagrams_sent": sent, "datagrams_received": 0,
            "datagram_bytes_sent": sent * 100, "datagram_bytes_received": 0, "probes": 0,
            "probes_failed": 0},
    });
    // One literal would exceed the recursion limit of the macro.
    let none = json!({"count": 0, "names": []});
    let rest = json!({
        "address_reason": "given", "sealing": "off", "started": "T", "outside": false,
        "tolerate_pause_ms": 5000, "watch": {"watched": true, "why": "watched"}, "members_held": 4,
        "max_members": 100, "allow": [], "events_waiting": 0, "queries_open": 0, "streams_open": 0,
        "unanswered_seeds": [], "silent_seeds": [], "members_missing": none,
        "members_awaited": none, "members_stale": none, "data_dir_problems": [],
        "unbound_addresses": [], "kv_lag_ms": 0, "accusations": [],
        "affected": Affected::default(), "failing_handlers": [], "restricted": false,
    });
    info.as_object_mut().unwrap().extend(rest.as_object().unwrap().clone());
    serde_json::from_value(info).unwrap()
}

/// Returns members with these names and states. The first member was last seen now, the second
/// one second ago, and so on.
pub(crate) fn members(of: &[(&str, &str)]) -> MembersBody {
    let member = |(at, (name, state)): (usize, &(&str, &str))| {
        json!({
            "name": name, "address": "127.0.0.1:1", "state": state, "incarnation": "7",
            "metadata": {"role": "db"}, "last_update": "T", "age_ms": 61_000, "standby": false,
            "last_seen_ms": 1000 * at, "round_trip_ms": at as f64 / 4.0,
            "paths": {"datagram": null, "stream": {"state": "failing", "age_ms": 1, "why": "refused"}},
        })
    };
    let members: Vec<_> = of.iter().enumerate().map(member).collect();
    serde_json::from_value(json!({ "members": members })).unwrap()
}

/// Returns an instance. It has a reason if it is critical.
pub(crate) fn instance(service: &str, member: &str, status: &str) -> InstanceText {
    let reason = if status == "critical" { "http: HTTP 500" } else { "" };
    let [service, id, member, address, status, tags, reason] =
        [service, service, member, "127.0.0.1:80", status, "v2,eu", reason].map(str::to_owned);
    InstanceText { service, id, member, address, status, tags, reason, ..InstanceText::default() }
}

/// Returns a state with four members.
pub(crate) fn four_members() -> TopState {
    let mut state = TopState::new("127.0.0.1:7373".to_owned());
    let of = [("n1", "alive"), ("n2", "suspect"), ("n3", "dead"), ("web", "alive")];
    state.on_answer(info(10_000, 0), members(&of));
    state
}
