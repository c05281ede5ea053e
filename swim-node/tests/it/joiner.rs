//! Joins, leaves and restarts.

use swim_node::stored::{Change, Place, Standing, Stored};
use swim_node::{
    BytesMut, Event, FailureKind, JoinError, Lookup, NodeCore, StreamFailure, Transmit,
};

use crate::support::{Cluster, SECOND, addr, config};

#[test]
fn join_call_ends_with_the_reason() {
    let mut cluster = Cluster::new([config(0)]);
    let id = cluster.nodes[0].join(cluster.now, vec![Lookup::new("a:1", Ok(vec![addr(7)]))]);
    cluster.run(SECOND);
    let Some((_, Event::JoinEnded(ended, Err(JoinError::Unanswered(seeds))))) =
        cluster.events.pop()
    else {
        panic!("{:?}", cluster.events)
    };
    assert_eq!((ended, seeds[0].to_string()), (id, "a:1: refused".to_owned()));
}

#[test]
fn stored_changes_replace_the_seeds() {
    let mut second = config(1);
    second.stored = Some(Stored::default());
    let mut stored = Stored::default();
    for (_, event) in Cluster::new([config(0), second]).events {
        if let Event::Store(Change::Member { name, place }) = event {
            stored.members.insert(name, place);
        }
    }
    let mut second = config(1);
    (second.stored, second.seeds) = (Some(stored), Vec::new());
    Cluster::new([config(0), second]).assert_healthy();
}

#[test]
fn equal_secrets_give_equal_packets() {
    let run = || {
        let mut cluster = Cluster::new((0..5).map(config));
        cluster.nodes.pop();
        cluster.nodes[3].leave(cluster.now);
        cluster.run(60 * SECOND);
        assert_eq!(cluster.events.iter().filter(|it| matches!(it, (3, Event::Stopped))).count(), 1);
        cluster.sent
    };
    assert!(run() == run());
}

#[test]
fn former_members_get_no_request_before_a_challenge() {
    let mut stored = Stored::default();
    for number in 1..=9 {
        stored.members.insert(format!("n{number}"), Place::new(addr(number), Standing::Left, 90));
    }
    let mut first = config(0);
    first.stored = Some(stored);
    // The next attempt to rejoin and the end of a call are due in the same timeout.
    let Cluster { mut nodes, now, .. } = Cluster::new([first]);
    let node = &mut nodes[0];
    let id = node.join(now, vec![Lookup::new("a:1", Ok(vec![addr(20)]))]);
    node.cancel_join(now, id);
    node.handle_timeout(now);
    while let Some(Transmit { to, stream, .. }) = node.poll_transmit(&mut BytesMut::new()) {
        assert!(to == addr(20) || stream.is_none_or(|it| it.is_unvalidated), "a request to {to}");
    }
}

#[test]
fn ended_stream_takes_no_further_input() {
    let mut cluster = Cluster::new((0..2).map(config));
    let request = cluster.sent.iter().find_map(|(from, it, _)| it.stream.filter(|_| *from == 1));
    let id = request.unwrap().id;
    assert!(!cluster.nodes[1].handle_answer(cluster.now, id, &mut [0xff; 9]));
    cluster.nodes[1].handle_stream_end(cluster.now, id, Ok(()));
    assert_eq!(cluster.nodes[1].status(cluster.now).counters.streams_failed, 0);
}

#[test]
fn query_does_not_overtake_delayed_events() {
    let Cluster { mut nodes, now, .. } = Cluster::new([config(0)]);
    let first = &mut nodes[0];
    first.join(now, vec![Lookup::new("a:1", Ok(vec![addr(20)]))]);
    first.send_event(now, "earlier".to_owned(), Vec::new()).unwrap();
    // The call has not ended when another node joins through this one.
    let mut packet = BytesMut::new();
    let request = first.poll_transmit(&mut packet).and_then(|it| it.stream).unwrap();
    let failure = StreamFailure::new(FailureKind::NotAccepted, "silent", None);
    first.handle_stream_end(now, request.id, Err(failure));
    let mut second = NodeCore::new(config(1), now).unwrap();
    second.join(now, vec![Lookup::new("b:1", Ok(vec![addr(0)]))]);
    second.poll_transmit(&mut packet).unwrap();
    first.handle_request(now, addr(1), &mut packet).unwrap();
    while first.members().live_count() < 2 {
        let challenge = first.poll_transmit(&mut packet).unwrap();
        if challenge.to == addr(1) && challenge.stream.is_none() {
            second.handle_datagram(now, addr(0), &mut packet);
            second.poll_transmit(&mut packet).unwrap();
            first.handle_datagram(now, addr(1), &mut packet);
        }
    }
    assert!(!first.is_joining(), "a caller would send its query now");
    assert_eq!(first.protocol().delayed_events(), 0);
}

#[test]
fn pause_of_a_joining_seed_starts_no_cluster() {
    for pause in [10, 60] {
        let mut cluster = Cluster::new((0..3).map(config));
        let mut seed = config(3);
        seed.seeds.push(addr(3).to_string());
        cluster.nodes.push(NodeCore::new(seed, cluster.now).unwrap());
        cluster.nodes[3].handle_timeout(cluster.now);
        while cluster.take_output(3) {}
        // Its request is still in flight when it runs again.
        cluster.now += pause * SECOND;
        cluster.nodes[3].handle_timeout(cluster.now);
        assert!(!cluster.nodes[3].is_ready(), "after a pause of {pause} s");
        cluster.run(5 * SECOND);
        assert!(cluster.nodes[3].is_ready());
        assert_eq!(cluster.nodes[3].members().live_count(), 4);
    }
}

#[test]
fn long_pause_delays_no_cluster_start() {
    let mut seed = config(0);
    seed.seeds = vec![addr(0).to_string(), addr(5).to_string()];
    let mut cluster = Cluster::unconnected([seed]);
    cluster.run(SECOND);
    // The timers stay overdue after the datagram, so the next input shows the same hour again.
    cluster.now += 3_600 * SECOND;
    cluster.nodes[0].handle_datagram(cluster.now, addr(9), &mut [0; 8]);
    cluster.now += SECOND;
    cluster.run(11 * SECOND);
    assert!(cluster.nodes[0].is_ready());
}
