//! Tests of signatures under events, answers and leaves that members pass on. Virtual time.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use crate::support::identifying::{Identifying, SIGNATURE_LEN, identifying, sign_as};
use crate::support::{Raw, addr, alive, cluster_of, member, over, state};
use swim_cluster::diagnostics::Counters;
use swim_cluster::{EventItem, EventStream, Node, Query, QueryItem, Reply};
use swim_core::{
    EventKind, GossipMessage, Hop, Member, MemberState, MemberUpdate, Notice, Said, Signature,
    Signed, Stamp, UserEvent, UserNotice, UserQuery,
};
use swim_transport::{Faulty, Network};
use tokio::time::{sleep, timeout};

const WHILE: Duration = Duration::from_secs(1);

/// Starts an agent that authenticates its peers.
pub(crate) async fn agent(network: &Network, number: u8) -> (Arc<Identifying>, Node) {
    let transport = Arc::new(identifying(network, number, true, true));
    let agent = over(Arc::clone(&transport), number).spawn().await.expect("an agent");
    (transport, agent)
}

/// Starts agents 1 to `count` that authenticate each other.
async fn authenticated_cluster(network: &Network, count: u8) -> Vec<Node> {
    let mut agents = Vec::new();
    for number in 1..=count {
        agents.push(agent(network, number).await.1);
    }
    for agent in &agents {
        alive(agent, count.into()).await;
    }
    agents
}

async fn counters(agent: &Node) -> Counters {
    agent.info().await.expect("a running agent").counters
}

/// Returns the names of the next `count` user events, sorted.
async fn event_names(events: &mut EventStream, count: usize) -> Vec<String> {
    let mut names = Vec::new();
    while names.len() < count {
        let next = timeout(Duration::from_secs(60), events.next()).await;
        let next = next.unwrap_or_else(|_| panic!("{} of {count}: {names:?}", names.len()));
        if let EventItem::User(event) = next.expect("a running agent") {
            names.push(event.name);
        }
    }
    names.sort();
    names
}

/// Returns the names of the user events that have arrived.
pub(crate) fn arrived(events: &mut EventStream) -> Vec<String> {
    let mut names = Vec::new();
    while let Some(item) = events.try_next() {
        if let EventItem::User(event) = item {
            names.push(event.name);
        }
    }
    names
}

/// Returns a text as members sign it: each field after its length.
pub(crate) fn text(fields: &[&[u8]]) -> Vec<u8> {
    let with_len = |field: &&[u8]| [&(field.len() as u64).to_be_bytes(), *field].concat();
    fields.iter().flat_map(with_len).collect()
}

pub(crate) fn event(id: u64, origin: &str, name: &str) -> Notice<UserNotice> {
    let event = UserEvent { origin: origin.into(), name: name.into(), payload: b"?".to_vec() };
    let said = Said::Whole(UserNotice::Event(event.into()));
    Notice { stamp: Stamp { ltime: 5, id }, after: [].into(), said, hop: Hop::default() }
}

/// Returns the message with an event, and the one with the signature of `author` under it.
pub(crate) fn signed(event: Notice<UserNotice>, author: &str) -> [GossipMessage; 2] {
    let Said::Whole(UserNotice::Event(body)) = &event.said else { panic!("{event:?}") };
    let Stamp { ltime, id } = event.stamp;
    let [ltime, id, after] = [ltime, id, 0].map(u64::to_be_bytes);
    let origin = body.origin.as_str().as_bytes();
    let (name, payload) = (body.name.as_bytes(), &body.payload[..]);
    let text = text(&[b"swim 1", b"event", b"swim", origin, &ltime, &id, &after, name, payload]);
    let signature = sign_as(author, &text).into();
    let signature = Signature { subject: Signed::Event(event.stamp), signature };
    [
        GossipMessage::Notices { notices: vec![event] },
        GossipMessage::Signatures { signatures: vec![signature] },
    ]
}

#[tokio::test(start_paused = true)]
async fn signed_events_reach_all_members() {
    let network = Network::new();
    let mut agents = authenticated_cluster(&network, 6).await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    agents[2].send_event("small", "").await.unwrap();
    // Gossiped as an announcement, and fetched by stream: the first has no room for its signature.
    agents[3].send_event("medium", vec![7; 1_200]).await.unwrap();
    agents[4].send_event("large", vec![7; 60_000]).await.unwrap();
    for events in &mut streams {
        assert_eq!(event_names(events, 3).await, ["large", "medium", "small"]);
    }
    // More than a datagram holds with signatures.
    for number in 0..60 {
        agents[5].send_event(format!("burst-{number:02}"), "").await.unwrap();
    }
    for events in &mut streams {
        assert_eq!(event_names(events, 60).await[59], "burst-59");
    }
    // A member that joins while they are gossiped receives some of them.
    sleep(Duration::from_secs(10)).await;
    agents.push(agent(&network, 7).await.1);
    alive(&agents[6], 7).await;
    streams.push(agents[6].events());
    agents[0].send_event("after-join", "").await.unwrap();
    agents[6].send_event("of-newcomer", "").await.unwrap();
    for events in &mut streams {
        assert_eq!(event_names(events, 2).await, ["after-join", "of-newcomer"]);
    }
    for agent in &agents {
        assert_eq!(counters(agent).await.signatures_refused, 0, "{}", agent.name());
    }
}

