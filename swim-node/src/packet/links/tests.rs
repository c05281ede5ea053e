//! Both ends of links, without a node between them.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::MemberId;

use super::Links;
use super::inbound::InboundLinks;
use super::outbound::{STUCK, Step};
use super::sender::{IDLE_TIMEOUT, PROGRESS_TIMEOUT};
use super::transfer::Transfer;
use crate::api::links::LinkId;
use crate::packet::encryption::Carrier;
use crate::util::stream_limits::MAX_LINKS;

const SECOND: Duration = Duration::from_secs(1);
const EXTENSION: u32 = 7;

fn member(number: usize) -> (MemberId, SocketAddr) {
    (format!("n{number}").as_str().into(), ([10, 0, 0, number as u8], 7946).into())
}

fn accept(inbound: &mut InboundLinks, number: usize, now: Instant) -> Option<LinkId> {
    let (name, source) = member(number);
    inbound.accept(name, source, Carrier::Stream, now)
}

fn send(links: &mut Links, number: usize, len: usize, now: Instant) -> Transfer {
    let ((to, address), (transfer, tracker)) = (member(number), Transfer::new());
    assert!(links.outbound.has_room(&to, EXTENSION, len, now));
    links.outbound.send(&to, address, EXTENSION, vec![len as u8; len].into(), tracker, now);
    transfer
}

/// A link from a node to itself.
struct Loop {
    links: Links,
    now: Instant,
    ends: Option<(LinkId, LinkId)>,
    /// The lengths of the frames that have arrived.
    received: Vec<usize>,
}

impl Loop {
    fn new() -> Self {
        Self { links: Links::default(), now: Instant::now(), ends: None, received: Vec::new() }
    }

    fn send(&mut self, len: usize) -> Transfer {
        send(&mut self.links, 1, len, self.now)
    }

    /// Delivers and acknowledges at most so many packets.
    fn run(&mut self, packets: usize) {
        let Self { links: Links { outbound, inbound, .. }, now, ends, received } = self;
        for _ in 0..packets {
            match outbound.next_step(*now) {
                Some(Step::Open(id, ..)) => {
                    *ends = Some((id, accept(inbound, 1, *now).unwrap()));
                }
                Some(Step::Write(_, content, _)) => {
                    for frame in inbound.read(ends.unwrap().1, content, *now).unwrap().1 {
                        assert!(frame.iter().all(|byte| *byte == frame.len() as u8));
                        received.push(frame.len());
                    }
                }
                None => return,
            }
            outbound.acknowledge(ends.unwrap().0, 1, *now);
        }
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        self.links.handle_timeout(self.now);
    }
}

#[test]
fn frames_of_every_length_arrive_whole() {
    let mut link = Loop::new();
    for len in (0..2_100).chain([8 << 10, (8 << 10) + 1, (128 << 10) + 1]) {
        let transfers = [link.send(len), link.send(len)];
        link.run(usize::MAX);
        assert_eq!(std::mem::take(&mut link.received), [len, len]);
        assert!(transfers.iter().all(|it| it.has_arrived() && !it.is_under_way()));
        link.wait(IDLE_TIMEOUT);
    }
    link.send(4 << 20);
    link.run(usize::MAX);
    assert_eq!(link.received, [4 << 20]);
}

#[test]
fn short_frames_overtake_long_ones() {
    let mut link = Loop::new();
    let _transfers = [1_000_000, 50_000, 100].map(|len| link.send(len));
    link.run(usize::MAX);
    assert_eq!(link.received, [100, 50_000, 1_000_000]);
}

#[test]
fn cancelled_frames_make_way() {
    let mut link = Loop::new();
    let transfers = [500_000, 500_001, 500_002].map(|len| link.send(len));
    link.run(5);
    transfers[..2].iter().for_each(Transfer::cancel);
    link.run(usize::MAX);
    assert_eq!(link.received, [500_002]);
    assert_eq!(transfers.each_ref().map(Transfer::has_arrived), [false, false, true]);
    assert!(!link.links.outbound.is_sending_to(&member(1).0));
}

