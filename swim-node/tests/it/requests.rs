//! Tests of requests from a member that does not follow the rules.

use swim_node::Event;
use swim_node::swim_wire::{Codec as _, ExtensionFrame, ProtobufCodec};

use crate::support::{Cluster, SECOND, addr, config, packet};

/// Sends a request with a timeout in milliseconds from `n1` to `n0`.
fn send_request(cluster: &mut Cluster, id: u64, timeout: u32) {
    let list = &cluster.nodes[1].protocol().local_member().metadata["swim.ext"];
    let request = [&[0][..], &id.to_be_bytes(), &timeout.to_be_bytes(), b"\x03get"].concat();
    let frame = ExtensionFrame::new(
        u32::from_str_radix(list.split(',').next().unwrap(), 16).unwrap(),
        "n1",
        &request,
    );
    let mut packet = packet(&[]);
    ProtobufCodec::new("swim").unwrap().append_frame(frame, &mut packet);
    cluster.nodes[0].handle_datagram(cluster.now, addr(1), &mut packet);
    cluster.run(SECOND / 100);
}

#[test]
fn running_request_with_forgotten_id_runs_once() {
    let mut cluster = Cluster::new((0..2).map(|number| {
        let mut config = config(number);
        config.requests = true;
        config
    }));
    send_request(&mut cluster, 0, 60_000);
    // IDs with gaps displace the first one from the list of those that were seen.
    (1..=1_024).for_each(|number| send_request(&mut cluster, 2 * number, 1));
    send_request(&mut cluster, 0, 60_000);
    let requests = cluster.events.iter().filter(|(_, event)| matches!(event, Event::Request(_)));
    assert_eq!(requests.count(), 1 + 1_024);
    // With two deadlines for one request, the node would never return from the first.
    cluster.run(70 * SECOND);
    assert_eq!(cluster.nodes[0].status(cluster.now).counters.extension_panics, 0);
}