/// A member misses events. It receives them later from members that did not send them.
#[tokio::test(start_paused = true)]
async fn missed_events_are_repaired_with_signatures() {
    let network = Network::new();
    let agents = authenticated_cluster(&network, 5).await;
    let mut missing = agents[4].events();
    for number in 1..=4 {
        network.cut(addr(number), addr(5));
    }
    for number in 0..20 {
        agents[0].send_event(format!("missed-{number:02}"), "").await.unwrap();
    }
    sleep(WHILE).await;
    assert!(arrived(&mut missing).is_empty());
    for number in 2..=4 {
        network.heal(addr(number), addr(5));
    }
    assert_eq!(event_names(&mut missing, 20).await[19], "missed-19");
    assert_eq!(counters(&agents[4]).await.signatures_refused, 0);
}

#[tokio::test(start_paused = true)]
async fn insider_cannot_forge_events_of_others() {
    let network = Network::new();
    let (_, agent) = agent(&network, 1).await;
    let mut events = agent.events();
    let [insider, other] = [9, 8].map(|number| Raw::new(&network, number));
    insider.introduce("n9", 1).await;
    other.introduce("n8", 1).await;
    let unsigned = [GossipMessage::Notices { notices: vec![event(1, "n8", "unsigned")] }];
    insider.send(1, &unsigned);
    insider.ask(1, &unsigned).await;
    let query = UserQuery { origin: "n8".into(), ..UserQuery::new("unsigned") };
    let said = Said::Whole(UserNotice::Query(query.into()));
    let notices = vec![Notice { said, ..event(6, "n8", "") }];
    insider.send(1, &[GossipMessage::Notices { notices }]);
    insider.send(1, &signed(event(2, "n8", "signed-by-other"), "n9"));
    let [genuine, signature] = signed(event(3, "n8", "genuine"), "n8");
    // The content or the event ID is not the signed one.
    let changed = GossipMessage::Notices { notices: vec![event(3, "n8", "changed")] };
    insider.send(1, &[changed, signature.clone()]);
    let GossipMessage::Signatures { signatures } = &signature else { unreachable!() };
    let subject = Signed::Event(Stamp { ltime: 5, id: 4 });
    let signatures = vec![Signature { subject, ..signatures[0].clone() }];
    let replayed = GossipMessage::Notices { notices: vec![event(4, "n8", "genuine")] };
    insider.send(1, &[replayed, GossipMessage::Signatures { signatures }]);
    sleep(WHILE).await;
    assert_eq!(arrived(&mut events), [""; 0]);
    assert_eq!(counters(&agent).await.signatures_refused, 6);
    insider.send(1, &[genuine, signature]);
    insider.send(1, &signed(event(5, "n9", "own"), "n9"));
    sleep(WHILE).await;
    assert_eq!(arrived(&mut events), ["genuine", "own"]);
}

