//! Members with a valid certificate can still do this, as `docs/security.md` says. Virtual time.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::{MemberInfo, Node};
use swim_core::{GossipMessage, MemberState, MemberUpdate};
use swim_transport::{Network, Transport};
use tokio::time::sleep;

use crate::guard::signatures::{agent, arrived, event, signed};
use crate::support::identifying::Identifying;
use crate::support::{Raw, addr, alive, state};

/// Three members, of which the last one is the insider.
struct Cluster {
    members: [Node; 3],
    transport: Arc<Identifying>,
    encoder: Raw,
}

impl Cluster {
    async fn new(network: &Network) -> Self {
        let (_, first) = agent(network, 1).await;
        let (_, second) = agent(network, 2).await;
        let (transport, insider) = agent(network, 3).await;
        alive(&first, 3).await;
        let encoder = Raw::new(network, 99);
        Self { members: [first, second, insider], transport, encoder }
    }

    /// Reports a state of the second member to the first one.
    fn report(&self, state: MemberState, incarnation: u64) {
        let metadata = Some(HashMap::from([("role".to_owned(), "forged".to_owned())]));
        let update = MemberUpdate { id: "n2".into(), state, incarnation, address: None, metadata };
        let packet = self.encoder.packet(&[GossipMessage::Gossip { updates: vec![update] }]);
        self.transport.send_to(addr(1), &packet).expect("a whole transport");
    }

    /// Returns the second member as the first one knows it.
    fn known(&self) -> MemberInfo {
        self.members[0].members().get("n2").expect("a member").clone()
    }
}

#[tokio::test(start_paused = true)]
async fn false_reports_are_refuted_within_seconds() {
    let cluster = Cluster::new(&Network::new()).await;
    for reported in [MemberState::Alive, MemberState::Suspect, MemberState::Dead] {
        let incarnation = cluster.known().incarnation + 1;
        cluster.report(reported, incarnation);
        sleep(Duration::from_millis(1)).await;
        assert!(cluster.known().incarnation >= incarnation, "the report has no effect");
        sleep(Duration::from_secs(5)).await;
        let member = cluster.known();
        assert_eq!((member.state, member.metadata.len()), (MemberState::Alive, 0), "{reported:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn dead_member_can_be_reported_as_left() {
    let network = Network::new();
    let cluster = Cluster::new(&network).await;
    network.cut(addr(1), addr(2));
    network.cut(addr(2), addr(3));
    state(&cluster.members[0], "n2", MemberState::Dead).await;
    let report = || cluster.report(MemberState::Left, cluster.known().incarnation);
    report();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(cluster.known().state, MemberState::Dead, "a live member could refute that");
    report();
    state(&cluster.members[0], "n2", MemberState::Left).await;
}

/// The insider's own event has the ID of another member's event, and arrives first.
#[tokio::test(start_paused = true)]
async fn event_under_a_used_id_is_missed() {
    let network = Network::new();
    let (_, agent) = agent(&network, 1).await;
    let [insider, other] = [9, 8].map(|number| Raw::new(&network, number));
    insider.introduce("n9", 1).await;
    other.introduce("n8", 1).await;
    let mut events = agent.events();
    insider.send(1, &signed(event(1, "n9", "first"), "n9"));
    sleep(Duration::from_millis(1)).await;
    other.send(1, &signed(event(1, "n8", "missed"), "n8"));
    other.send(1, &signed(event(2, "n8", "next"), "n8"));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(arrived(&mut events), ["first", "next"]);
}

#[tokio::test(start_paused = true)]
async fn signed_events_can_be_repeated_after_a_restart_of_all() {
    let network = Network::new();
    let insider = Raw::new(&network, 9);
    for _ in 0..2 {
        let (_, agent) = agent(&network, 1).await;
        insider.introduce("n9", 1).await;
        let mut events = agent.events();
        for _ in 0..2 {
            insider.send(1, &signed(event(1, "n8", "of n8"), "n8"));
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(arrived(&mut events), ["of n8"], "once for each start");
        agent.leave().await.expect("a running agent");
    }
}
