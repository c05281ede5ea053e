//! Random messages with valid content.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{
    Accusation, Coordinate, Decline, Digest, GossipMessage, Hop, Member, MemberId, MemberState,
    MemberUpdate, Notice, Reachability, Recent, Said, Signature, Signed, Stamp, UnreachedReason,
    UserEvent, UserNotice, UserQuery,
};

/// Creates random messages and parts of messages. Equal seeds create equal ones.
///
/// Names, addresses and numbers are mostly usual ones, and sometimes the shortest, longest or
/// largest that the protocol allows.
#[derive(Debug, Clone)]
pub struct RandomMessages {
    state: u64,
}

impl RandomMessages {
    /// Number of kinds of messages.
    const KINDS: usize = 18;

    /// Creates a generator.
    pub fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    /// Returns a message of any kind.
    pub fn message(&mut self) -> GossipMessage {
        let kind = self.below(Self::KINDS);
        self.message_of(kind)
    }

    /// Returns one message of each kind.
    pub fn one_of_each_kind(&mut self) -> Vec<GossipMessage> {
        let messages: Vec<_> = (0..Self::KINDS).map(|kind| self.message_of(kind)).collect();
        assert!(messages.iter().map(kind_of).eq(0..Self::KINDS), "a kind has the wrong number");
        messages
    }

    fn message_of(&mut self, kind: usize) -> GossipMessage {
        match kind {
            0 => GossipMessage::Ping { seq: self.number(), from: self.name() },
            1 => GossipMessage::Ack { seq: self.number(), from: self.name() },
            2 => GossipMessage::PingReq {
                seq: self.number(),
                from: self.name(),
                target: self.name(),
            },
            3 => GossipMessage::Gossip { updates: self.list(12, Self::update) },
            4 => GossipMessage::Sync { members: self.list(12, Self::member) },
            5 => GossipMessage::SyncRequest { from: self.name() },
            6 => GossipMessage::Nack { seq: self.number(), from: self.name() },
            7 => GossipMessage::LocatedAck {
                seq: self.number(),
                from: self.name(),
                coordinate: self.coordinate(),
            },
            8 => {
                let ages = self.list(12, Self::byte);
                let mut accusations = self.list(6, Self::accusation);
                accusations.sort_by_key(|accusation| accusation.update);
                GossipMessage::Evidence { ages, accusations }
            }
            9 => GossipMessage::Digest { digest: self.digest() },
            10 => GossipMessage::Delta {
                updates: self.list(12, Self::update),
                wanted: self.list(12, Self::hash),
            },
            11 => GossipMessage::Notices { notices: self.list(6, Self::notice) },
            12 => GossipMessage::Fetch { stamps: self.stamps() },
            13 => {
                let ((above, upto), clock, hash) = (self.range(), self.number(), self.word());
                GossipMessage::Recent { recent: Recent { clock, above, upto, hash } }
            }
            14 => {
                let (above, upto) = self.range();
                GossipMessage::Held { from: self.name(), above, upto, stamps: self.stamps() }
            }
            15 => GossipMessage::QueryAnswer {
                query: self.number(),
                from: self.name(),
                to: self.name(),
                relay: self.flag(),
                payload: self.option(|it| it.bytes(200)),
                declined: self
                    .option(|it| it.pick(&[Decline::NoHandler, Decline::Busy, Decline::Failed])),
            },
            16 => GossipMessage::Reachability {
                node: self.name(),
                address: self.address(),
                incarnation: self.incarnation(),
                answer: self.option(Self::reachability),
            },
            _ => GossipMessage::Signatures { signatures: self.list(4, Self::signature) },
        }
    }

    /// Returns a member's name of 1 to 255 bytes.
    pub fn name(&mut self) -> MemberId {
        MemberId(match self.below(6) {
            0 => "n".repeat(200 + self.below(56)),
            1 => format!("x{}", self.text(63)),
            _ => format!("{}-{}", &"server"[..1 + self.below(6)], self.below(10_000)),
        })
    }

    /// Returns metadata with up to three entries.
    pub fn metadata(&mut self) -> HashMap<String, String> {
        let entry = |it: &mut Self| {
            let key = if it.below(5) == 0 { it.text(70) } else { it.word_text() };
            let value = if it.below(9) == 0 { "v".repeat(it.long_len()) } else { it.word_text() };
            (key, value)
        };
        self.list(3, entry).into_iter().collect()
    }

