//! Gives a whole node its members at once: the node joins, and gets the answer that a seed would
//! send. A real join of each node would cost more than most experiments.

use std::collections::HashMap;
use std::time::Instant;

use swim_core::engine::MemberIdx;
use swim_core::{GossipMessage, Member, MemberState, Reachability};
use swim_node::swim_wire::seal::{Mode, Seal};
use swim_node::swim_wire::{Codec as _, ProtobufCodec};
use swim_node::{BytesMut, NodeCore};

use super::lookup;
use crate::nodes::identity::{address, incarnation, name};

/// Adds `members`, each with its boot number. The outputs of the join are dropped.
pub(super) fn add_members(
    core: &mut NodeCore,
    seal: Option<&Seal>,
    now: Instant,
    me: MemberIdx,
    members: &[(MemberIdx, u32)],
) {
    let others = || members.iter().filter(|(member, _)| *member != me);
    let Some(&(seed, _)) = others().next() else { return };
    core.join(now, vec![lookup(seed)]);
    let mut packet = BytesMut::new();
    let request = core.poll_transmit(&mut packet).and_then(|it| it.stream).expect("a join request");

    let alive = |&(member, boot): &(MemberIdx, u32)| Member {
        id: name(member).into(),
        address: address(member),
        state: MemberState::Alive,
        incarnation: incarnation(member, boot),
        metadata: HashMap::new(),
        last_update: now,
    };
    let own = core.protocol().local_member();
    let reached = GossipMessage::Reachability {
        node: own.id.clone(),
        address: own.address,
        incarnation: own.incarnation,
        answer: Some(Reachability::Reached),
    };
    let codec = ProtobufCodec::new("swim").expect("a valid name");
    packet.clear();
    codec.start(&mut packet);
    let members = others().map(alive).chain([own.clone()]).collect();
    codec.append(&GossipMessage::Sync { members }, &mut packet);
    codec.append(&reached, &mut packet);
    // The answer is plaintext, so the node accepts that for a moment.
    seal.inspect(|it| it.set_mode(Mode::Send));
    core.handle_answer(now, request.id, &mut packet);
    seal.inspect(|it| it.set_mode(Mode::Require));
    core.handle_stream_end(now, request.id, Ok(()));

    while core.poll_event().is_some() {}
    while let Some(transmit) = core.poll_transmit(&mut packet) {
        assert!(transmit.stream.is_none(), "a dropped stream would occupy its slot for ever");
    }
}
