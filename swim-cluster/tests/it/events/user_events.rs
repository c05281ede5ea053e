//! Tests of user events and queries. Virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::support::{addr, builder, cluster, cluster_of, options, over, sized, spawn};
use swim_cluster::{
    Answers, BroadcastError, Decline, EventItem, EventStream, MemberState, Node, Query, QueryItem,
    ReceivedQuery, Reply, RespondError, UserEvent,
};
use swim_core::Options;
use swim_transport::{Faulty, Network};
use tokio::time::Instant;

/// Returns the next user event.
async fn next_user_event(events: &mut EventStream) -> UserEvent {
    loop {
        if let EventItem::User(event) = events.next().await.expect("a running agent") {
            return event;
        }
    }
}

/// Answers every query with the agent's name and the query's payload.
fn answer(agent: &Node) {
    let (name, mut queries) = (agent.name().to_owned(), agent.queries());
    tokio::spawn(async move {
        while let Some(item) = queries.next().await {
            let QueryItem::Query(query) = item else { panic!("{item:?}") };
            let payload = [name.as_bytes(), b":", &query.event().payload].concat();
            query.respond(payload).await.unwrap();
        }
    });
}

/// Collects all replies until the query ends. Returns the acks and the answers.
async fn replies(answers: &mut Answers) -> (Vec<String>, BTreeMap<String, Vec<u8>>) {
    let (mut acks, mut given) = (Vec::new(), BTreeMap::new());
    while let Some(reply) = answers.next().await {
        match reply {
            Reply::Ack { from } => acks.push(from),
            Reply::Answer { from, payload } => {
                assert!(given.insert(from.clone(), payload).is_none(), "{from} answered twice");
            }
            Reply::Declined { .. } | Reply::Gone { .. } => {}
            other => panic!("{other:?}"),
        }
    }
    acks.sort();
    (acks, given)
}

#[tokio::test(start_paused = true)]
async fn event_reaches_all_members_once() {
    let agents = cluster(&Network::new(), 8).await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    let started = Instant::now();
    agents[3].send_event("deploy", b"abc\xff123".to_vec()).await.unwrap();
    for events in &mut streams {
        let event = next_user_event(events).await;
        assert_eq!((event.name.as_str(), event.origin.as_str()), ("deploy", "n4"));
        assert_eq!(event.payload, b"abc\xff123");
    }
    let took = started.elapsed();
    println!("all 8 had it after {took:?}");
    assert!(took < Duration::from_secs(1), "{took:?}");
    tokio::time::sleep(Duration::from_secs(30)).await;
    for events in &mut streams {
        assert_eq!(events.try_next(), None, "no event arrives twice");
    }
}

