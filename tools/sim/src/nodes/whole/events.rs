//! Translates the events of a whole node for the observers of a world.

use swim_core::Stamp;
use swim_core::engine::{Cause, Change, MemberIdx};
use swim_node::Event;

use super::packet::WirePacket;
use crate::node::Io;
use crate::nodes::identity::member_named;

/// Name of all user events.
pub(super) const NAME: &str = "e";
/// Bytes of a user event besides its payload, as the protocol counts them.
const HEADERS: usize = 24;

/// Returns the payload of a user event that has about `bytes` with its headers. It starts with
/// `id`.
pub(super) fn payload(id: u64, bytes: u32) -> Vec<u8> {
    let mut payload = id.to_le_bytes().to_vec();
    payload.resize(payload.len().max((bytes as usize).saturating_sub(HEADERS)), 0);
    payload
}

/// Reports an event. Changes of state and user events also get the form that all nodes have.
pub(super) fn report(event: Event, me: MemberIdx, io: &mut Io<WirePacket>) {
    match &event {
        Event::Member(event) if event.old_state != event.state => io.changes.push(Change {
            member: member_named(&event.name),
            old: event.old_state,
            hidden: false,
            new: event.state,
            incarnation: event.incarnation,
            cause: Cause { by: event.by.as_deref().map(member_named), reason: event.reason },
        }),
        Event::User(event) if member_named(&event.origin) != me => {
            let id = event.payload.first_chunk().expect("each payload starts with its ID");
            io.delivered_events.push(Stamp { ltime: event.ltime, id: u64::from_le_bytes(*id) });
        }
        _ => {}
    }
    io.events.push(event);
}
