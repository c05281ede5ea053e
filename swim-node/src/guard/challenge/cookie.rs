//! The ping of a challenge, and its ack.

use swim_core::{MemberId, MessageRef};

/// Bit that is set in every cookie. The protocol counts its own pings upwards from below 2^20 and
/// never reaches this bit.
pub(crate) const COOKIE: u64 = 1 << 63;

/// The longest name of an unknown sender. It is above a third of a member's longest name, which is
/// the greatest padding.
const UNKNOWN_SENDER: &str = match str::from_utf8(&[b'?'; 128]) {
    Ok(name) => name,
    Err(_) => "?",
};

/// Creates the ping of a challenge. Its sender has the shortest possible name, so that the budget
/// of a small packet covers the ping. `padding` lengthens the name, because the answer may have at
/// most three times the bytes of the ping.
pub(crate) fn ping(cookie: u64, padding: usize) -> MessageRef<'static> {
    let len = UNKNOWN_SENDER.len().min(1 + padding);
    MessageRef::Ping { seq: cookie, from: &UNKNOWN_SENDER[..len] }
}

/// Creates a ping that is long enough for an ack with this name.
pub(crate) fn ping_to(name: &MemberId, cookie: u64) -> MessageRef<'static> {
    ping(cookie, name.as_str().len() / 3)
}

/// Returns true for a ping with a cookie, which does not name its sender.
pub(crate) fn is_ping(message: MessageRef<'_>) -> bool {
    matches!(message, MessageRef::Ping { seq, .. } if seq & COOKIE != 0)
}

/// Returns the cookie and the sender of an ack that answers a challenge, or `None` for other
/// messages.
pub(crate) fn parse_ack(message: MessageRef<'_>) -> Option<(u64, &str)> {
    use MessageRef::{Ack, LocatedAck};
    let (Ack { seq, from } | LocatedAck { seq, from, .. }) = message else { return None };
    (seq & COOKIE != 0).then_some((seq, from))
}
