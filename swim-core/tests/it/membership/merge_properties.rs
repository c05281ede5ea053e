//! Properties of the merge: views converge whatever the order, loss and duplication of updates.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use crate::support::cases;
use proptest::prelude::*;
use swim_core::{
    GossipAction, GossipConfig, GossipMessage, GossipProtocol, Member, MemberId, MemberState,
    MemberUpdate,
};

const SUBJECTS: usize = 4;
/// Incarnation that all subjects have reached.
const KNOWN: u64 = 3;

fn addr(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 9, 0, node as u8], 7946))
}

fn observer(node: usize) -> GossipProtocol {
    let name = MemberId(format!("observer-{node}"));
    GossipProtocol::new(name, addr(100 + node), GossipConfig::default())
}

/// Returns an Alive of a member. Honest members have one `content` per incarnation. Two nodes of
/// one name have two.
fn alive(subject: usize, incarnation: u64, content: u8) -> MemberUpdate {
    let version = format!("{incarnation}-{content}");
    let metadata = HashMap::from([("version".to_string(), version)]);
    MemberUpdate {
        id: MemberId(format!("subject-{subject}")),
        state: MemberState::Alive,
        incarnation,
        address: Some(addr(subject)),
        metadata: Some(metadata),
    }
}

/// Generates updates of the subjects with up to `contents` versions per incarnation.
///
/// Other members report states only at known incarnations, because the subject must resolve higher
/// ones. With two versions there are no suspicions: an accusation carries no metadata, so only the
/// subject can resolve it.
fn update(contents: u8) -> impl Strategy<Value = MemberUpdate> {
    let kinds = (0..SUBJECTS, 0..=KNOWN + 1, 0..contents, 0..8u8);
    kinds.prop_map(move |(subject, incarnation, content, kind)| {
        let alive = alive(subject, incarnation, content);
        let state = match kind {
            0..=2 => return alive,
            3 if contents == 1 => MemberState::Suspect,
            3 | 4 => MemberState::Dead,
            _ => MemberState::Left,
        };
        // These are removals by another member.
        let key = [(6, Member::REMOVED), (7, Member::PRUNED)].into_iter().find(|it| it.0 == kind);
        let mark = |key: &str| HashMap::from([(key.to_string(), "observer-0".to_string())]);
        let metadata = key.map(|(_, key)| mark(key));
        let incarnation = incarnation.min(KNOWN);
        MemberUpdate { state, address: None, metadata, incarnation, ..alive }
    })
}

/// Generates the updates that each node receives.
fn received_updates(nodes: usize) -> impl Strategy<Value = Vec<Vec<MemberUpdate>>> {
    (1..=2u8).prop_flat_map(move |contents| {
        prop::collection::vec(prop::collection::vec(update(contents), 0..25), nodes)
    })
}

fn receive(protocol: &mut GossipProtocol, updates: &[MemberUpdate]) {
    for update in updates {
        let updates = vec![update.clone()];
        protocol.handle_message(addr(99), GossipMessage::Gossip { updates });
    }
}

type View = BTreeMap<String, (MemberState, u64, SocketAddr, String)>;

/// Returns all members that a node reports in a full state sync, removed ones and their marks
/// included.
fn full_sync(protocol: &mut GossipProtocol) -> Vec<Member> {
    let request = GossipMessage::SyncRequest { from: MemberId("anyone".into()) };
    let answer =
        protocol.handle_message(addr(98), request).into_iter().find_map(|action| match action {
            GossipAction::Send { message: GossipMessage::Sync { members }, .. } => Some(members),
            _ => None,
        });
    answer.expect("the answer must be a Sync")
}

/// Returns the view that a node has of the subjects: the metadata of live members, and how the
/// others left.
fn view(protocol: &mut GossipProtocol, only_live: bool) -> View {
    let marks = [Member::REMOVED, Member::PRUNED];
    full_sync(protocol)
        .into_iter()
        .filter(|member| member.id.0.starts_with("subject"))
        .filter(|member| !only_live || member.state.is_live())
        .map(|member| {
            let mark = marks.into_iter().find(|mark| member.metadata.contains_key(*mark));
            let detail = match member.state.is_live() {
                true => member.metadata.get("version").cloned(),
                false => mark.map(str::to_owned),
            };
            let detail = detail.unwrap_or_default();
            (member.id.0, (member.state, member.incarnation, member.address, detail))
        })
        .collect()
}

/// Sends the whole view of one node to another.
fn sync(from: &mut GossipProtocol, to: &mut GossipProtocol) {
    let request = GossipMessage::SyncRequest { from: MemberId("anyone".into()) };
    for action in from.handle_message(addr(98), request) {
        if let GossipAction::Send { message, .. } = action {
            to.handle_message(addr(97), message);
        }
    }
}

proptest! {
    #![proptest_config(cases(400))]

    /// Three nodes receive different updates in different orders, some of them twice. After they
    /// exchange their views, they agree on the live members.
    #[test]
    fn exchanged_views_converge(
        received in received_updates(3)
    ) {
        let mut nodes: Vec<_> = (0..3).map(observer).collect();
        for (node, updates) in nodes.iter_mut().zip(&received) {
            receive(node, updates);
        }
        for _round in 0..6 {
            for from in 0..3 {
                for to in 0..3 {
                    if from != to {
                        let [a, b] = nodes.get_disjoint_mut([from, to]).unwrap();
                        sync(a, b);
                    }
                }
            }
        }
        let first = view(&mut nodes[0], true);
        for node in &mut nodes[1..] {
            prop_assert_eq!(&view(node, true), &first);
        }
    }

    /// Once the incarnations are known, the order of updates does not matter.
    #[test]
    fn order_and_duplication_do_not_matter(
        mut received in received_updates(1),
        seed in any::<u64>(),
    ) {
        let mut updates = received.remove(0);
        // The updates are at the highest incarnation or older.
        let known: Vec<_> = (0..SUBJECTS).map(|subject| alive(subject, KNOWN, 0)).collect();
        let mut a = observer(0);
        receive(&mut a, &known);
        receive(&mut a, &updates);
        let mut b = observer(1);
        receive(&mut b, &known);
        let doubled = updates.clone();
        updates.extend(doubled);
        let len = updates.len();
        let mut state = seed;
        for i in (1..len).rev() {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            updates.swap(i, (state >> 33) as usize % (i + 1));
        }
        receive(&mut b, &updates);
        prop_assert_eq!(view(&mut a, false), view(&mut b, false));
    }

    /// Merging a view that is already known changes nothing.
    #[test]
    fn merging_is_idempotent(mut received in received_updates(1)) {
        let (mut a, mut b) = (observer(0), observer(1));
        receive(&mut a, &received.remove(0));
        let before = view(&mut a, false);
        sync(&mut a, &mut b);
        sync(&mut b, &mut a);
        prop_assert_eq!(view(&mut a, false), before);
    }
}
