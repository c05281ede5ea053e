//! The input of handlers with the filter `json`. The HTTP API streams the same objects.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::Serialize;
use swim_cluster::{MemberEvent, UserEvent};

/// An event of a member.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct MemberJson {
    #[serde(rename = "type")]
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
    pub(crate) old_address: Option<SocketAddr>,
    pub(crate) old_state: Option<String>,
    pub(crate) state: Option<String>,
    /// A text, because JavaScript's numbers cannot hold all incarnations.
    pub(crate) incarnation: String,
    pub(crate) by: Option<String>,
    pub(crate) reason: &'static str,
    pub(crate) changed: BTreeMap<String, Option<String>>,
    pub(crate) time: String,
}

impl From<MemberEvent> for MemberJson {
    fn from(event: MemberEvent) -> Self {
        Self {
            kind: event.kind.as_str(),
            name: event.name,
            address: event.address,
            old_address: event.old_address,
            old_state: event.old_state.map(|state| state.to_string()),
            state: event.state.map(|state| state.to_string()),
            incarnation: event.incarnation.to_string(),
            by: event.by,
            reason: event.reason.as_str(),
            changed: event.changed,
            time: rfc3339(event.time),
        }
    }
}

/// Returns a user event or a query.
pub(crate) fn user_event<'a>(kind: &'a str, event: &'a UserEvent) -> impl Serialize + 'a {
    #[derive(Serialize)]
    struct Json<'a> {
        r#type: &'a str,
        name: &'a str,
        #[serde(flatten)]
        payload: Bytes,
        origin: &'a str,
        ltime: String,
        time: String,
    }
    Json {
        r#type: kind,
        name: &event.name,
        payload: bytes("payload", &event.payload),
        origin: &event.origin,
        ltime: event.ltime.to_string(),
        time: rfc3339(event.time),
    }
}

/// Returns a key of a member that was set or removed.
pub(crate) fn key<'a>(
    member: &'a str,
    version: u64,
    key: &'a str,
    value: Option<&'a [u8]>,
) -> impl Serialize + 'a {
    #[derive(Serialize)]
    struct Json<'a> {
        member: &'a str,
        key: &'a str,
        version: u64,
        #[serde(flatten)]
        value: Option<Bytes>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        removed: bool,
    }
    let value = value.map(|value| bytes("value", value));
    Json { member, key, version, removed: value.is_none(), value }
}

/// One field: `NAME` for text, or else `NAME_base64`.
type Bytes = BTreeMap<String, String>;

fn bytes(name: &str, bytes: &[u8]) -> Bytes {
    Bytes::from([match str::from_utf8(bytes) {
        Ok(text) => (name.to_owned(), text.to_owned()),
        Err(_) => (format!("{name}_base64"), STANDARD.encode(bytes)),
    }])
}

/// Formats a time with milliseconds. A time that is out of range becomes 1970.
pub(crate) fn rfc3339(time: SystemTime) -> String {
    format!("{:.3}", Timestamp::try_from(time).unwrap_or(Timestamp::UNIX_EPOCH))
}