#[tokio::test(start_paused = true)]
async fn event_order_is_causal_and_duplicates_are_kept() {
    let agents = cluster(&Network::new(), 4).await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    agents[0].send_event("deploy", "abc123").await.unwrap();
    agents[0].send_event("deploy", "").await.unwrap();
    let mut cause = agents[1].events();
    agents[0].send_event("deploy", "").await.unwrap();
    next_user_event(&mut cause).await;
    agents[1].send_event("effect", "").await.unwrap();
    for events in &mut streams {
        let mut names = Vec::new();
        let mut ltime = 0;
        for _ in 0..4 {
            let event = next_user_event(events).await;
            assert!(event.ltime >= ltime, "{event:?}");
            ltime = event.ltime;
            names.push(format!("{}:{}", event.name, String::from_utf8(event.payload).unwrap()));
        }
        assert_eq!(names.last().unwrap(), "effect:");
        assert_eq!(names.iter().filter(|name| *name == "deploy:").count(), 2, "{names:?}");
        assert!(names.contains(&"deploy:abc123".to_owned()), "{names:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn large_event_is_sent_by_stream() {
    let agents = cluster(&Network::new(), 4).await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    let payload = vec![7; 60_000];
    agents[0].send_event("large", payload.clone()).await.unwrap();
    let started = Instant::now();
    for events in &mut streams {
        assert_eq!(next_user_event(events).await.payload, payload);
    }
    println!("60,000 bytes at all 4 after {:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn invalid_event_or_query_is_rejected_locally() {
    let agents = cluster(&Network::new(), 2).await;
    let mut events = agents[1].events();
    let error = agents[0].send_event("big", vec![0; 10_000_000]).await.unwrap_err().to_string();
    assert!(error.contains("10000") && error.contains("65536"), "{error}");
    for name in ["", &"n".repeat(256)] {
        let error = agents[0].send_event(name, "").await.unwrap_err().to_string();
        assert!(error.contains("255"), "{error}");
    }
    let query = Query::new("q");
    for (wrong, culprit) in [
        (Query { timeout: Duration::ZERO, ..query.clone() }, "0ns"),
        (Query { timeout: Duration::from_secs(3601), ..query.clone() }, "3601s"),
        (Query { relays: 9, ..query.clone() }, "9"),
        (Query { ack: false, ..Query::ping() }, "ping"),
        (Query { nodes: vec!["n".to_owned(); 1025], ..query.clone() }, "1025"),
        (Query { payload: vec![0; 70_000], ..query.clone() }, "65536"),
    ] {
        let error = agents[0].query(wrong).await.unwrap_err().to_string();
        assert!(error.contains(culprit), "{culprit}: {error}");
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(events.try_next(), None);
}

#[tokio::test(start_paused = true)]
async fn unread_events_are_counted_as_missed() {
    let agent = spawn(&Network::new(), 1).await;
    let mut events = agent.events();
    let mut sent = 0;
    while sent < 600 {
        match agent.send_event("e", "").await {
            Ok(()) => sent += 1,
            Err(BroadcastError::Refused(swim_core::EventError::Busy { .. })) => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!(events.next().await, Some(EventItem::Missed(600 - 512)));
}

#[tokio::test(start_paused = true)]
async fn query_ends_with_the_last_answer() {
    let agents = cluster(&Network::new(), 4).await;
    agents.iter().for_each(answer);
    let started = Instant::now();
    let query = Query { payload: b"?".to_vec(), ..Query::new("load") };
    let mut answers = agents[1].query(query).await.unwrap();
    assert_eq!(answers.expected().count(), 4);
    let (acks, given) = replies(&mut answers).await;
    let took = started.elapsed();
    println!("4 answered after {took:?}");
    assert_eq!(acks, ["n1", "n2", "n3", "n4"]);
    assert_eq!(given.len(), 4);
    assert_eq!(given["n3"], b"n3:?");
    assert!(answers.is_complete() && answers.dropped() == 0);
    assert!(took < Duration::from_secs(1), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn silent_member_is_listed_as_missing_after_timeout() {
    let agents = cluster(&Network::new(), 4).await;
    agents[..3].iter().for_each(answer);
    // Its handler never answers.
    let mut queries = agents[3].queries();
    tokio::spawn(async move {
        let _query = asked(&mut queries).await;
        std::future::pending::<()>().await;
    });
    let started = Instant::now();
    let query = Query { timeout: Duration::from_secs(2), ..Query::new("load") };
    let mut answers = agents[0].query(query).await.unwrap();
    replies(&mut answers).await;
    assert_eq!(started.elapsed().as_secs(), 2);
    assert_eq!(answers.missing().collect::<Vec<_>>(), ["n4"]);
    assert_eq!(answers.acked().count(), 4);
}

#[tokio::test(start_paused = true)]
async fn member_without_answer_declines_at_once_with_reason() {
    let agents = cluster(&Network::new(), 5).await;
    answer(&agents[0]);
    // n2 has no handler, n3 drops the query, n4 and n5 decline it.
    for (agent, why) in [(2, None), (3, Some(Decline::Failed)), (4, Some(Decline::Busy))] {
        let mut queries = agents[agent].queries();
        tokio::spawn(async move {
            let query = asked(&mut queries).await;
            why.into_iter().for_each(|why| query.clone().decline(why));
            drop(query);
            std::future::pending::<()>().await;
        });
    }
    let started = Instant::now();
    let query = Query { timeout: Duration::from_secs(600), ..Query::new("load") };
    let mut answers = agents[0].query(query).await.unwrap();
    let (_, given) = replies(&mut answers).await;
    println!("one answered and four declined after {:?}", started.elapsed());
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    assert_eq!((given.len(), answers.is_complete()), (1, true));
    let declined: Vec<_> = answers.declined().map(|(name, why)| (name.to_owned(), why)).collect();
    let expected = [
        ("n2", Decline::NoHandler),
        ("n3", Decline::NoHandler),
        ("n4", Decline::Failed),
        ("n5", Decline::Busy),
    ];
    assert_eq!(declined, expected.map(|(name, why)| (name.to_owned(), why)));
}

#[tokio::test(start_paused = true)]
async fn last_handler_declines_with_the_strongest_reason() {
    let agents = cluster(&Network::new(), 2).await;
    let (mut one, mut other) = (agents[1].queries(), agents[1].queries());
    let ask = || {
        let (nodes, timeout) = (vec!["n2".to_owned()], Duration::from_secs(60));
        agents[0].query(Query { nodes, timeout, ..Query::new("q") })
    };
    let mut answers = ask().await.unwrap();
    let (first, second) = (asked(&mut one).await, asked(&mut other).await);
    first.decline(Decline::Failed);
    tokio::time::sleep(Duration::from_secs(5)).await;
    second.respond("yes").await.unwrap();
    let (_, given) = replies(&mut answers).await;
    assert_eq!((given["n2"].as_slice(), answers.declined().count()), (&b"yes"[..], 0));
    let mut answers = ask().await.unwrap();
    let (first, second) = (asked(&mut one).await, asked(&mut other).await);
    // A rejected answer does not count.
    first.respond(vec![0; 70_000]).await.unwrap_err();
    first.decline(Decline::Failed);
    second.decline(Decline::Busy);
    replies(&mut answers).await;
    assert_eq!(answers.declined().collect::<Vec<_>>(), [("n2", Decline::Failed)]);
}

#[tokio::test(start_paused = true)]
async fn query_lost_in_a_full_queue_is_declined() {
    let agents = cluster(&Network::new(), 2).await;
    // Nothing reads this stream.
    let _queries = agents[1].queries();
    let nodes = vec!["n2".to_owned()];
    let ask = Query { nodes, timeout: Duration::from_secs(600), ..Query::new("q") };
    let mut all = Vec::new();
    for at in 0..150 {
        // One agent can have at most 64 open queries, so some of them get short timeouts.
        let timeout = if at < 60 { ask.timeout } else { Duration::from_millis(500) };
        all.push(agents[0].query(Query { timeout, ..ask.clone() }).await.unwrap());
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let mut first = all.remove(0);
    replies(&mut first).await;
    assert_eq!(first.declined().collect::<Vec<_>>(), [("n2", Decline::Busy)]);
}

#[tokio::test(start_paused = true)]
async fn query_stops_waiting_for_departed_members() {
    let agents = cluster(&Network::new(), 4).await;
    answer(&agents[0]);
    let mut held = Vec::new();
    let mut streams: Vec<_> = agents[1..].iter().map(Node::queries).collect();
    let started = Instant::now();
    let query = Query { timeout: Duration::from_secs(600), ..Query::new("load") };
    let mut answers = agents[0].query(query).await.unwrap();
    for queries in &mut streams {
        held.push(asked(queries).await);
    }
    agents[1].abort().await;
    agents[2].leave().await.unwrap();
    held.pop().unwrap().respond("late").await.unwrap();
    let mut gone = Vec::new();
    while let Some(reply) = answers.next().await {
        if let Reply::Gone { from, state } = reply {
            gone.push((from, state));
        }
    }
    println!("a death and a departure ended it after {:?}", started.elapsed());
    assert!(started.elapsed() < Duration::from_secs(60), "{:?}", started.elapsed());
    gone.sort_by(|a, b| a.0.cmp(&b.0));
    let expected = [("n2", MemberState::Dead), ("n3", MemberState::Left)];
    assert_eq!(gone, expected.map(|(name, state)| (name.to_owned(), state)));
    assert!(answers.gone().eq(expected) && answers.answered().eq(["n1", "n4"]));
    assert_eq!(answers.missing().count(), 0);
    // A member that is gone when the query starts is not expected. A member that goes at that
    // moment is reported.
    let mut ping = agents[0].query(Query::ping()).await.unwrap();
    replies(&mut ping).await;
    assert!(ping.acked().eq(["n1", "n4"]) && ping.gone().count() == 0);
}

#[tokio::test(start_paused = true)]
async fn absent_named_members_are_reported_as_gone() {
    let agents = cluster(&Network::new(), 3).await;
    answer(&agents[1]);
    agents[2].leave().await.unwrap();
    crate::support::state(&agents[0], "n3", MemberState::Left).await;
    let started = Instant::now();
    let query = Query::new("q").with_nodes(["n2", "n3", "misspelt"]);
    let mut answers = agents[0].query(query).await.unwrap();
    let (_, given) = replies(&mut answers).await;
    assert!(given.keys().eq(["n2"]) && answers.is_complete());
    assert!(answers.gone().eq([("misspelt", MemberState::Dead), ("n3", MemberState::Left)]));
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
}

#[tokio::test(start_paused = true)]
async fn query_stops_waiting_for_a_restarted_member() {
    let network = Network::new();
    let mut agents = cluster(&network, 3).await;
    let mut queries = agents[2].queries();
    let query = Query::new("q").with_nodes(["n3"]).with_timeout(Duration::from_secs(600));
    let mut answers = agents[0].query(query.without_acks()).await.unwrap();
    let held = asked(&mut queries).await;
    let started = Instant::now();
    agents.pop().unwrap().abort().await;
    let options = Options { boot_epoch: 2, ..options(33) };
    let _restarted = builder(&network, 3).options(options).spawn().await.unwrap();
    let gone = Reply::Gone { from: "n3".to_owned(), state: MemberState::Dead };
    assert_eq!(answers.next().await, Some(gone));
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    drop(held);
}

#[tokio::test(start_paused = true)]
async fn many_metadata_changes_are_no_restart() {
    let agents = cluster(&Network::new(), 2).await;
    let mut queries = agents[1].queries();
    let query = Query::new("q").with_nodes(["n2"]).with_timeout(Duration::from_secs(600));
    let mut answers = agents[0].query(query.without_acks()).await.unwrap();
    let held = asked(&mut queries).await;
    let change_often = async {
        for round in 0..100 {
            agents[1].update_metadata("load", round.to_string()).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        held.respond("yes").await.unwrap();
    };
    let (reply, ()) = tokio::join!(answers.next(), change_often);
    let answer = Reply::Answer { from: "n2".to_owned(), payload: b"yes".to_vec() };
    assert_eq!(reply, Some(answer));
}

#[tokio::test(start_paused = true)]
async fn ping_query_is_hidden_from_users() {
    let agents = cluster(&Network::new(), 4).await;
    let (mut events, mut queries) = (agents[2].events(), agents[2].queries());
    let started = Instant::now();
    let mut answers = agents[0].query(Query::ping()).await.unwrap();
    let (acks, given) = replies(&mut answers).await;
    assert_eq!((acks.len(), given.len()), (4, 0));
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    assert_eq!(events.try_next(), None);
    let waited = tokio::time::timeout(Duration::from_secs(1), queries.next()).await;
    assert!(waited.is_err(), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn query_is_filtered_by_names_and_metadata() {
    let network = Network::new();
    let mut agents = Vec::new();
    for number in 1..=4 {
        let role = if number % 2 == 0 { "db" } else { "web" };
        let agent = builder(&network, number).metadata([("role", role)]).spawn().await.unwrap();
        agents.push(agent);
    }
    for agent in &agents {
        crate::support::alive(agent, 4).await;
        answer(agent);
    }
    let role = |role: &str| vec![("role".to_owned(), role.to_owned())];
    let nodes = vec!["n1".to_owned(), "n2".to_owned()];
    for (query, wanted) in [
        (Query { metadata: role("db"), ..Query::new("q") }, &["n2", "n4"][..]),
        (Query { nodes: nodes.clone(), ..Query::new("q") }, &["n1", "n2"]),
        (Query { nodes, metadata: role("db"), ..Query::new("q") }, &["n2"]),
        (Query { metadata: role("d"), ..Query::new("q") }, &[]),
    ] {
        let mut answers = agents[0].query(query.clone()).await.unwrap();
        let (acks, given) = replies(&mut answers).await;
        assert_eq!(acks, wanted, "{query:?}");
        assert!(given.keys().eq(wanted), "{query:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_pattern_is_rejected_by_the_sender() {
    let transport = Network::new().bind(addr(1)).unwrap();
    let agent = over(transport, 1).patterns(|_| Err("is no pattern".to_owned()));
    let agent = agent.spawn().await.unwrap();
    let metadata = vec![("role".to_owned(), "(".to_owned())];
    let error = agent.query(Query { metadata, ..Query::new("q") }).await.unwrap_err();
    assert_eq!(error.to_string(), r#"metadata "role": pattern "(": is no pattern"#);
}

#[tokio::test(start_paused = true)]
async fn invalid_query_is_rejected_during_a_join() {
    // Its seed does not run.
    let agent = builder(&Network::new(), 2).patterns(|_| Err("is no pattern".to_owned()));
    let agent = agent.spawn().await.unwrap();
    let started = Instant::now();
    let query = Query::new("q").with_metadata([("role", "(")]);
    assert!(matches!(agent.query(query).await, Err(BroadcastError::Pattern { .. })));
    let query = Query::new("q").with_payload(vec![0; 70_000]);
    assert!(matches!(agent.query(query).await, Err(BroadcastError::Refused(_))));
    assert!(started.elapsed() < Duration::from_millis(100), "{:?}", started.elapsed());
}

/// Returns the next query for an agent.
async fn asked(queries: &mut swim_cluster::QueryStream) -> ReceivedQuery {
    match queries.next().await.expect("a running agent") {
        QueryItem::Query(query) => query,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn query_accepts_one_answer_before_its_timeout() {
    let agents = cluster(&Network::new(), 2).await;
    let mut queries = agents[1].queries();
    let ask = Query { nodes: vec!["n2".to_owned()], ..Query::new("q") };
    let _answers = agents[0].query(ask.clone()).await.unwrap();
    let query = asked(&mut queries).await;
    let error = query.respond(vec![0; 70_000]).await.unwrap_err();
    assert!(error.to_string().contains("70000"), "{error}");
    query.respond("yes").await.unwrap();
    assert_eq!(query.respond("no").await, Err(RespondError::Answered));
    let _answers = agents[0].query(ask).await.unwrap();
    let query = asked(&mut queries).await;
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(query.respond("late").await, Err(RespondError::Late));
}

#[tokio::test(start_paused = true)]
async fn answer_to_a_departed_member_fails() {
    let agents = cluster(&Network::new(), 4).await;
    let mut queries = agents[1].queries();
    let mut held = Vec::new();
    for asking in [2, 3] {
        let query = Query::new("q").with_timeout(Duration::from_secs(600));
        drop(agents[asking].query(query).await.unwrap());
        held.push(asked(&mut queries).await);
    }
    agents[2].leave().await.unwrap();
    agents[3].abort().await;
    crate::support::state(&agents[1], "n3", MemberState::Left).await;
    crate::support::state(&agents[1], "n4", MemberState::Dead).await;
    for query in held {
        assert_eq!(query.respond("late").await, Err(RespondError::Gone));
        assert_eq!(query.respond("again").await, Err(RespondError::Gone));
    }
}

#[tokio::test(start_paused = true)]
async fn twenty_percent_loss_loses_no_event() {
    let network = Network::new();
    let agents = cluster_of(1..=5, |number| {
        let transport = Faulty::new(network.bind(addr(number)).unwrap(), number.into());
        transport.faults().set_loss(0.2);
        over(transport, number)
    })
    .await;
    let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
    for (at, agent) in agents.iter().enumerate() {
        agent.send_event(format!("e{at}"), "").await.unwrap();
    }
    for events in &mut streams {
        let mut names = Vec::new();
        for _ in 0..5 {
            names.push(next_user_event(events).await.name);
        }
        names.sort();
        assert_eq!(names, ["e0", "e1", "e2", "e3", "e4"]);
    }
}

#[tokio::test(start_paused = true)]
async fn event_reaches_32_agents_in_half_a_second() {
    let agents = cluster(&Network::new(), 32).await;
    let mut took = Vec::new();
    for round in 0..sized(3, 9) {
        let mut streams: Vec<_> = agents.iter().map(Node::events).collect();
        let started = Instant::now();
        agents[round].send_event("e", "").await.unwrap();
        for events in &mut streams {
            next_user_event(events).await;
        }
        took.push(started.elapsed());
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
    took.sort();
    let median = took[took.len() / 2];
    println!("all 32 had it after {took:?}");
    assert!(median < Duration::from_millis(500), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn stopped_agent_cannot_send_or_query() {
    let agents = cluster(&Network::new(), 2).await;
    let mut queries = agents[1].queries();
    agents[1].abort().await;
    assert!(matches!(agents[1].send_event("e", "").await, Err(BroadcastError::Stopped(_))));
    assert!(matches!(agents[1].query(Query::new("q")).await, Err(BroadcastError::Stopped(_))));
    assert!(queries.next().await.is_none());
}