#[test]
fn frame_starts_again_three_times() {
    for (breaks, received) in [(3, &[500_000][..]), (4, &[])] {
        let mut link = Loop::new();
        let transfer = link.send(500_000);
        for _ in 0..breaks {
            link.run(5);
            link.links.outbound.disconnect(link.ends.unwrap().0, link.now);
            link.wait(SECOND);
        }
        link.run(usize::MAX);
        assert_eq!((&link.received[..], transfer.is_under_way()), (received, false));
    }
}

#[test]
fn silent_connection_is_replaced_once() {
    let mut link = Loop::new();
    link.send(10);
    link.run(usize::MAX);
    let (transfer, mut opened) = (link.send(10), 0);
    for _ in 0..PROGRESS_TIMEOUT.as_secs() {
        assert!(transfer.is_under_way());
        while let Some(step) = link.links.outbound.next_step(link.now) {
            opened += usize::from(matches!(step, Step::Open(..)));
        }
        link.wait(SECOND);
    }
    assert_eq!((opened, transfer.is_under_way(), transfer.has_arrived()), (1, false, false));
}

#[test]
fn full_table_evicts_idle_then_stuck_links() {
    let mut link = Loop::new();
    link.send(10);
    link.run(usize::MAX);
    let (links, now) = (&mut link.links, link.now);
    let stuck: Vec<_> = (2..MAX_LINKS + 2).map(|number| send(links, number, 10, now)).collect();
    assert_eq!(links.outbound.closed, [link.ends.unwrap().0]);
    assert!(!links.outbound.has_room(&member(1).0, EXTENSION, 10, now));
    send(links, 1, 10, now + STUCK);
    assert_eq!(stuck.iter().filter(|it| it.is_under_way()).count(), MAX_LINKS - 1);
}

/// Returns the content of a packet with `len` of the `missing` bytes of a frame.
fn part(missing: u32, len: usize) -> Vec<u8> {
    [&EXTENSION.to_be_bytes()[..], &[2], &missing.to_be_bytes(), &vec![0; len]].concat()
}

#[test]
fn busy_inbound_links_keep_their_places() {
    let (mut links, now) = (Links::default(), Instant::now());
    for number in 0..=MAX_LINKS {
        let id = accept(&mut links.inbound, number, now).unwrap();
        if number > 0 {
            links.inbound.read(id, &part(1_000, 10), now).unwrap();
        }
    }
    assert_eq!(links.inbound.closed.len(), 1);
    assert_eq!(accept(&mut links.inbound, 0, now), None);
    assert!(accept(&mut links.inbound, 0, now + STUCK).is_some());
}

#[test]
fn member_must_sustain_the_minimum_rate() {
    for (bytes_per_second, stays_open) in [(50, false), (150, true)] {
        let (mut links, start) = (Links::default(), Instant::now());
        let id = accept(&mut links.inbound, 1, start).unwrap();
        for second in 0..100 {
            let content = part(100_000 - second * bytes_per_second, bytes_per_second as usize);
            links.inbound.read(id, &content, start + second * SECOND);
            links.handle_timeout(start + second * SECOND);
        }
        assert_eq!(links.inbound.is_open(id), stays_open);
    }
}

#[test]
fn malformed_packets_are_rejected() {
    let (mut links, now) = (Links::default(), Instant::now());
    let id = accept(&mut links.inbound, 1, now).unwrap();
    let mut is_read = |content: &[u8]| links.inbound.read(id, content, now).is_some();
    assert!(!is_read(&part((4 << 20) + 1, 10)), "too long");
    assert!(!is_read(&part(10, 0)[..7]) && !is_read(&[0, 0, 0, 7, 3]) && !is_read(&[]));
    assert!(is_read(&part(100, 10)) && !is_read(&part(91, 10)), "another length");
}

#[test]
fn shortage_closes_only_unused_links() {
    let mut link = Loop::new();
    link.send(10);
    link.run(usize::MAX);
    let busy = send(&mut link.links, 2, 10, link.now);
    link.links.close_idle(link.now);
    assert_eq!(link.links.outbound.closed, []);
    link.links.close_idle(link.now + SECOND);
    assert_eq!((link.links.outbound.closed.len(), link.links.inbound.closed.len()), (1, 1));
    assert!(busy.is_under_way());
}
