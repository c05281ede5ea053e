//! A member that follows no rule of requests and links. Its frames are nearly well-formed.

use bytes::BufMut as _;
use swim_core::MemberId;
use swim_node::BytesMut;
use swim_node::extension::{Context, Extension, ExtensionId};
use swim_wire::{Codec as _, ExtensionFrame, ProtobufCodec};

use crate::faults::damage;
use crate::network::{Cluster, addr};
use crate::source::Source;

/// The number of that member.
pub(super) const LIAR: usize = 2;
/// The extensions on the wire: links, and the hash of the name of requests.
const LINKS: u32 = 1;
const REQUESTS: u32 = 0xfc79_0cd2;

/// Takes the place of the extension for requests.
#[derive(Default)]
pub(super) struct Liar {
    /// The IDs in the frames that it has received.
    ids: Vec<u64>,
}

impl Extension for Liar {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("swim.requests.v1")
    }

    fn on_frame(&mut self, _: &mut Context<'_>, _: &MemberId, frame: &[u8]) {
        if let [10, _, _, _, _, _, rest @ ..] | [_, rest @ ..] = frame {
            self.ids.extend(rest.first_chunk().copied().map(u64::from_be_bytes));
        }
    }
}

impl Liar {
    /// The neighbours of a known ID belong to the requests to other members.
    fn request_id(&self, source: &mut Source<'_>) -> u64 {
        match source.pick(self.ids.len()) {
            Some(at) if !source.flag() => {
                self.ids[at].wrapping_add_signed(source.choose(&[0, 0, 1, 1 << 32, -1 << 32]))
            }
            _ => source.number(),
        }
    }

    fn frame(&self, source: &mut Source<'_>) -> BytesMut {
        let (mut frame, kind) = (BytesMut::new(), source.below(12));
        frame.put_u8(kind as u8);
        frame.put_u64(self.request_id(source));
        match kind {
            0 | 1 => {
                frame.put_u32(source.choose(&[5_000, 0, 1, 200, u32::MAX]));
                frame.put_slice(b"\x03get");
            }
            9 => source
                .list(4, |it| self.request_id(it))
                .into_iter()
                .for_each(|id| frame.put_u64(id)),
            _ => frame.put_bytes(source.byte(), source.choose(&[0, 1, 1_001, 9_000])),
        }
        damage(&mut frame, source);
        frame
    }
}

/// Sends a frame, a packet of a link, or an acknowledgement.
pub(super) fn forge(cluster: &mut Cluster, to: &MemberId, source: &mut Source<'_>) {
    let (now, kind) = (cluster.now, source.below(4));
    if kind < 2 {
        cluster.nodes[LIAR].with_extension(now, |liar: &mut Liar, cx| {
            let frame = liar.frame(source);
            let _ = if kind == 0 { cx.send(to, &frame) } else { cx.send_by_stream(to, &frame) };
        });
    } else if let Some(index) = source.pick(cluster.links.len()) {
        let link = &mut cluster.links[index];
        let (from, id) = link.sender;
        if from == LIAR {
            link.in_flight.push_back(link_packet(source));
        } else if link.to == addr(LIAR) {
            cluster.nodes[from].handle_link_ack(now, id, source.number() as u8);
        }
    }
}

fn link_packet(source: &mut Source<'_>) -> BytesMut {
    let mut content = BytesMut::new();
    content.put_u8(source.below(4) as u8);
    for _ in 0..source.below(4) {
        let part = Liar::default().frame(source);
        let len = part.len() as u32;
        let missing = [len, 2 * len, 3 * len, 0, 8 << 10, (8 << 10) + 1, 4 << 20, u32::MAX];
        content.put_u32(source.choose(&missing));
        content.put_slice(if source.flag() { &[] } else { &part });
    }
    damage(&mut content, source);
    let (codec, mut packet) = (ProtobufCodec::new("swim").expect("a name"), BytesMut::new());
    codec.start(&mut packet);
    // Incomplete frames of many extensions fill the table of lanes.
    for extension in (REQUESTS..).take(source.choose(&[1, 1, 2, 16])) {
        let content = [&extension.to_be_bytes()[..], &content].concat();
        codec.append_frame(ExtensionFrame::new(LINKS, "", &content), &mut packet);
    }
    packet
}
