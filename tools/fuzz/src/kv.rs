//! Frames of keys and values, as a member may send them to a node that writes too.

use std::net::SocketAddr;
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_kv::{Batch, Copies, Limits, Replicator};
use swim_node::{BytesMut, Config, Extension as _, Lookup, NodeCore};

use crate::source::Source;

const MEMBER_LIMIT: usize = 256;
const TOTAL_LIMIT: usize = 400;
const NAMES: [&str; 2] = ["a", "b"];

fn address(number: usize) -> SocketAddr {
    ([10, 0, 0, number as u8 + 1], 7946).into()
}

/// Passes on all packets between the two nodes.
fn exchange(nodes: &mut [NodeCore; 2], now: Instant) {
    let mut packet = BytesMut::new();
    for _ in 0..1_000 {
        let mut sent =
            (0..2).filter_map(|from| Some((from, nodes[from].poll_transmit(&mut packet)?)));
        let Some((from, transmit)) = sent.next() else { return };
        let Some(stream) = transmit.stream else {
            nodes[1 - from].handle_datagram(now, address(from), &mut packet);
            continue;
        };
        if let Some(mut answer) = nodes[1 - from].handle_request(now, address(from), &mut packet) {
            nodes[from].handle_answer(now, stream.id, &mut answer.packet);
        }
        nodes[from].handle_stream_end(now, stream.id, Ok(()));
    }
    panic!("the nodes do not stop sending");
}

/// Runs two members. The first one gets arbitrary frames under the name of the second. Its own keys
/// must stay as it wrote them, and all copies within the limits.
pub fn kv(bytes: &[u8]) {
    let mut now = Instant::now();
    let mut nodes = [0, 1].map(|number| {
        let mut config = Config::new(NAMES[number], address(number), UNIX_EPOCH);
        (config.secret, config.crash_evidence) = (Some([number as u8; 16]), false);
        let limits = Limits::default().per_member(MEMBER_LIMIT).in_all(TOTAL_LIMIT);
        config.extensions.push(Box::new(Replicator::new(limits)));
        NodeCore::new(config, now).expect("valid settings")
    });
    nodes[1].join(now, vec![Lookup::new(NAMES[0], Ok(vec![address(0)]))]);
    exchange(&mut nodes, now);
    assert_eq!(nodes[0].members().live_count(), 2);
    let (mut source, mut before) = (Source::new(bytes), Copies::default());
    for _ in 0..64 {
        if source.is_empty() {
            return;
        }
        let (step, length) = (source.below(4), source.byte());
        if step == 0 {
            now += Duration::from_millis(10 * u64::from(length));
            nodes.iter_mut().for_each(|node| node.handle_timeout(now));
        }
        let copies =
            nodes[usize::from(step == 2)].with_extension(now, |kv: &mut Replicator, cx| {
                if step == 3 {
                    kv.on_frame(cx, &NAMES[1].into(), source.take(length.into()));
                } else if step > 0 {
                    let mut batch = Batch::default();
                    batch.set((length % 8).to_string(), vec![0; length.into()]);
                    // A write above a limit is refused.
                    let _ = kv.write(cx, batch);
                }
            });
        copies.expect("the extension does not panic");
        exchange(&mut nodes, now);
        let copies = nodes[0].with_extension(now, |kv: &mut Replicator, _| kv.copies().clone());
        let copies = copies.expect("the extension does not panic");
        let sizes = || copies.iter().map(|(_, snapshot)| snapshot.size());
        assert!(sizes().all(|size| size <= MEMBER_LIMIT) && sizes().sum::<usize>() <= TOTAL_LIMIT);
        let changed = copies.updates_since(&before, "");
        assert!(step == 1 || changed.iter().all(|update| update.member != NAMES[0]));
        before = copies;
    }
}
