//! The simulated members and their instances, of which one in a hundred changes each minute.
//!
//! An instance changes by failing or recovering. A member changes by leaving, dying or joining
//! under a new name, which also changes its instances. `swim-kv/src/frame.rs` has the frames.

use std::collections::{BTreeSet, HashMap};
use std::io::Read as _;
use std::net::Shutdown;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::{BufMut as _, BytesMut};
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;
use swim_core::{GossipMessage, Member, MemberId, MemberState, MemberUpdate};
use swim_wire::ExtensionFrame;
use swim_wire::internal::encode_varint;

use crate::Outcome;
use crate::mirror::{self, KV, LINKS, Mirror, REQUESTS};

/// The service that has one instance in 34.
pub(crate) const LARGE_SERVICE: &str = "storefront";
const INCARNATION: u64 = 1_700_000_000 << 32;
/// Time in which everything changes once.
const TURNOVER: Duration = Duration::from_secs(100 * 60);
/// A change reaches the measured agent this much later than the seed, so their comparisons differ.
const LAG: Duration = Duration::from_millis(100);
/// Time from the join of a member to its services.
const START_TIME: Duration = Duration::from_secs(1);
/// A member passes each version on to one other on average. Here, the agent passes one of this many
/// on to about as many.
const FANOUT: u32 = 14;

pub(crate) fn service(instance: u32) -> String {
    match instance % 34 {
        0 => LARGE_SERVICE.to_owned(),
        _ => format!("payments-api-{}", instance % 2_000),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) members: u32,
    pub(crate) instances: u32,
    pub(crate) failing: u32,
}

pub(crate) struct Population<'a> {
    mirror: &'a Mirror,
    /// The first numbers of members and instances.
    size: (u32, u32),
    zones: u32,
    live: Range<u32>,
    versions: HashMap<u32, u64>,
    /// The members whose first instance fails.
    failing: BTreeSet<u32>,
    /// Datagrams by when they are due, with the index of their agent.
    queue: BTreeSet<(Instant, usize, BytesMut)>,
    random: Pcg64,
}

impl<'a> Population<'a> {
    pub(crate) fn new(mirror: &'a Mirror, members: u32, instances: u32, zones: u32) -> Self {
        let (versions, failing, queue) = Default::default();
        // The surplus leaves before the agent joins. A running cluster has such tombstones too.
        let (live, random) = (0..members + members.div_ceil(200), Pcg64::seed_from_u64(1));
        Self { mirror, size: (members, instances), zones, live, versions, failing, queue, random }
    }

    pub(crate) fn records(&self) -> Vec<Member> {
        self.live.clone().map(|member| self.record(member)).collect()
    }

    pub(crate) fn live(&self) -> Range<u32> {
        self.live.clone()
    }

    pub(crate) fn counts(&self, agents: u32) -> Counts {
        Counts {
            members: self.live.len() as u32 + agents,
            instances: self.first_instance(self.live.end) - self.first_instance(self.live.start),
            failing: self.failing.len() as u32,
        }
    }

    /// Sends all services to the seed, and lets the surplus leave.
    pub(crate) fn load_seed(&mut self) -> Outcome {
        let sender = self.record(self.live.end - 1);
        for first in self.live.clone().step_by(1_000) {
            // This claims to be all that a synced member has, so that the seed is synced too.
            let mut frame = vec![2, 3, 0];
            (first..self.live.end).take(1_000).for_each(|it| self.put_item(it, None, &mut frame));
            let frame = ExtensionFrame::new(KV, sender.id.as_str(), &frame);
            let packet = self.mirror.packet(&[], Some(frame));
            let mut stream = mirror::open(sender.address.ip(), self.mirror.agents[0], &packet)?;
            stream.shutdown(Shutdown::Write)?;
            stream.read_to_end(&mut Vec::new())?;
        }
        while self.live.len() > self.size.0 as usize {
            self.remove_member(MemberState::Left, Instant::now());
            self.send_until(Instant::now() + Duration::from_millis(5))?;
        }
        Ok(())
    }

    /// Makes changes until the channel is closed.
    pub(crate) fn change_until(&mut self, end: Receiver<()>) -> Outcome {
        let (mut next_member, mut next_instance) = (Instant::now(), Instant::now());
        while end.try_recv() == Err(TryRecvError::Empty) {
            let now = next_member.min(next_instance);
            self.send_until(now)?;
            if now == next_instance {
                next_instance += TURNOVER / self.size.1;
                self.change_instance(now);
            } else {
                next_member += TURNOVER / self.size.0;
                self.change_member(now);
            }
        }
        self.send_until(Instant::now() + START_TIME + LAG)
    }

    fn change_instance(&mut self, now: Instant) {
        let recovered = self.failing.last().copied().filter(|_| self.random.random_ratio(1, 3));
        let member = recovered.unwrap_or_else(|| self.settled_member());
        if !self.failing.remove(&member) {
            self.failing.insert(member);
        }
        *self.versions.entry(member).or_insert(1) += 1;
        self.publish(member, now);
    }

