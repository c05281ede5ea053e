//! The crate foca as a [`Node`], with postcard and the LAN configuration for the size of the
//! cluster. Its runtime counts, and keeps the repeating timers.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use foca::{
    Codec as _, Config, Header, Identity, Incarnation, Member, Message, NoCustomBroadcast,
    Notification, PostcardCodec, Runtime, State, Timer,
};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use swim_benches::{MemberVersion, Node, Wire, address, name, node_at};

/// The name in an identity.
pub(crate) trait Name: Debug + Clone + Eq + Serialize + DeserializeOwned + 'static {
    /// The column of foca with such names.
    const COLUMN: &'static str;

    fn of(node: usize) -> Self;
}

/// No name, as in foca's own example. The identity then has a fixed size, which is fastest.
impl Name for () {
    const COLUMN: &'static str = "foca without names";

    fn of(_: usize) {}
}

/// The names that the members of swim have.
impl Name for String {
    const COLUMN: &'static str = "foca with names";

    fn of(node: usize) -> Self {
        name(node)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Id<N> {
    name: N,
    addr: SocketAddr,
    bump: u64,
}

impl<N: Name> Id<N> {
    fn new(node: usize) -> Self {
        Self { name: N::of(node), addr: address(node), bump: 0 }
    }
}

impl<N: Name> Identity for Id<N> {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        Some(Self { bump: self.bump + 1, ..self.clone() })
    }

    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.bump > adversary.bump
    }
}

/// Receiver of the effects.
#[derive(Debug)]
struct Sink<N> {
    wire: Wire,
    notified: u64,
    probe: Option<Timer<Id<N>>>,
    indirect: Option<Timer<Id<N>>>,
    gossip: Option<Timer<Id<N>>>,
    announce: Option<Timer<Id<N>>>,
    announce_down: Option<Timer<Id<N>>>,
}

impl<N> Default for Sink<N> {
    fn default() -> Self {
        let [probe, indirect, gossip, announce, announce_down] = [const { None }; 5];
        Self {
            wire: Wire::default(),
            notified: 0,
            probe,
            indirect,
            gossip,
            announce,
            announce_down,
        }
    }
}

impl<N: Name> Runtime<Id<N>> for &mut Sink<N> {
    fn notify(&mut self, notification: Notification<'_, Id<N>>) {
        std::hint::black_box(notification);
        self.notified += 1;
    }

    fn send_to(&mut self, to: Id<N>, data: &[u8]) {
        std::hint::black_box(to);
        self.wire.send(data);
    }

    fn submit_after(&mut self, timer: Timer<Id<N>>, _: Duration) {
        let kept = match timer {
            Timer::ProbeRandomMember(_) => &mut self.probe,
            Timer::SendIndirectProbe { .. } => &mut self.indirect,
            Timer::PeriodicGossip(_) => &mut self.gossip,
            Timer::PeriodicAnnounce(_) => &mut self.announce,
            Timer::PeriodicAnnounceDown(_) => &mut self.announce_down,
            Timer::ChangeSuspectToDown { .. } | Timer::RemoveDown(_) => return,
        };
        *kept = Some(timer);
    }
}

/// One node of foca.
pub(crate) struct Foca<N: Name> {
    foca: foca::Foca<Id<N>, PostcardCodec, SmallRng, NoCustomBroadcast>,
    sink: Sink<N>,
    buffer: Vec<u8>,
    gossips_views: bool,
    second: u64,
    wake_ups: u64,
}

/// Gossip ticks per second, and the seconds between two announcements.
const TICKS: u32 = 5;
const ANNOUNCE: u64 = 30;
const ANNOUNCE_DOWN: u64 = 65;

impl<N: Name> Foca<N> {
    fn fire(&mut self, timer: Option<Timer<Id<N>>>) {
        self.wake_ups += 1;
        let timer = timer.expect("armed when the first member came");
        self.foca.handle_timer(timer, &mut self.sink).expect("a timer of its own");
    }

    /// Returns the header of the datagram sent last.
    fn last(&self) -> Header<Id<N>> {
        PostcardCodec.decode_header(&self.sink.wire.last[..]).expect("its own datagram")
    }
}

fn alive<N: Name>((member, version): MemberVersion) -> Member<Id<N>> {
    Member::new(Id::new(member), version as Incarnation, State::Alive)
}

fn encode<N: Name>(header: &Header<Id<N>>, members: &[Member<Id<N>>], packet: &mut Vec<u8>) {
    packet.clear();
    PostcardCodec.encode_header(header, &mut *packet).expect("room");
    packet.extend((members.len() as u16).to_be_bytes());
    for member in members {
        PostcardCodec.encode_member(member, &mut *packet).expect("room");
    }
}