    /// Returns an update. Address and metadata may be missing.
    pub fn update(&mut self) -> MemberUpdate {
        use MemberState::{Alive, Dead, Left, Suspect};
        MemberUpdate {
            id: self.name(),
            state: self.pick(&[Alive, Suspect, Dead, Left]),
            incarnation: self.incarnation(),
            address: self.option(Self::address),
            metadata: self.option(Self::metadata),
        }
    }

    fn member(&mut self) -> Member {
        let MemberUpdate { id, state, incarnation, address, metadata } = self.update();
        Member {
            id,
            address: address.unwrap_or_else(|| self.address()),
            state,
            incarnation,
            metadata: metadata.unwrap_or_default(),
            last_update: Instant::now(),
        }
    }

    /// Returns an accusation.
    pub fn accusation(&mut self) -> Accusation {
        Accusation { update: self.byte(), accuser: self.name(), health: self.byte() }
    }

    /// Returns a network coordinate, which members may reject.
    pub fn coordinate(&mut self) -> Coordinate {
        Coordinate::from_bytes(std::array::from_fn(|_| self.word() as u8))
    }

    /// Returns an event, a query, or the announcement of one.
    pub fn notice(&mut self) -> Notice<UserNotice> {
        let ltime = self.number().max(1);
        let before = |it: &mut Self| Stamp { ltime: it.number() % ltime, id: it.word() };
        let after = self.list(Notice::<UserNotice>::MAX_AFTER, before).into();
        let said = match self.below(5) {
            0 => Said::Announced(self.hash() as usize),
            1 => Said::Whole(UserNotice::Query(self.query().into())),
            _ => Said::Whole(UserNotice::Event(self.event().into())),
        };
        Notice { stamp: Stamp { ltime, id: self.word() }, after, said, hop: Hop::default() }
    }

    fn event(&mut self) -> UserEvent {
        let most = self.long_len();
        UserEvent { origin: self.name(), name: self.name().0, payload: self.bytes(most) }
    }

    fn query(&mut self) -> UserQuery {
        let UserEvent { origin, name, payload } = self.event();
        UserQuery {
            origin,
            name,
            payload,
            nodes: self.list(3, Self::name),
            metadata: self.list(3, |it| (it.word_text(), it.text(70))),
            ack: self.flag(),
            relays: self.below(9) as u8,
            timeout: Duration::from_millis(self.hash().into()),
        }
    }

    fn digest(&mut self) -> Digest {
        match self.below(3) {
            0 => Digest::View { hash: self.word() },
            1 => {
                let buckets = 1 << self.below(8);
                Digest::Buckets { hashes: (0..buckets).map(|_| self.word()).collect() }
            }
            _ => {
                let of = 1 << self.below(32);
                let mut buckets = self.list(20, |it| it.hash() % of);
                buckets.sort_unstable();
                buckets.dedup();
                Digest::Versions { of, buckets, versions: self.list(20, Self::hash) }
            }
        }
    }

    fn reachability(&mut self) -> Reachability {
        use UnreachedReason::{
            AddressNotAllowed, ClockAhead, NameConflict, NoAnswer, Rejected, TableFull,
        };
        let reasons = [NoAnswer, AddressNotAllowed, ClockAhead, TableFull, Rejected, NameConflict];
        let unreached = Reachability::Unreached(self.pick(&reasons));
        self.pick(&[Reachability::Reached, Reachability::Pending, unreached])
    }

    fn signature(&mut self) -> Signature {
        let subject = match self.below(5) {
            0 => Signed::Event(Stamp { ltime: self.number(), id: self.word() }),
            1 => Signed::Ack { query: self.number(), from: self.name() },
            2 => Signed::Answer { query: self.number(), from: self.name() },
            3 => Signed::Leave { member: self.name(), incarnation: self.incarnation() },
            _ => Signed::RelayedAck {
                seq: self.number(),
                nonce: self.word(),
                from: self.name(),
                to: self.name(),
            },
        };
        Signature { subject, signature: self.bytes(600).into() }
    }

