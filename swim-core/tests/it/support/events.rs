//! User events that a single node receives, and the messages that it sends about them.

use super::id;
use super::lone::Lone;
use swim_core::{GossipMessage, Hop, Notice, Recent, Said, Stamp, UserEvent, UserNotice};

pub(crate) fn stamp(number: u64) -> Stamp {
    Stamp { ltime: number, id: number }
}

/// User event whose payload has this many bytes.
pub(crate) fn event(number: u64, bytes: usize) -> Notice<UserNotice> {
    let event = UserEvent { origin: id(2), name: "x".into(), payload: vec![0; bytes] };
    let said = Said::Whole(UserNotice::Event(event.into()));
    Notice { stamp: stamp(number), after: [].into(), said, hop: Hop::default() }
}

pub(crate) fn after(number: u64, before: u64) -> Notice<UserNotice> {
    Notice { after: [stamp(before)].into(), ..event(number, 0) }
}

pub(crate) fn announced(number: u64) -> Notice<UserNotice> {
    Notice { said: Said::Announced(5_000), ..event(number, 0) }
}

pub(crate) fn receive_events(lone: &mut Lone, from: usize, notices: Vec<Notice<UserNotice>>) {
    lone.receive(from, GossipMessage::Notices { notices });
}

/// Requests for events: milliseconds since `begin`, recipient, requested events.
pub(crate) fn requested_events(lone: &Lone, begin: u64) -> Vec<(u64, usize, Vec<u64>)> {
    let fetch = |(at, to, message): &(u64, usize, GossipMessage)| match message {
        GossipMessage::Fetch { stamps } => {
            Some(((at - begin) / 1_000, *to, stamps.iter().map(|stamp| stamp.ltime).collect()))
        }
        _ => None,
    };
    lone.sent.iter().filter_map(fetch).collect()
}

/// Digests of recent events that the node sent: time, recipient, digest.
pub(crate) fn sent_digests(lone: &Lone) -> Vec<(u64, usize, Recent)> {
    let recent = |(at, to, message): &(u64, usize, GossipMessage)| match message {
        GossipMessage::Recent { recent } => Some((*at, *to, *recent)),
        _ => None,
    };
    lone.sent.iter().filter_map(recent).collect()
}

/// Messages with user events that the node sent: time, recipient, events.
pub(crate) fn sent_events(lone: &Lone) -> Vec<(u64, usize, Vec<u64>)> {
    let events = |(at, to, message): &(u64, usize, GossipMessage)| match message {
        GossipMessage::Notices { notices } => {
            Some((*at, *to, notices.iter().map(|notice| notice.stamp.ltime).collect()))
        }
        _ => None,
    };
    lone.sent.iter().filter_map(events).collect()
}