    fn change_member(&mut self, now: Instant) {
        if self.live.len() < self.size.0 as usize {
            self.gossip(self.live.end, MemberState::Alive, now);
            self.publish(self.live.end, now + START_TIME);
            self.live.end += 1;
        } else {
            let has_died = self.live.start.is_multiple_of(4);
            self.remove_member(if has_died { MemberState::Dead } else { MemberState::Left }, now);
        }
    }

    fn remove_member(&mut self, state: MemberState, now: Instant) {
        self.gossip(self.live.start, state, now);
        self.failing.remove(&self.live.start);
        self.live.start += 1;
        self.mirror.first_live.store(self.live.start, Relaxed);
    }

    /// Returns a live member that is not among the newest.
    fn settled_member(&mut self) -> u32 {
        self.random.random_range(self.live.start..self.live.end - self.size.0 / 100)
    }

    fn gossip(&mut self, member: u32, state: MemberState, at: Instant) {
        let Member { id, address, incarnation, metadata, .. } = self.record(member);
        let (address, metadata) = (Some(address), Some(metadata));
        let updates = vec![MemberUpdate { id, state, incarnation, address, metadata }];
        self.enqueue(self.mirror.packet(&[GossipMessage::Gossip { updates }], None), at);
    }

    fn publish(&mut self, member: u32, at: Instant) {
        let range_end = self.random.random_ratio(1, FANOUT).then(|| self.random.random());
        let mut frame = vec![4];
        self.put_item(member, range_end, &mut frame);
        self.enqueue(self.mirror.packet(&[], Some(ExtensionFrame::new(KV, "", &frame))), at);
    }

    fn enqueue(&mut self, packet: BytesMut, at: Instant) {
        self.queue.extend([(at, 0, packet.clone()), (at + LAG, 1, packet)]);
    }

    fn send_until(&mut self, end: Instant) -> Outcome {
        while self.queue.first().is_some_and(|(due, ..)| *due <= end)
            && let Some((due, agent, packet)) = self.queue.pop_first()
        {
            sleep(due.saturating_duration_since(Instant::now()));
            let sender = self.mirror.address(self.settled_member());
            self.mirror.send(sender.ip(), self.mirror.agents[agent], &packet)?;
        }
        sleep(end.saturating_duration_since(Instant::now()));
        Ok(())
    }

    fn record(&self, member: u32) -> Member {
        let address = self.mirror.address(member);
        let extensions = (Member::EXTENSIONS.to_owned(), format!("{KV:x},{REQUESTS:x},{LINKS:x}"));
        let zone = member.checked_rem(self.zones);
        let zone = zone.map(|zone| ("zone".to_owned(), format!("eu-central-{zone}")));
        Member {
            id: MemberId(mirror::name(address.ip())),
            address,
            state: MemberState::Alive,
            incarnation: INCARNATION,
            metadata: zone.into_iter().chain([extensions]).collect(),
            last_update: Instant::now(),
        }
    }

    fn first_instance(&self, member: u32) -> u32 {
        (u64::from(member) * u64::from(self.size.1) / u64::from(self.size.0)) as u32
    }

    /// Appends the latest version of a member. The first has all keys, and each later one has one.
    fn put_item(&self, member: u32, range_end: Option<u32>, out: &mut Vec<u8>) {
        let version = self.versions.get(&member).copied().unwrap_or(1);
        let first = self.first_instance(member);
        let end = if version == 1 { self.first_instance(member + 1) } else { first + 1 };
        let is_failing = self.failing.contains(&member);
        let mut entries = Vec::from_iter((first..end).map(|it| entry(it, is_failing)));
        entries.sort();
        out.put_u8(4 + 2 * u8::from(range_end.is_some()) + u8::from(version == 1));
        out.put_u64(u64::from(member + 1).wrapping_mul(0xbf58_476d_1ce4_e5b9));
        encode_varint(version, out);
        if version == 1 {
            put_text(&mirror::name(self.mirror.address(member).ip()), out);
            out.put_u64(INCARNATION);
            let size: usize = entries.iter().map(|(key, value)| key.len() + value.len()).sum();
            encode_varint(size as u64, out);
        }
        out.extend(range_end.into_iter().flat_map(u32::to_be_bytes));
        out.put_u8(1);
        encode_varint(entries.len() as u64, out);
        for (key, value) in entries {
            put_text(&key, out);
            encode_varint(value.len() as u64 + 1, out);
            out.extend(value.bytes());
        }
        out.put_u8(0);
    }
}

/// Returns the key and the value of an instance, with two tags and one pair of metadata.
fn entry(instance: u32, is_failing: bool) -> (String, String) {
    let (name, port) = (service(instance), 20_000 + instance % 10_000);
    let status = if is_failing { "critical" } else { "passing" };
    let rest = r#""weight":1,"tags":["production","http"],"metadata":{"version":"1.42.0"}"#;
    let value = format!(r#"{{"name":"{name}","port":{port},"status":"{status}",{rest}}}"#);
    (format!("swim.service/{name}-{port}"), value)
}

fn put_text(text: &str, out: &mut Vec<u8>) {
    out.put_u8(text.len() as u8);
    out.extend(text.bytes());
}
