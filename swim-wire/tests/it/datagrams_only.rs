//! Bare cores form a cluster with datagrams alone, on a lossy network and virtual time.
//!
//! With `--nocapture`, the test prints the figures of docs/internals/measurements.md.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use swim_core::{GossipAction, GossipProtocol, MemberState, Options};
use swim_wire::{Codec, Packer, ProtobufCodec};

use crate::common::codec;
use crate::common::skip_unless_sweep;

const MAX_DATAGRAM: usize = 1_232;
/// The delay of a datagram, and the resolution of timers.
const STEP: Duration = Duration::from_millis(5);
const LOSS_PERCENT: u64 = 5;

fn addr(number: usize) -> SocketAddr {
    ([10, 0, 0, 1], number as u16 + 1).into()
}

struct Cluster {
    codec: ProtobufCodec,
    now: Instant,
    random: u64,
    cores: Vec<GossipProtocol>,
    /// The number of the sender, the destination, and the datagram.
    in_flight: VecDeque<(usize, SocketAddr, BytesMut)>,
    /// Bytes that each core has sent and received.
    traffic: Vec<usize>,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let (cores, in_flight, traffic) = Default::default();
        Self { codec: codec(), now: Instant::now(), random: seed, cores, in_flight, traffic }
    }

    /// Starts a core that joins through the first one.
    fn start(&mut self) {
        let number = self.cores.len();
        let options = Options { seed: Some(self.random), ..Options::default() };
        let builder = GossipProtocol::builder(format!("member-{number}").into(), addr(number));
        let mut core = builder.options(options).clock(StartTime(self.now)).build().unwrap();
        let actions = core.bootstrap(vec![addr(0)]);
        self.cores.push(core);
        self.traffic.push(0);
        self.send(number, &actions);
    }

    fn send(&mut self, from: usize, actions: &[GossipAction]) {
        for action in actions {
            if let GossipAction::MembershipChange { member, new_state, .. } = action {
                assert_ne!(*new_state, MemberState::Dead, "{member}");
            }
        }
        for packet in Packer::new(&self.codec, MAX_DATAGRAM).without_streams().pack(actions) {
            assert!(!packet.by_stream && packet.bytes.len() <= MAX_DATAGRAM);
            self.traffic[from] += packet.bytes.len();
            // Knuth's linear congruential generator.
            self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            if (self.random >> 33) % 100 >= LOSS_PERCENT {
                self.in_flight.push_back((from, packet.to, packet.bytes));
            }
        }
    }

    fn step(&mut self) {
        self.now += STEP;
        let mut messages = Vec::new();
        for (from, to, datagram) in std::mem::take(&mut self.in_flight) {
            let number = usize::from(to.port()) - 1;
            self.traffic[number] += datagram.len();
            self.codec.decode(&datagram, &mut messages).unwrap();
            let core = &mut self.cores[number];
            core.set_time(self.now);
            let actions = messages.drain(..).flat_map(|it| core.handle_message(addr(from), it));
            let actions: Vec<_> = actions.collect();
            self.send(number, &actions);
        }
        for number in 0..self.cores.len() {
            if self.cores[number].next_timeout().is_some_and(|due| due <= self.now) {
                let actions = self.cores[number].handle_timeout(self.now);
                self.send(number, &actions);
            }
        }
    }

    /// Runs until the cores from the number `first` on list all others. Returns the time.
    fn converge(&mut self, first: usize) -> Duration {
        let (started, count) = (self.now, self.cores.len());
        while self.cores[first..].iter().any(|core| core.cluster_size() < count) {
            assert!(self.now - started < Duration::from_secs(90), "the views still differ");
            self.step();
        }
        self.now - started
    }

    /// Runs for this time. Returns the bytes that the last core has sent and received since the
    /// last call.
    fn run(&mut self, time: Duration) -> usize {
        let end = self.now + time;
        while self.now < end {
            self.step();
        }
        self.traffic.last_mut().map_or(0, std::mem::take)
    }
}

/// Later times come from `set_time`.
struct StartTime(Instant);

impl swim_core::Clock for StartTime {
    fn now(&self) -> Instant {
        self.0
    }
}

#[test]
fn three_hundred_cores_converge_under_loss() {
    if skip_unless_sweep() {
        return;
    }
    const WINDOW: Duration = Duration::from_secs(10);
    let mut cluster = Cluster::new(1);
    for _ in 0..300 {
        cluster.start();
        cluster.step();
    }
    let converged = cluster.converge(0);
    println!("300 cores list each other {converged:?} after the last start");
    cluster.run(WINDOW);

    cluster.start();
    let learned = cluster.converge(300);
    let until_learned = cluster.run(Duration::ZERO);
    let known = learned + cluster.converge(0);
    let in_all = until_learned + cluster.run(WINDOW.saturating_sub(known));
    println!("a late joiner lists all after {learned:?}, and all list it after {known:?}");
    println!("its bytes: {until_learned} until then, {in_all} in {WINDOW:?}");
    assert!(known < WINDOW && in_all < 25_000);
}
