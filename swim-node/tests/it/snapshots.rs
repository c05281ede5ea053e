//! Tests that the snapshot of the members follows the protocol.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use rand::{Rng as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_node::swim_core::{EventKind, GossipMessage, Member, MemberState, MemberUpdate};
use swim_node::{Event, MemberInfo, MemberView, Members, NodeCore};

use crate::support::{Cluster, SECOND, addr, config, packet, sized};

type Record = (String, SocketAddr, MemberState, u64, BTreeMap<String, String>);

fn listed(members: &Members) -> Vec<Record> {
    let record = |it: MemberInfo| (it.name, it.address, it.state, it.incarnation, it.metadata);
    members.iter().cloned().map(record).collect()
}

fn assert_views_equal_infos(members: &Members) {
    let (views, copy) = (members.views(), MemberView::to_info);
    assert!(views.iter().map(copy).eq(members.iter().cloned()));
    assert!(views.live().map(copy).eq(members.live().cloned()));
    assert!(views.failed().map(copy).eq(members.failed().cloned()));
    assert_eq!(views.local().to_info(), *members.local());
    for info in members {
        let view = views.get_any(&info.name).unwrap();
        assert_eq!(view.metadata_value("role"), info.metadata.get("role").map(String::as_str));
        assert_eq!((view.age(), view.live_for()), (info.age(), info.live_for()));
    }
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
    for seed in 0..sized(2, 10) {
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
            assert_views_equal_infos(node.members());
            assert_views_equal_infos(&node.members().filter(|it| it.has_metadata("role", "1")));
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

#[test]
fn update_event_has_the_changed_visible_keys() {
    let mut cluster = Cluster::new([config(0), config(1)]);
    let (now, node) = (cluster.now, &mut cluster.nodes[0]);
    let mut incarnation = node.members().get("n1").unwrap().incarnation;
    let mut changes_to = |pairs: &[(&str, &str)]| {
        incarnation += 1;
        let update = MemberUpdate {
            id: "n1".into(),
            state: MemberState::Alive,
            incarnation,
            address: Some(addr(1)),
            metadata: Some(pairs.iter().map(|&(key, value)| (key.into(), value.into())).collect()),
        };
        let mut gossip = packet(&[GossipMessage::Gossip { updates: vec![update] }]);
        node.handle_request(now, addr(1), &mut gossip);
        let view = node.members().views().get("n1").unwrap();
        assert!(view.metadata().all(|(key, _)| !Member::is_reserved(key)));
        assert_eq!(view.metadata_value(Member::TERM), None);
        let changes = std::iter::from_fn(|| node.poll_event()).filter_map(|event| match event {
            Event::Member(event) if event.kind == EventKind::Updated => Some(event.changed),
            _ => None,
        });
        let text = |(key, value): (String, Option<String>)| match value {
            Some(value) => format!("{key}={value}"),
            None => format!("-{key}"),
        };
        Vec::from_iter(changes.flatten().map(text)).join(" ")
    };
    assert_eq!(changes_to(&[("a", "1"), ("c", "1"), ("d", "1"), ("z", "")]), "a=1 c=1 d=1 z=");
    assert_eq!(changes_to(&[("b", "1"), ("c", "1"), ("d", "2")]), "-a b=1 d=2 -z");
    assert_eq!(changes_to(&[(Member::TERM, "1"), (Member::EXTENSIONS, "ff")]), "-b -c -d");
}