    /// Mostly a boot time with a small counter.
    fn incarnation(&mut self) -> u64 {
        let booted = 1_700_000_000 + self.below(32_000_000) as u64;
        if self.below(3) == 0 { self.number() } else { booted << 32 | self.below(600) as u64 }
    }

    fn address(&mut self) -> SocketAddr {
        let port = if self.flag() { 7946 } else { self.word() as u16 };
        if self.flag() {
            SocketAddr::from((self.hash().to_be_bytes(), port))
        } else {
            let ip = u128::from(self.word()) << 64 | u128::from(self.word());
            SocketAddr::from((ip.to_be_bytes(), port))
        }
    }

    /// Event IDs in ascending order.
    fn stamps(&mut self) -> Vec<Stamp> {
        let mut stamps = self.list(20, |it| Stamp { ltime: it.number(), id: it.word() });
        stamps.sort_unstable();
        stamps
    }

    fn range(&mut self) -> (u64, u64) {
        let (one, other) = (self.number(), self.number());
        (one.min(other), one.max(other))
    }

    /// Up to `most` random bytes.
    pub(super) fn bytes(&mut self, most: usize) -> Vec<u8> {
        (0..self.below(most + 1)).map(|_| self.word() as u8).collect()
    }

    /// Mostly below 200, rarely up to 20,000.
    fn long_len(&mut self) -> usize {
        let most = if self.below(20) == 0 { 20_000 } else { 200 };
        self.below(most)
    }

    /// Up to `most` characters of 1 to 4 bytes.
    fn text(&mut self, most: usize) -> String {
        let char = |it: &mut Self| char::from_u32(it.hash() % (1 << it.pick(&[7, 11, 16, 21])));
        self.list(most, char).into_iter().flatten().collect()
    }

    /// Up to eight small letters.
    fn word_text(&mut self) -> String {
        (0..self.below(9)).map(|_| char::from(b'a' + self.below(26) as u8)).collect()
    }

    /// Zero and small numbers often, and sometimes any number or the largest one.
    fn number(&mut self) -> u64 {
        match self.below(6) {
            0 => 0,
            1 => self.word(),
            2 => u64::MAX,
            _ => self.below(100_000) as u64,
        }
    }

    fn byte(&mut self) -> u8 {
        if self.flag() { self.below(9) as u8 } else { self.word() as u8 }
    }

    fn hash(&mut self) -> u32 {
        self.word() as u32
    }

    fn flag(&mut self) -> bool {
        self.below(2) == 0
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    fn option<T>(&mut self, some: impl FnOnce(&mut Self) -> T) -> Option<T> {
        if self.flag() { Some(some(self)) } else { None }
    }

    fn list<T>(&mut self, most: usize, mut one: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(most + 1)).map(|_| one(self)).collect()
    }

    /// Returns a number below `limit`, which is not 0.
    pub(super) fn below(&mut self, limit: usize) -> usize {
        (self.word() % limit as u64) as usize
    }

    /// Returns any number, by SplitMix64.
    fn word(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ self.state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }
}

/// Returns the number of a message's kind. To add a kind, give it the next number here, raise
/// `KINDS`, and create a message of it in `message_of`.
fn kind_of(message: &GossipMessage) -> usize {
    match message {
        GossipMessage::Ping { .. } => 0,
        GossipMessage::Ack { .. } => 1,
        GossipMessage::PingReq { .. } => 2,
        GossipMessage::Gossip { .. } => 3,
        GossipMessage::Sync { .. } => 4,
        GossipMessage::SyncRequest { .. } => 5,
        GossipMessage::Nack { .. } => 6,
        GossipMessage::LocatedAck { .. } => 7,
        GossipMessage::Evidence { .. } => 8,
        GossipMessage::Digest { .. } => 9,
        GossipMessage::Delta { .. } => 10,
        GossipMessage::Notices { .. } => 11,
        GossipMessage::Fetch { .. } => 12,
        GossipMessage::Recent { .. } => 13,
        GossipMessage::Held { .. } => 14,
        GossipMessage::QueryAnswer { .. } => 15,
        GossipMessage::Reachability { .. } => 16,
        GossipMessage::Signatures { .. } => 17,
    }
}