fn from<N: Name>(node: usize, message: Message<Id<N>>, updates: &[MemberVersion]) -> Vec<u8> {
    let (src, dst) = (Id::new(node), Id::new(0));
    let header = Header { src, src_incarnation: 0, dst, message };
    let members: Vec<_> = updates.iter().copied().map(alive).collect();
    let mut packet = Vec::new();
    encode(&header, &members, &mut packet);
    packet
}

impl<N: Name> Node for Foca<N> {
    const NAME: &'static str = N::COLUMN;
    const VERSIONS: u32 = Incarnation::MAX as u32 - 1;
    type Decoded = (Header<Id<N>>, Vec<Member<Id<N>>>);

    fn view(n: usize) -> Vec<u8> {
        let mut view = Vec::new();
        for member in 1..=n {
            PostcardCodec.encode_member(&alive::<N>((member, 0)), &mut view).expect("room");
        }
        view
    }

    fn newcomer(n: usize, joins: bool) -> Self {
        let size = NonZeroU32::new(n as u32).expect("a cluster has members");
        let (config, rng) = (Config::new_lan(size), SmallRng::seed_from_u64(7));
        Self {
            foca: foca::Foca::new(Id::new(0), config, rng, PostcardCodec),
            sink: Sink::default(),
            buffer: Vec::new(),
            gossips_views: !joins,
            second: 0,
            wake_ups: 0,
        }
    }

    fn learn(&mut self, mut view: &[u8]) {
        let members = std::iter::from_fn(|| {
            let is_more = !view.is_empty();
            is_more.then(|| PostcardCodec.decode_member(&mut view).expect("a peer's view"))
        });
        self.foca.apply_many(members, self.gossips_views, &mut self.sink).expect("others' members");
    }

    fn ping(&self, member: usize, updates: &[MemberVersion]) -> Vec<u8> {
        from::<N>(member, Message::Ping(77), updates)
    }

    fn receive(&mut self, _: usize, datagram: &[u8]) {
        self.foca.handle_data(datagram, &mut self.sink).expect("a peer's datagram");
    }

    fn start_probe(&mut self) {
        let timer = self.sink.probe.take();
        self.fire(timer);
    }

    fn pinged(&self) -> usize {
        match &self.sink.indirect {
            Some(Timer::SendIndirectProbe { probed_id, .. }) => node_at(probed_id.addr),
            _ => unreachable!("armed by each ping"),
        }
    }

    fn ack(&mut self) -> Vec<u8> {
        match self.last().message {
            Message::Ping(number) => from::<N>(self.pinged(), Message::Ack(number), &[]),
            other => unreachable!("{other:?} is no ping"),
        }
    }

    fn ask_relays(&mut self) {
        let timer = self.sink.indirect.clone();
        self.fire(timer);
    }

    /// Returns nothing, because foca has no nacks.
    fn nacks(&mut self) -> Vec<(usize, Vec<u8>)> {
        Vec::new()
    }

    /// Fires the second timer of the answered probe, the gossip ticks, and at times an
    /// announcement.
    fn idle(&mut self) {
        let timer = self.sink.indirect.clone();
        self.fire(timer);
        (0..TICKS).for_each(|_| _ = self.gossip());
        self.second += 1;
        if self.second.is_multiple_of(ANNOUNCE) {
            let timer = self.sink.announce.take();
            self.fire(timer);
        }
        if self.second.is_multiple_of(ANNOUNCE_DOWN) {
            let timer = self.sink.announce_down.take();
            self.fire(timer);
        }
    }

    fn gossip(&mut self) -> bool {
        let timer = self.sink.gossip.take();
        self.fire(timer);
        true
    }

    fn waiting(&self) -> usize {
        self.foca.updates_backlog()
    }

    fn wake_ups(&self) -> u64 {
        self.wake_ups
    }

    fn wire(&self) -> &Wire {
        &self.sink.wire
    }

    fn decode(&mut self, mut datagram: &[u8]) -> Self::Decoded {
        let datagram = &mut datagram;
        let header = PostcardCodec.decode_header(&mut *datagram).expect("a peer's datagram");
        let (count, rest) = datagram.split_first_chunk().expect("a count");
        *datagram = rest;
        let member = |_| PostcardCodec.decode_member(&mut *datagram).expect("a peer's datagram");
        let members = (0..u16::from_be_bytes(*count)).map(member).collect();
        (header, members)
    }

    fn encode(&mut self, (header, members): &Self::Decoded) -> usize {
        encode(header, members, &mut self.buffer);
        self.buffer.len()
    }
}
