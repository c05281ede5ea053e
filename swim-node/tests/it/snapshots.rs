//! Tests that the snapshot of the members follows the protocol.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rand::{Rng as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_node::swim_core::{GossipMessage, Member, MemberState, MemberUpdate};
use swim_node::{Event, MemberInfo, Members, NodeCore};

use crate::support::{Cluster, SECOND, addr, config, packet};

type Record = (String, SocketAddr, MemberState, u64, BTreeMap<String, String>);

fn listed(members: &Members) -> Vec<Record> {
    let record = |it: MemberInfo| (it.name, it.address, it.state, it.incarnation, it.metadata);
    members.iter().cloned().map(record).collect()
}

fn in_protocol(node: &NodeCore) -> Vec<Record> {
    let record = |mut it: Member| {
        it.metadata.remove(Member::TERM);
        (it.id.0, it.address, it.state, it.incarnation, it.metadata.into_iter().collect())
    };
    let mut all: Vec<Record> =
        node.protocol().all_members().into_iter().cloned().map(record).collect();
    all.sort_by(|one, other| one.0.cmp(&other.0));
    all
}

/// Equal incarnations are frequent, so that name conflicts change records too.
fn random_update(random: &mut Pcg64, step: u64) -> MemberUpdate {
    use MemberState::{Alive, Dead, Left, Suspect};
    let mut below = |limit: u32| (random.next_u32() % limit) as usize;
    let (member, state) = (below(12), [Alive, Alive, Suspect, Dead, Left, Left][below(6)]);
    let key = if state == Left && below(2) == 0 { Member::PRUNED } else { "role" };
    MemberUpdate {
        id: format!("m{member}").into(),
        state,
        incarnation: (100 << 32) + step / 4,
        address: Some(addr(10 + 2 * member + below(2))),
        metadata: Some([(key.to_owned(), below(2).to_string())].into()),
    }
}

/// The table is full, so one packet can reap members, reuse their indices and bring them back.
#[test]
fn snapshots_follow_random_updates_and_stay_unchanged() {
    for seed in 0..10 {
        let mut random = Pcg64::seed_from_u64(seed);
        let mut small = config(0);
        small.max_members = 8;
        let mut cluster = Cluster::new([small, config(1)]);
        let mut changes = 0;
        for step in 0..200 {
            let node = &mut cluster.nodes[0];
            let (snapshot, before) = (node.members().clone(), in_protocol(node));
            let updates = (0..6).map(|_| random_update(&mut random, step)).collect();
            let mut gossip = packet(&[GossipMessage::Gossip { updates }]);
            node.handle_request(cluster.now, addr(1), &mut gossip);
            assert_eq!(listed(node.members()), in_protocol(node), "seed {seed}, step {step}");
            assert_eq!(listed(&snapshot), before, "seed {seed}, step {step}");
            if in_protocol(node) != before {
                let mut events = std::iter::from_fn(|| node.poll_event());
                assert!(events.any(|event| matches!(event, Event::MembersChanged)));
                changes += 1;
            }
            cluster.run(SECOND / 50);
        }
        assert!(changes > 100, "seed {seed}: only {changes} packets were accepted");
    }
}
