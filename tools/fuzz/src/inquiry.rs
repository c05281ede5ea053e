//! Forged questions and answers about the members that a restarted node has stored.

use bytes::BufMut as _;
use swim_node::stored::{Place, Standing, Stored};
use swim_node::{BytesMut, Config};
use swim_wire::{Codec as _, ExtensionFrame, ProtobufCodec};

use crate::faults::{damage, pause};
use crate::network::{self, Cluster, SECOND, addr};
use crate::source::Source;

/// The nodes that run. Members with higher numbers are only stored, or unknown.
const NODES: usize = 2;
const NAMES: usize = 8;
const MAX_STEPS: usize = 50;
/// The extension on the wire.
const UNLISTED: u32 = 3;

/// Restarts two nodes with stored members, and sends frames to each in the name of the other.
///
/// # Panics
/// A node panics, puts out packets without end, or no longer lists both nodes as live.
pub fn inquiry(bytes: &[u8]) {
    let source = &mut Source::new(bytes);
    let mut cluster = Cluster::new((0..NODES).map(|number| config(number, source)));
    for _ in 0..MAX_STEPS {
        if source.is_empty() {
            break;
        }
        let to = source.below(NODES);
        cluster.nodes[to].handle_datagram(cluster.now, addr(1 - to), &mut packet(source));
        cluster.take_outputs();
        assert_eq!(cluster.nodes[to].members().live_count(), NODES);
        cluster.run(pause(source));
    }
    cluster.assert_no_panics();
}

fn config(number: usize, source: &mut Source<'_>) -> Config {
    let (mut config, mut stored) = (network::config(number), Stored::default());
    // A node without any extension does not announce these questions.
    config.requests = true;
    config.failed_retention = source.choose(&[3_600, 100, 0]) * SECOND;
    let standings = [Standing::Live, Standing::Dead, Standing::Left, Standing::Removed];
    for member in (0..NAMES).filter(|member| *member != number) {
        if source.flag() {
            let place = Place::new(addr(member), source.choose(&standings), source.number());
            stored.members.insert(format!("n{member}"), place);
        }
    }
    config.stored = Some(stored);
    config
}

/// Returns a datagram with a nearly well-formed frame: its kind, and then states, numbers and names.
fn packet(source: &mut Source<'_>) -> BytesMut {
    let mut frame = BytesMut::new();
    let kind = source.below(4) as u8;
    frame.put_u8(kind);
    for _ in 0..source.below(8) {
        let name = format!("n{}", source.below(NAMES));
        frame.put_u8(source.below(6) as u8);
        // A leave has an incarnation in place of an age.
        frame.put_uint(source.number(), if kind == 3 { 8 } else { 4 });
        frame.put_u8(name.len() as u8);
        frame.put_slice(name.as_bytes());
    }
    damage(&mut frame, source);
    let (codec, mut packet) = (ProtobufCodec::new("swim").expect("a name"), BytesMut::new());
    codec.start(&mut packet);
    codec.append_frame(ExtensionFrame::new(UNLISTED, "", &frame), &mut packet);
    packet
}
