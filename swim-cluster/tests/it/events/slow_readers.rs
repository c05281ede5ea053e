//! Tests of event streams: events from before a subscription, and slow readers or a paused process,
//! which cause no suspicions.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use swim_cluster::{EventItem, EventStream, Node};
use swim_core::{GossipMessage, MemberState};
use swim_transport::{Faulty, Network, Transport};

use crate::support::{Raw, addr, alive, builder, crowd, spawn, until};

/// Sends user events with these names.
async fn send_events(agent: &Node, names: &[&str]) {
    for name in names {
        agent.send_event(*name, "").await.unwrap();
    }
}

/// Returns the names of the next `count` events.
async fn names(events: &mut EventStream, count: usize) -> Vec<String> {
    let mut names = Vec::new();
    for _ in 0..count {
        match events.next().await {
            Some(EventItem::User(event)) => names.push(event.name),
            other => panic!("{other:?}"),
        }
    }
    names
}

#[tokio::test(start_paused = true)]
async fn backlog_and_new_events_form_one_stream() {
    let agent = spawn(&Network::new(), 1).await;
    send_events(&agent, &["a", "b", "c"]).await;
    let mut some = agent.events_with_backlog(2);
    let mut none = agent.events();
    send_events(&agent, &["d"]).await;
    assert_eq!(names(&mut some, 3).await, ["b", "c", "d"]);
    assert_eq!(names(&mut none, 1).await, ["d"]);
    assert!(some.try_next().is_none() && none.try_next().is_none(), "no event arrives twice");
}

#[tokio::test(start_paused = true)]
async fn stream_resumes_at_a_saved_position() {
    let agent = spawn(&Network::new(), 1).await;
    let mut first = agent.events();
    send_events(&agent, &["a", "b"]).await;
    assert_eq!(names(&mut first, 1).await, ["a"]);
    let position = first.position();
    drop(first);
    send_events(&agent, &["c"]).await;
    assert_eq!(names(&mut agent.events_from(position), 2).await, ["b", "c"]);
    let mut beyond = agent.events_from(u64::MAX);
    send_events(&agent, &["d"]).await;
    assert_eq!(names(&mut beyond, 1).await, ["d"], "a position in the future means the next event");
}

#[tokio::test(start_paused = true)]
async fn events_can_be_read_after_shutdown() {
    let agent = spawn(&Network::new(), 1).await;
    send_events(&agent, &["a"]).await;
    agent.abort().await;
    let mut events = agent.events_with_backlog(512);
    assert_eq!(names(&mut events, 1).await, ["a"]);
    assert_eq!(events.next().await, None);
    assert_eq!(agent.events().next().await, None);
}

#[tokio::test(start_paused = true)]
async fn unread_events_are_counted_and_block_nothing() {
    let network = Network::new();
    let agent = spawn(&network, 1).await;
    let (mut slow, mut slower) = (agent.events(), agent.events());
    let raw = Raw::new(&network, 99);
    raw.ask(1, &[GossipMessage::Sync { members: crowd(900) }]).await;
    until(&agent, "the crowd", |members| members.len() == 901).await;
    assert_eq!(slow.next().await, Some(EventItem::Missed(900 - 512)));
    assert!(matches!(slow.next().await, Some(EventItem::Event(_))));
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(agent.info().await.unwrap().stats.probes > 5);
    assert!(matches!(slower.try_next(), Some(EventItem::Missed(missed)) if missed > 388));
}

