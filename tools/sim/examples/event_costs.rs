//! Measures user events among whole nodes. Each argument is one trial, such as
//! `"nodes=32 rate=200 loss=10"`; see [`Trial::parse`]. Without arguments, it runs [`TRIALS`].
//!
//! Bytes include IP headers, and are those above the idle traffic of the same network. Times are
//! from the call until the last running member has the event.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Options, Time, UserQuery};
use swim_node::{Event, Reply};
use swim_sim::network::{Blocked, Effect, Latency, Network, Rule};
use swim_sim::node::Io;
use swim_sim::nodes::whole::{WholeNode, WirePacket};
use swim_sim::world::{Moment, Observer, World};

const TRIALS: &[&str] = &[
    "nodes=3 rate=2 seconds=10",
    "nodes=8 rate=2 seconds=10",
    "nodes=32 rate=200",
    "nodes=32 rate=2000 seconds=1",
    "nodes=200 rate=2 seconds=10",
    "nodes=1000 rate=4 seeds=1",
    "nodes=32 rate=200 loss=1",
    "nodes=32 rate=200 loss=10",
    "nodes=32 rate=200 loss=20",
    "nodes=200 rate=200 seconds=1 loss=10",
    "nodes=200 rate=200 seconds=1 loss=20",
    "nodes=32 rate=200 delay=40",
    "nodes=32 rate=2 seconds=10 delay=40",
    "nodes=32 rate=200 delay=40 loss=10",
    "nodes=32 rate=200 delay=40 jitter=50",
    "nodes=32 rate=2 seconds=10 delay=40 loss=10",
    "nodes=60 rate=20 zones=3",
    "nodes=60 rate=20 zones=3 far=40",
    "nodes=32 rate=200 seconds=4 crash=0",
    "nodes=32 rate=200 seconds=4 crash=1",
    "nodes=32 rate=2 seconds=4 crash=0",
    "nodes=32 rate=200 blocked=1",
    "nodes=32 rate=200 seconds=4 joins=4",
    "nodes=200 rate=200 seconds=1 together=1",
    "nodes=16 rate=1 seconds=1 loss=10 fails=25 seeds=200",
    "nodes=16 rate=1 seconds=1 loss=10 fails=25 seeds=200 delay=40",
    "nodes=32 rate=2 seconds=10 queries=1",
    "nodes=32 rate=200 senders=8 loss=20",
    "nodes=32 rate=200 senders=8 loss=10 delay=40 jitter=50",
    "nodes=32 rate=200 senders=8 seconds=4 crash=0",
];

/// The bytes between the name of a simulated event and its payload.
const IN_EACH_COPY: &[u8] = b"\x12\x01e\x1a";
const IDLE: Duration = Duration::from_secs(5);

