//! The ping of a challenge.

use swim_core::{Kind, MemberId, MessageRef, Seq};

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
    Kind::Ping(Seq::Cookie(cookie), &UNKNOWN_SENDER[..len]).write()
}

/// Creates a ping with enough padding that an ack with this name fits the amplification limit.
pub(crate) fn ping_to(name: &MemberId, cookie: u64) -> MessageRef<'static> {
    ping(cookie, name.as_str().len() / 3)
}
