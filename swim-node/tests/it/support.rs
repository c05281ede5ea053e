//! Helpers of all tests.

use swim_node::swim_core::{EventKind, GossipMessage};
use swim_node::swim_wire::{Codec as _, ProtobufCodec};
use swim_node::{BytesMut, Event};

pub(crate) use crate::network::{Cluster, SECOND, addr, config, stream_source};

pub(crate) fn packet(messages: &[GossipMessage]) -> BytesMut {
    let (codec, mut packet) = (ProtobufCodec::new("swim").unwrap(), BytesMut::new());
    codec.start(&mut packet);
    messages.iter().for_each(|message| codec.append(message, &mut packet));
    packet
}

pub(crate) fn messages(packet: &[u8]) -> Vec<GossipMessage> {
    let mut messages = Vec::new();
    ProtobufCodec::new("swim").unwrap().decode(packet, &mut messages).unwrap();
    messages
}

impl Cluster {
    pub(crate) fn assert_healthy(&self) {
        assert!(self.nodes.iter().all(|node| node.members().live_count() == self.nodes.len()));
        for (_, event) in &self.events {
            assert!(!matches!(event, Event::Member(it) if it.kind == EventKind::Suspected));
        }
    }
}

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1") { full } else { quick }
}