struct Trial(BTreeMap<&'static str, u32>);

impl Trial {
    fn parse(text: &str) -> Self {
        let mut values = BTreeMap::from([
            ("nodes", 32),
            ("rate", 200),         // Events in a second, of random members.
            ("senders", u32::MAX), // Number of members that send.
            ("seconds", 2),        // Time for which they are sent.
            ("together", 0),       // 1: all events are sent at the same moment.
            ("bytes", 64),         // Size of an event.
            ("queries", 0),        // 1: queries with acks instead of events.
            ("age", 15),           // Seconds since the members have met.
            ("loss", 0),           // Percent of all packets.
            ("delay", 1),          // Milliseconds one way.
            ("jitter", 0),         // Deviation of the delay's logarithm, in percent.
            ("zones", 1),          // Number of values of the metadata `zone`.
            ("far", 0),            // Further milliseconds between zones.
            ("crash", u32::MAX),   // Place in the tree of a host that fails with the first event.
            ("blocked", 0),        // 1: one member gets and sends no datagrams.
            ("joins", 0),          // Members that join meanwhile. Their events are not counted.
            ("fails", 0),          // Milliseconds after which the host of each sender fails.
            ("seeds", 3),
            ("first", 1), // The first seed.
        ]);
        for (key, value) in text.split(' ').map(|pair| pair.split_once('=').expect("KEY=NUMBER")) {
            *values.get_mut(key).expect("a known key") = value.parse().expect("a number");
        }
        Self(values)
    }

    fn millis(&self, key: &str) -> Duration {
        Duration::from_millis(self.0[key].into())
    }
}

/// A set of events, by their numbers.
#[derive(Clone, Default)]
struct Set(Vec<u64>);

impl Set {
    fn has(&self, number: usize) -> bool {
        self.0.get(number / 64).is_some_and(|word| word >> (number % 64) & 1 == 1)
    }

    fn add(&mut self, number: usize) {
        self.0.resize(self.0.len().max(number / 64 + 1), 0);
        self.0[number / 64] |= 1 << (number % 64);
    }

    fn includes(&self, other: &Self) -> bool {
        other.0.iter().enumerate().all(|(at, word)| word & !self.0.get(at).unwrap_or(&0) == 0)
    }
}

struct SentEvent {
    at: Time,
    origin: MemberIdx,
    /// The events that the origin had received.
    causes: Set,
    /// The previous event of the origin.
    previous: Option<usize>,
    last_arrival: Time,
}

#[derive(Default)]
struct Log {
    zones: u32,
    numbers: HashMap<u64, usize>,
    events: Vec<SentEvent>,
    received: Vec<Set>,
    /// Deliveries that were repeated, came before the sender's previous event, or before any cause.
    twice: u64,
    overtook: u64,
    early: u64,
    across_zones: u64,
    deaths: u64,
}

impl Log {
    fn record(&mut self, now: Time, id: u64, member: usize) {
        let (Some(&number), Some(set)) = (self.numbers.get(&id), self.received.get_mut(member))
        else {
            return;
        };
        let event = &mut self.events[number];
        self.twice += u64::from(set.has(number));
        self.overtook += u64::from(event.previous.is_some_and(|it| !set.has(it)));
        self.early += u64::from(!set.includes(&event.causes));
        set.add(number);
        event.last_arrival = now;
    }
}

impl Observer<WholeNode> for Log {
    fn node_called(&mut self, at: Moment<'_>, me: MemberIdx, _: &WholeNode, io: &Io<WirePacket>) {
        for stamp in &io.delivered_events {
            self.record(at.now, stamp.id, me.0 as usize);
        }
        for event in &io.events {
            if let Event::Reply(id, Reply::Ack { from }) = event {
                self.record(at.now, *id, from["node-".len()..].parse().unwrap());
            }
        }
        for sent in io.sent.iter().filter(|it| it.to.0 % self.zones != me.0 % self.zones) {
            let copies = sent.packet.bytes.windows(4).filter(|it| *it == IN_EACH_COPY);
            self.across_zones += copies.count() as u64;
        }
        let deaths = io.changes.iter().filter(|it| it.new == Some(MemberState::Dead));
        self.deaths += deaths.count() as u64;
    }
}

#[derive(Default)]
struct Figures {
    /// For each event; infinite if a running member lacks it.
    millis: Vec<f64>,
    deliveries: f64,
    bytes: f64,
    datagrams: f64,
    busiest: f64,
    /// Repeats, overtakings, deliveries before a cause, copies across zones, and deaths.
    counts: [u64; 5],
}

/// Returns the members in the order of the tree, if they have one zone.
fn tree_order(nodes: u32) -> Vec<u32> {
    let mix = |mut x: u64| {
        x = (x ^ (x >> 30)).wrapping_add(0x9e37_79b9_7f4a_7c15).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    };
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    let fnv = |name: String| name.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    let mut members = Vec::from_iter(0..nodes);
    members.sort_by_key(|member| mix(mix(fnv(format!("node-{member:06}")))));
    members
}

fn cluster(trial: &Trial, seed: u64) -> World<WholeNode, Log> {
    let [nodes, zones] = ["nodes", "zones"].map(|key| trial.0[key]);
    let (median, sigma) = (trial.millis("delay"), f64::from(trial.0["jitter"]) / 100.0);
    let mut network = Network::new(Latency::LogNormal { median, sigma });
    network.loss = f64::from(trial.0["loss"]) / 100.0;
    if trial.0["blocked"] == 1 {
        network.blocked = Blocked::AtOne;
    }
    for zone in (0..zones).filter(|_| trial.0["far"] > 0) {
        let hosts = |inside| (0..nodes).map(|it| (it % zones == zone) == inside).collect();
        let rule = Rule::new(hosts(true), hosts(false), Effect::Delay(trial.millis("far")));
        network.rules.insert(zone as usize, vec![rule]);
    }
    let log = Log { zones, received: vec![Set::default(); nodes as usize], ..Log::default() };
    let make = |me, boot, seed| WholeNode::new(&Options::lan(), me, boot, seed);
    let mut world = World::new(seed, network, make, log);
    world.add_converged(nodes);
    for member in (0..nodes).filter(|_| zones > 1) {
        let set = [("zone".to_owned(), format!("zone-{}", member % zones))].into();
        world.call(MemberIdx(member), |node, now, io| {
            node.command(now, io, |core, now| core.change_metadata(now, set, &[])).unwrap();
        });
    }
    world
}

fn send(world: &mut World<WholeNode, Log>, trial: &Trial, origin: MemberIdx) {
    let mut id = None;
    if trial.0["queries"] == 1 {
        world.call(origin, |node, now, io| {
            id = node.command(now, io, |core, now| core.start_query(now, UserQuery::new("q"))).ok();
        });
    } else {
        id = world.send_event(origin, trial.0["bytes"]).map(|stamp| stamp.id);
    }
    let (Some(id), at, log) = (id, world.now(), &mut world.observer) else { return };
    let own = &mut log.received[origin.0 as usize];
    let previous = log.events.iter().rposition(|it| it.origin == origin);
    let event = SentEvent { at, origin, causes: own.clone(), previous, last_arrival: at };
    own.add(log.events.len());
    log.numbers.insert(id, log.events.len());
    log.events.push(event);
}

fn run(trial: &Trial, seed: u64, figures: &mut Figures) {
    let [nodes, rate, joins] = ["nodes", "rate", "joins"].map(|key| trial.0[key]);
    let count = rate * trial.0["seconds"];
    let mut world = cluster(trial, seed);
    world.run_for(Duration::from_secs(trial.0["age"].into()).saturating_sub(IDLE));
    let before = world.traffic();
    world.run_for(IDLE);
    let (idle, start) = (world.traffic() - before, world.now());
    let before = Vec::from_iter((0..nodes).map(|it| world.traffic_of(MemberIdx(it))));
    if let Some(&victim) = tree_order(nodes).get(trial.0["crash"] as usize) {
        world.crash(MemberIdx(victim));
    }
    // The senders do not depend on the random numbers that the network takes.
    let mut senders = swim_sim::rng::SimRng::new(seed);
    for number in 0..count {
        if joins > 0 && number % (count / joins) == 0 {
            let newcomer = MemberIdx(nodes + number / (count / joins));
            world.start(newcomer);
            world.join(newcomer, &[MemberIdx(0)]);
        }
        let origin = MemberIdx(senders.below(nodes.min(trial.0["senders"]).into()) as u32);
        send(&mut world, trial, origin);
        if trial.0["fails"] > 0 {
            world.run_for(trial.millis("fails"));
            world.crash(origin);
        }
        if trial.0["together"] == 0 {
            world.run_for(Duration::from_secs(1) / rate);
        }
    }
    let has_all = |world: &World<WholeNode, Log>, number| {
        let mut members = world.running().filter(|(it, _)| it.0 < nodes);
        members.all(|(it, _)| world.observer.received[it.0 as usize].has(number))
    };
    // Gossip goes on for a while after all members have an event.
    world.run_for(Duration::from_secs(2));
    world.run_until_holds(Duration::from_secs(30), Duration::from_secs(1), |world| {
        (0..world.observer.events.len()).all(|number| has_all(world, number))
    });
    let log = &world.observer;
    for (number, event) in log.events.iter().enumerate() {
        let millis = event.last_arrival.since(event.at).as_secs_f64() * 1e3;
        figures.millis.push(if has_all(&world, number) { millis } else { f64::INFINITY });
    }
    let share = world.now().since(start).div_duration_f64(IDLE) / f64::from(nodes);
    let mut busiest = 0.0_f64;
    for (member, before) in before.into_iter().enumerate() {
        let sent = world.traffic_of(MemberIdx(member as u32)) - before;
        let bytes = sent.bytes() as f64 - idle.bytes() as f64 * share;
        figures.bytes += bytes;
        figures.datagrams += sent.datagrams as f64 - idle.datagrams as f64 * share;
        busiest = busiest.max(bytes);
    }
    figures.busiest += busiest;
    figures.deliveries += log.events.len() as f64 * f64::from(nodes);
    let counts = [log.twice, log.overtook, log.early, log.across_zones, log.deaths];
    figures.counts = std::array::from_fn(|at| figures.counts[at] + counts[at]);
}

fn main() {
    let mut trials = Vec::from_iter(std::env::args().skip(1));
    if trials.is_empty() {
        trials.extend(TRIALS.iter().map(|it| (*it).to_owned()));
    }
    println!(
        "events   B/member datagrams B busiest median ms   99 % slowest lost twice overtook  \
         early across deaths"
    );
    for text in trials {
        let (trial, mut figures) = (Trial::parse(&text), Figures::default());
        (trial.0["first"]..)
            .take(trial.0["seeds"] as usize)
            .for_each(|seed| run(&trial, seed.into(), &mut figures));
        let Figures { mut millis, deliveries, bytes, datagrams, busiest, counts } = figures;
        let [twice, overtook, early, across, deaths] = counts;
        millis.sort_by(f64::total_cmp);
        let (events, lost) = (millis.len(), millis.iter().filter(|it| it.is_infinite()).count());
        let [median, high, slowest] = [50, 99, 100].map(|it| millis[(events - 1) * it / 100]);
        println!(
            "{events:6} {:10.0} {:9.2} {:9.0} {median:9.0} {high:6.0} {slowest:7.0} {lost:4} \
             {twice:5} {overtook:8} {early:6} {:6.1} {deaths:6}  {text}",
            bytes / deliveries,
            datagrams / deliveries,
            busiest / events as f64,
            across as f64 / events as f64,
        );
    }
}
