//! A member as text, with the same labels and order in `swim members`, `swim info` and `swim top`.

use swim_admin::routes::history::PathBody;
use swim_admin::routes::members::MemberBody;

use crate::output::length::Length;
use crate::output::{self, age_of_ms, printable};

/// The titles of the columns of a table of members.
pub(crate) const HEADER: [&str; 8] =
    ["NAME", "ADDRESS", "STATE", "AGE", "SEEN", "RTT", "STREAM", "METADATA"];

/// Returns the cells below [`HEADER`].
pub(crate) fn row(member: &MemberBody, length: Length) -> [String; 8] {
    let none = || "-".to_owned();
    let contact = &member.contact;
    [
        length.name(&member.name),
        printable(&member.address).into_owned(),
        state(member),
        age_of_ms(member.age_ms),
        contact.last_seen_ms.map_or_else(none, age_of_ms),
        round_trip(member).unwrap_or_else(none),
        contact.paths.stream.as_ref().map_or_else(none, |path| printable(&path.state).into_owned()),
        output::pairs(&member.metadata),
    ]
}

/// Lists the details of one member but for its name and metadata: label and value.
pub(crate) fn details(
    member: &MemberBody,
    state_age_ms: Option<u64>,
) -> [(&'static str, String); 6] {
    let contact = &member.contact;
    let ago = |ms| format!("{} ago", age_of_ms(ms));
    let unknown = || "unknown".to_owned();
    let path = |PathBody { state, age_ms, why }: &PathBody| match why {
        Some(why) => format!("{}: {}, {}", printable(state), printable(why), ago(*age_ms)),
        None => format!("{}, {}", printable(state), ago(*age_ms)),
    };
    let mut seen = contact.last_seen_ms.map_or_else(unknown, ago);
    if let Some(unreachable) = unreachable(member) {
        seen = format!("{seen}, {unreachable}");
    }
    let (state, incarnation) = (state(member), printable(&member.incarnation));
    let since = ago(state_age_ms.unwrap_or(member.age_ms));
    [
        ("address", printable(&member.address).into_owned()),
        ("state", format!("{state}, incarnation {incarnation}, since {since}")),
        ("last seen", seen),
        ("round trip", round_trip(member).unwrap_or_else(unknown)),
        ("datagrams", contact.paths.datagram.as_ref().map_or_else(unknown, path)),
        ("streams", contact.paths.stream.as_ref().map_or_else(unknown, path)),
    ]
}

/// Returns the state, followed by a standby.
pub(crate) fn state(member: &MemberBody) -> String {
    let standby = if member.standby { " (standby)" } else { "" };
    format!("{}{standby}", printable(&member.state))
}

/// Says since when an isolated agent has not reached the member.
pub(crate) fn unreachable(member: &MemberBody) -> Option<String> {
    let since = member.unreachable_since.as_ref()?;
    Some(format!("unreachable since {}", printable(since)))
}

fn round_trip(member: &MemberBody) -> Option<String> {
    member.contact.round_trip_ms.map(|ms| format!("{ms:.1} ms"))
}
