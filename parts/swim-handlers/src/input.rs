//! The environment and standard input of an event handler, as `docs/events.md` describes them.

use swim_cluster::MemberInfo;

use crate::filter::Input;
use crate::json;
use crate::shell;
use crate::trigger::{MemberChange, Trigger};

/// Returns the environment variables of a command. `own` is this agent.
pub(super) fn environment(
    own: &MemberInfo,
    trigger: &Trigger,
    input: Input,
) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    let mut set = |name: &str, value: &str| {
        variables.push((name.to_owned(), value.replace(shell::is_barred, "\u{fffd}")));
    };
    let kind = if trigger.query().is_some() { "QUERY" } else { "USER" };
    set("SWIM_EVENT", trigger.kind());
    set("SWIM_SELF_NAME", &own.name);
    for (key, value) in &own.metadata {
        set(&format!("SWIM_META_{}", variable_name(key)), value);
    }
    if let Some(event) = trigger.user_event() {
        set(&format!("SWIM_{kind}_NAME"), &event.name);
        set(&format!("SWIM_{kind}_ORIGIN"), &event.origin);
        set(&format!("SWIM_{kind}_LTIME"), &event.ltime.to_string());
    }
    if let Trigger::Key(key) = trigger {
        set("SWIM_KV_MEMBER", &key.member);
        set("SWIM_KV_KEY", &key.key);
        set("SWIM_KV_VERSION", &key.version.to_string());
        set("SWIM_KV_ACTION", if key.value().is_some() { "set" } else { "remove" });
    }
    if let Trigger::Service(instance) = trigger {
        set("SWIM_SERVICE_NAME", &instance.service);
        set("SWIM_SERVICE_ID", &instance.id);
        set("SWIM_SERVICE_MEMBER", &instance.member);
        set("SWIM_SERVICE_ADDRESS", &instance.address);
        set("SWIM_SERVICE_STATUS", instance.status);
    }
    if input == Input::Serf {
        set("SERF_EVENT", trigger.kind());
        set("SERF_SELF_NAME", &own.name);
        set("SERF_SELF_ROLE", own.metadata.get("role").map_or("", String::as_str));
        for (key, value) in &own.metadata {
            set(&format!("SERF_TAG_{}", variable_name(key)), value);
        }
        if let Some(event) = trigger.user_event() {
            set(if kind == "QUERY" { "SERF_QUERY_NAME" } else { "SERF_USER_EVENT" }, &event.name);
            set(&format!("SERF_{kind}_LTIME"), &event.ltime.to_string());
        }
    }
    variables
}

fn variable_name(key: &str) -> String {
    key.to_ascii_uppercase().replace(|char: char| !char.is_ascii_alphanumeric(), "_")
}

/// Returns the standard input of a command.
pub(super) fn stdin(trigger: &Trigger, input: Input) -> Vec<u8> {
    let mut bytes = match (input, trigger) {
        (Input::Json, trigger) => to_json(trigger),
        (Input::Plain, Trigger::Member(change)) => member_line(change).into_bytes(),
        (Input::Serf, Trigger::Member(change)) => serf_line(change).into_bytes(),
        (_, Trigger::Key(key)) => key.value().unwrap_or_default().to_vec(),
        (_, Trigger::Service(instance)) => format!("{}\n", instance.json).into_bytes(),
        (_, trigger) => trigger.user_event().map(|it| it.payload.clone()).unwrap_or_default(),
    };
    if input != Input::Plain && bytes.last().is_some_and(|last| *last != b'\n') {
        bytes.push(b'\n');
    }
    bytes
}

fn to_json(trigger: &Trigger) -> Vec<u8> {
    let text = match trigger {
        Trigger::Member(change) => serde_json::to_vec(&change.body),
        Trigger::Key(key) => {
            serde_json::to_vec(&json::key(&key.member, key.version, &key.key, key.value()))
        }
        Trigger::Service(instance) => Ok(instance.json.clone().into_bytes()),
        Trigger::User(event) => serde_json::to_vec(&json::user_event("user", event)),
        Trigger::Query(query, _) => serde_json::to_vec(&json::user_event("query", query.event())),
        #[cfg(feature = "catalog")]
        Trigger::Deploy(step) => serde_json::to_vec(&json::user_event("query", &step.event)),
    };
    // This cannot fail: `serde_json` rejects only maps whose keys are not text.
    text.unwrap_or_default()
}

/// Returns a line of columns: name, address, state, and one for each metadata entry.
fn member_line(MemberChange { address, metadata, body, .. }: &MemberChange) -> String {
    let escape = |text: &str| escape(&text.replace('\\', "\\\\"));
    let state = body.state.as_deref().unwrap_or("forgotten");
    let mut line = format!("{}\t{address}\t{state}", escape(&body.name));
    for (key, value) in metadata {
        let key = escape(key).replace('=', "\\=");
        line.push_str(&format!("\t{key}={}", escape(value)));
    }
    line + "\n"
}

/// Returns Serf's columns: name, IP address, role, and all metadata separated by commas.
fn serf_line(MemberChange { address, metadata, body, .. }: &MemberChange) -> String {
    let role = metadata.get("role").map_or("", String::as_str);
    let tags: Vec<_> = metadata.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let [name, role, tags] = [&body.name, role, &tags.join(",")].map(escape);
    format!("{name}\t{}\t{role}\t{tags}\n", address.ip())
}

/// Escapes the characters that separate columns and lines.
fn escape(text: &str) -> String {
    text.replace('\t', "\\t").replace('\n', "\\n")
}
