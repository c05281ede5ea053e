//! Generates registrations with Consul's fields, and values near their limits.

use serde_json::{Value, json};

use crate::source::Source;

/// Few texts, so that services, checks and filters meet.
pub(super) const WORDS: [&str; 10] =
    ["web", "db", "Web", "v2", "service:web", "a.b/c", "not", "é \"\\", "\n    \"x\":", ""];

type Field = (&'static str, fn(&mut Source<'_>) -> Value);

const SERVICE: &[Field] = &[
    ("ID", text),
    ("Port", number),
    ("Address", host),
    ("Tags", |it| it.list(3, text).into()),
    ("Meta", |it| Value::from_iter(it.list(3, |it| (it.choose(&WORDS), text(it))))),
    ("Weights", |it| json!({ "Passing": number(it), "Warning": 1 })),
    ("Check", check),
    ("Checks", |it| it.list(9, check).into()),
    ("TaggedAddresses", |it| json!({ "lan": { "Address": host(it), "Port": number(it) } })),
    ("Connect", |it| json!({ "Native": it.flag() })),
    ("Namespace", text),
];

const CHECK: &[Field] = &[
    ("CheckID", text),
    ("Name", text),
    ("Notes", text),
    ("Status", |it| it.choose(&["passing", "warning", "critical", "maintenance"]).into()),
    ("DeregisterCriticalServiceAfter", time),
    ("Timeout", time),
    ("Method", |it| it.choose(&["post", "HEAD", "CONNECT", "a b"]).into()),
    ("Header", |it| json!({ it.choose(&["Host", "a", "Content-Length", ""]): it.list(2, text) })),
    ("Body", text),
    ("tls_skip_verify", |it| it.flag().into()),
    ("TLSServerName", host),
    ("SuccessBeforePassing", number),
    ("FailuresBeforeWarning", number),
    ("FailuresBeforeCritical", number),
    ("Args", |it| it.list(1, text).into()),
];

fn text(source: &mut Source<'_>) -> Value {
    match source.below(256) {
        250.. => {
            let length = source.choose(&[198, 238, 510, 4_094]) + source.below(3);
            ("x".repeat(length) + source.choose(&["x", "é"])).into()
        }
        at => WORDS[at % WORDS.len()].into(),
    }
}

fn number(source: &mut Source<'_>) -> Value {
    source.choose(&[80, 0, 1, 2, 100, 101, 65_535, 65_536, -1]).into()
}

fn host(source: &mut Source<'_>) -> Value {
    source.choose(&["192.0.2.1", "[2001:db8::1]", "::ffff:192.0.2.1", "H.invalid.", "::"]).into()
}

fn time(source: &mut Source<'_>) -> Value {
    let texts = ["1h", "2s", "1.5m", "10001µs", "9ms", "0s", "24h", "720h", "9999999999h"];
    texts.get(source.below(10)).map_or_else(|| source.number().into(), |text| json!(text))
}

fn with_fields(mut object: Value, fields: &[Field], source: &mut Source<'_>) -> Value {
    for _ in 0..source.below(8) {
        let (key, value) = source.choose(fields);
        object[key] = value(source);
    }
    object
}

fn check(source: &mut Source<'_>) -> Value {
    let kind = match source.below(4) {
        2 => json!({ "HTTP": "https://h.invalid/a?b", "Interval": time(source) }),
        3 => json!({ "TCP": "h.invalid:1", "Interval": time(source) }),
        _ => json!({ "TTL": time(source) }),
    };
    with_fields(kind, CHECK, source)
}

/// Returns the path and the body of a request that registers a service or a check.
pub(super) fn registration(source: &mut Source<'_>) -> (&'static str, Value) {
    let path = match source.below(4) {
        3 => {
            let mut body = check(source);
            (body["ServiceID"], body["ID"]) = (text(source), text(source));
            return ("agent/check/register", body);
        }
        2 => "agent/service/register?replace-existing-checks",
        _ => "agent/service/register",
    };
    (path, with_fields(json!({ "Name": text(source) }), SERVICE, source))
}