#[tokio::test(start_paused = true)]
async fn prompt_reader_misses_no_event_of_600() {
    let network = Network::new();
    let agent = spawn(&network, 1).await;
    let mut events = agent.events();
    let reader = tokio::spawn(async move {
        for _ in 0..600 {
            let item = events.next().await;
            assert!(matches!(item, Some(EventItem::Event(_))), "{item:?}");
        }
    });
    tokio::time::sleep(Duration::from_secs(1)).await;
    let raw = Raw::new(&network, 99);
    raw.ask(1, &[GossipMessage::Sync { members: crowd(600) }]).await;
    reader.await.expect("600 events");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn borrowed_watch_blocks_nothing_else() {
    let network = Network::new();
    let agent = spawn(&network, 1).await;
    let (held, other) = (agent.watch(), agent.watch());
    let (done, wait) = std::sync::mpsc::channel::<()>();
    let (borrowed, is_borrowed) = tokio::sync::oneshot::channel();
    let holder = std::thread::spawn(move || {
        let members = held.borrow();
        borrowed.send(()).unwrap();
        wait.recv().ok();
        members.len()
    });
    is_borrowed.await.unwrap();
    for round in 0..20 {
        agent.update_metadata("round", round.to_string()).await.unwrap();
    }
    let waiting = async {
        while other.borrow().local().metadata.get("round").map(String::as_str) != Some("19") {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), waiting).await.expect("the other watch");
    assert_eq!(agent.members().local().metadata["round"], "19");
    drop(done);
    assert_eq!(holder.join().unwrap(), 1);
}

/// Datagrams are processed in batches, but timers and users never wait for long.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn datagram_flood_delays_neither_timers_nor_users() {
    let network = Network::new();
    let agents = [spawn(&network, 1).await, spawn(&network, 2).await];
    alive(&agents[0], 2).await;
    let raw = Raw::new(&network, 99);
    let over = Arc::new(AtomicBool::new(false));
    let flood = std::thread::spawn({
        let over = Arc::clone(&over);
        move || {
            while !over.load(Relaxed) {
                raw.send(1, &[GossipMessage::Ping { seq: 1, from: "raw".into() }]);
            }
        }
    });
    let before = agents[0].info().await.unwrap();
    let waiting = async {
        loop {
            let info = agents[0].info().await.unwrap();
            let received = info.counters.datagrams_received - before.counters.datagrams_received;
            if received > 10_000 && info.stats.probes > before.stats.probes + 2 {
                return;
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting).await.expect("probes and answers");
    over.store(true, Relaxed);
    flood.join().unwrap();
}

/// The ack of a probe arrives while a paused process wakes up with all deadlines expired, including
/// the deadline for that ack.
#[tokio::test(start_paused = true)]
async fn late_wakeup_reads_packets_before_suspecting() {
    const PAUSES: usize = 40;
    let network = Network::new();
    // All pings by stream then belong to probes.
    let agent = builder(&network, 1).crash_evidence(false).spawn().await.unwrap();
    let raw = Raw::new(&network, 98);
    let peer = Faulty::new(network.bind(addr(99)).unwrap(), 1);
    peer.faults().set_delay(Duration::from_millis(1)..=Duration::from_millis(1));
    raw.introduce_at(&peer, "peer", 1).await;
    for _ in 0..PAUSES {
        // The probe got no ack by datagram and uses a stream, which is the last stage before a
        // suspicion.
        let asked = async {
            loop {
                let (mut stream, _) = peer.accept().await.unwrap();
                // The agent also opens streams to request the member list.
                if let GossipMessage::Ping { seq, .. } = raw.read(&mut stream).await[0] {
                    break seq;
                }
            }
        };
        let asked = tokio::time::timeout(Duration::from_secs(60), asked).await;
        let seq = asked.expect("a probe of a live member");
        let ack = raw.packet(&[GossipMessage::Ack { seq, from: "peer".into() }]);
        peer.send_to(addr(1), &ack).unwrap();
        // The ack takes a millisecond, most of which falls into the pause.
        tokio::task::yield_now().await;
        tokio::time::advance(Duration::from_secs(10)).await;
    }
    let info = agent.info().await.unwrap();
    assert!(info.counters.late_wakeups + 1 >= PAUSES as u64, "{:?}", info.counters);
    assert_eq!((info.stats.probes_failed, info.stats.suspicions), (0, 0));
    assert_eq!(agent.members().count(MemberState::Alive), 2);
}