#[tokio::test(start_paused = true)]
async fn known_event_is_not_verified_again() {
    let network = Network::new();
    let (transport, agent) = agent(&network, 1).await;
    let raw = Raw::new(&network, 9);
    raw.introduce("n9", 1).await;
    for _ in 0..10 {
        raw.send(1, &signed(event(1, "n9", "repeated"), "n9"));
        raw.send(1, &signed(event(1, "n9", "changed"), "n8"));
        sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(transport.hooks().checks.load(Relaxed), 1);
    // One packet with 1,000 events.
    let mut messages = Vec::new();
    for id in 2..=1_001 {
        messages.extend(signed(event(id, "n9", "flood"), "n8"));
    }
    messages.truncate(1_000);
    raw.ask(1, &messages).await;
    assert!(
        (200..300).contains(&transport.hooks().checks.load(Relaxed)),
        "{:?}",
        transport.hooks().checks
    );
    assert_eq!(arrived(&mut agent.events()), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn queries_are_answered_through_relays() {
    let network = Network::new();
    let agents = authenticated_cluster(&network, 5).await;
    for agent in &agents {
        let mut queries = agent.queries();
        tokio::spawn(async move {
            while let Some(QueryItem::Query(query)) = queries.next().await {
                query.respond("here").await.unwrap();
            }
        });
    }
    network.cut(addr(1), addr(5));
    let query = Query { relays: 3, ..Query::new("where") };
    let mut answers = agents[0].query(query).await.unwrap();
    let (mut acks, mut given) = (Vec::new(), Vec::new());
    while let Some(reply) = answers.next().await {
        match reply {
            Reply::Ack { from } => acks.push(from),
            Reply::Answer { from, .. } => given.push(from),
            other => panic!("{other:?}"),
        }
    }
    acks.sort();
    given.sort();
    assert_eq!((acks.len(), given), (5, ["n1", "n2", "n3", "n4", "n5"].map(String::from).to_vec()));
    for agent in &agents {
        assert_eq!(counters(agent).await.signatures_refused, 0, "{}", agent.name());
    }
}

/// Returns an answer of `from` to a query of `n1`, and the signature of `author` under it.
fn answer(query: u64, from: &str, author: &str) -> [GossipMessage; 2] {
    let id = query.to_be_bytes();
    let text = text(&[b"swim 1", b"answer", b"swim", from.as_bytes(), &id, b"n1", b"yes"]);
    let subject = Signed::Answer { query, from: from.into() };
    let signatures = vec![Signature { subject, signature: sign_as(author, &text).into() }];
    let (from, to, payload) = (from.into(), "n1".into(), Some(b"yes".to_vec()));
    [
        GossipMessage::QueryAnswer { query, from, to, relay: false, payload, declined: None },
        GossipMessage::Signatures { signatures },
    ]
}

#[tokio::test(start_paused = true)]
async fn insider_cannot_answer_for_others() {
    let network = Network::new();
    let (_, agent) = agent(&network, 1).await;
    let peers = [9, 8, 7].map(|number| (format!("n{number}"), Raw::new(&network, number)));
    for (name, raw) in &peers {
        raw.introduce(name, 1).await;
    }
    let insider = &peers[0].1;
    let mut answers = agent.query(Query { ack: false, ..Query::new("who") }).await.unwrap();
    let id = loop {
        let messages = timeout(WHILE, insider.recv()).await.expect("a query");
        let mut ids = messages.iter().filter_map(|message| match message {
            GossipMessage::Notices { notices } => Some(notices[0].stamp.id),
            _ => None,
        });
        if let Some(id) = ids.next() {
            break id;
        }
    };
    insider.send(1, &answer(id, "n8", "n8")[..1]);
    insider.send(1, &answer(id, "n8", "n9"));
    sleep(Duration::from_millis(10)).await;
    assert_eq!(counters(&agent).await.signatures_refused, 2);
    // Directly, and relayed with a signature.
    insider.send(1, &answer(id, "n9", "n9")[..1]);
    insider.send(1, &answer(id, "n7", "n7"));
    let mut given = Vec::new();
    while let Some(reply) = answers.next().await {
        if let Reply::Answer { from, .. } = reply {
            given.push(from);
        }
    }
    assert_eq!(given, ["n9", "n7"]);
}

#[tokio::test(start_paused = true)]
async fn only_authenticated_members_send_signatures() {
    for authenticates in [true, false] {
        let network = Network::new();
        let transport = identifying(&network, 1, true, authenticates);
        let agent = over(transport, 1).spawn().await.expect("an agent");
        let raw = Raw::new(&network, 9);
        raw.introduce("n9", 1).await;
        raw.recv_for(WHILE).await;
        agent.send_event("deploy", "").await.unwrap();
        let mut event = timeout(WHILE, raw.recv()).await.expect("an event");
        event.retain(|it| {
            matches!(it, GossipMessage::Notices { .. } | GossipMessage::Signatures { .. })
        });
        let is_signed = matches!(event[0], GossipMessage::Signatures { .. });
        assert_eq!(is_signed, authenticates, "{event:?}");
        if is_signed {
            let added = raw.packet(&event[..1]).len() - raw.packet(&[]).len();
            println!("a signature of {SIGNATURE_LEN} bytes adds {added}");
            assert!(added < SIGNATURE_LEN + 40, "{added} bytes");
        }
    }
}

/// Returns an update that a member has left.
fn left(name: &str, incarnation: u64, metadata: &[(&str, &str)]) -> MemberUpdate {
    let pair = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
    let metadata = Some(metadata.iter().map(pair).collect());
    MemberUpdate { id: name.into(), state: MemberState::Left, incarnation, address: None, metadata }
}

fn signed_leave(name: &str, incarnation: u64, author: &str) -> GossipMessage {
    let text = text(&[b"swim 1", b"leave", b"swim", name.as_bytes(), &incarnation.to_be_bytes()]);
    let subject = Signed::Leave { member: name.into(), incarnation };
    let signature = Signature { subject, signature: sign_as(author, &text).into() };
    GossipMessage::Signatures { signatures: vec![signature] }
}

#[tokio::test(start_paused = true)]
async fn insider_cannot_make_others_leave() {
    let network = Network::new();
    let (_, agent) = agent(&network, 1).await;
    let [insider, other] = [9, 8].map(|number| Raw::new(&network, number));
    insider.introduce("n9", 1).await;
    other.introduce("n8", 1).await;
    let held = 1 << 32;
    let gossip = |update| GossipMessage::Gossip { updates: vec![update] };
    let leave = || gossip(left("n8", held, &[]));
    let delta = GossipMessage::Delta { updates: vec![left("n8", held, &[])], wanted: Vec::new() };
    let record = Member { state: MemberState::Left, ..member("n8", addr(8)) };
    let forged = [
        vec![leave()],
        vec![delta],
        vec![GossipMessage::Sync { members: vec![record] }],
        vec![gossip(left("n8", held, &[(Member::REMOVED, "n9")]))],
        vec![gossip(left("n8", held, &[(Member::PRUNED, "n8")]))],
        vec![signed_leave("n8", held, "n9"), leave()],
        // An old leave of a member that is back.
        vec![signed_leave("n8", held - 1, "n8"), leave()],
    ];
    for messages in &forged {
        insider.send(1, messages);
        insider.ask(1, messages).await;
        let state = agent.members().get("n8").map(|member| member.state);
        assert_eq!(state, Some(MemberState::Alive), "{messages:?}");
    }
    insider.send(1, &[signed_leave("n8", held, "n8")]);
    insider.send(1, &[leave()]);
    state(&agent, "n8", MemberState::Left).await;
    insider.send(1, &[gossip(left("n9", held, &[]))]);
    state(&agent, "n9", MemberState::Left).await;
}

/// A member that was reported dead returns and leaves at once. The others learn it from a third
/// one.
#[tokio::test(start_paused = true)]
async fn signed_leave_of_a_dead_member_is_accepted() {
    let network = Network::new();
    let (_, agent) = agent(&network, 1).await;
    let [other, left_member] = [9, 8].map(|number| Raw::new(&network, number));
    other.introduce("n9", 1).await;
    left_member.introduce("n8", 1).await;
    let held = 1 << 32;
    let gossip = |update| GossipMessage::Gossip { updates: vec![update] };
    other.send(1, &[gossip(MemberUpdate { state: MemberState::Dead, ..left("n8", held, &[]) })]);
    state(&agent, "n8", MemberState::Dead).await;
    other.send(1, &[signed_leave("n8", held, "n8"), gossip(left("n8", held, &[]))]);
    state(&agent, "n8", MemberState::Left).await;
    assert_eq!(counters(&agent).await.signatures_refused, 0);
}

/// The member that leaves reaches two others, and these inform the rest.
#[tokio::test(start_paused = true)]
async fn leave_is_passed_on_with_its_signature() {
    let network = Network::new();
    let mut agents = authenticated_cluster(&network, 8).await;
    let leaving = agents.pop().expect("an agent");
    for number in 3..=7 {
        network.cut(addr(number), addr(8));
    }
    let streams: Vec<_> = agents.iter().map(Node::events).collect();
    leaving.leave().await.unwrap();
    for (agent, mut events) in agents.iter().zip(streams) {
        state(agent, "n8", MemberState::Left).await;
        while let Some(item) = events.try_next() {
            let EventItem::Event(event) = item else { continue };
            assert_ne!(event.kind, EventKind::Died, "{}: {event:?}", agent.name());
        }
        assert_eq!(counters(agent).await.signatures_refused, 0, "{}", agent.name());
    }
}

#[tokio::test(start_paused = true)]
async fn failed_member_is_removed_everywhere() {
    let network = Network::new();
    let agents = authenticated_cluster(&network, 5).await;
    for number in 1..=4 {
        network.cut(addr(number), addr(5));
    }
    // The others still hold it as live.
    agents[0].force_leave("n5", false).await.unwrap();
    for agent in &agents[..4] {
        state(agent, "n5", MemberState::Left).await;
    }
}

#[tokio::test(start_paused = true)]
async fn signed_events_and_leaves_survive_loss() {
    let network = Network::new();
    let mut agents = cluster_of(1..=10, |number| {
        let transport = identifying(&network, number, true, true);
        let transport = Faulty::new(transport, number.into());
        transport.faults().set_loss(0.2);
        over(transport, number)
    })
    .await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    for number in 0..50 {
        let sent = agents[number % 10].send_event(format!("event-{number:02}"), vec![1; 300]).await;
        sent.unwrap();
        sleep(Duration::from_millis(50)).await;
    }
    for events in &mut streams {
        assert_eq!(event_names(events, 50).await[49], "event-49");
    }
    let leaving = agents.pop().expect("an agent");
    leaving.leave().await.unwrap();
    for agent in &agents {
        state(agent, "n10", MemberState::Left).await;
    }
}
