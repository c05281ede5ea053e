//! Requests and links between two members, on a faulty network and beside a lying third member.

mod forgery;
mod ledger;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use swim_core::MemberId;
use swim_node::extension::{Context, Extension, ExtensionId, Transfer};
use swim_node::{Config, Event, MAX_REQUEST_PAYLOAD};

use crate::faults::{damage, pause};
use crate::network::{self, Cluster, SECOND, addr};
use crate::security::Security;
use crate::source::Source;
use forgery::{LIAR, Liar};
use ledger::{Ledger, payload, serial_of};

const MAX_STEPS: usize = 200;
/// Bytes after which all further payloads are short, so that no input is slow.
const MAX_BYTES: usize = 5 << 20;
/// Longer than any request of the input, and than the timeouts of a link.
const RECOVERY: Duration = Duration::from_secs(70);

/// Sends and receives frames by stream.
#[derive(Default)]
struct Courier {
    received: BTreeSet<usize>,
}

impl Extension for Courier {
    fn id(&self) -> ExtensionId {
        ExtensionId::new("courier")
    }

    fn on_frame(&mut self, _: &mut Context<'_>, from: &MemberId, frame: &[u8]) {
        if *from != name(LIAR) {
            self.received.insert(serial_of(frame));
        }
    }
}

fn name(number: usize) -> MemberId {
    format!("n{number}").into()
}

struct Run {
    cluster: Cluster,
    start: Instant,
    security: Security,
    ledger: Ledger,
    /// The frames of the couriers, each with its receiver unless that has restarted.
    transfers: Vec<(Option<usize>, Transfer)>,
    has_left: [bool; 2],
    restarts: u32,
    bytes_left: usize,
}

/// Lets two members send requests and frames of all sizes, answer them, leave and restart.
///
/// # Panics
/// - A process runs a request twice, or one that was meant for another member.
/// - A request ends twice, after its deadline, or with a result that no handler gave.
/// - A payload arrives changed, or a frame is acknowledged and has not arrived.
/// - After the faults, a transfer stays under way or a new request fails.
pub fn requests(bytes: &[u8]) {
    let source = &mut Source::new(bytes);
    let security = Security::choose(source);
    let cluster = Cluster::new((0..=LIAR).map(|number| config(number, security, source)));
    let mut run = Run {
        start: cluster.now,
        cluster,
        security,
        ledger: Ledger::default(),
        transfers: Vec::new(),
        has_left: [false; 2],
        restarts: 0,
        // Without optimization, ciphers are slow.
        bytes_left: if security == Security::SharedKey { MAX_BYTES / 32 } else { MAX_BYTES },
    };
    // The recovery takes longer than most inputs.
    let recovers = source.below(8) == 1;
    for _ in 0..MAX_STEPS {
        if source.is_empty() {
            break;
        }
        run.step(source);
        run.check();
    }
    if recovers {
        run.recover();
    }
    run.cluster.assert_no_panics();
}

fn config(number: usize, security: Security, source: &mut Source<'_>) -> Config {
    let mut config = network::config(number);
    (config.requests, config.links) = (number != LIAR, source.below(4) != 3);
    config.extensions.push(Box::new(Courier::default()));
    if number == LIAR {
        config.extensions.push(Box::new(Liar::default()));
    }
    security.require(&mut config);
    config
}

impl Run {
    /// Returns a length near a limit: of a datagram, of a size class, or of a request.
    fn length(&mut self, source: &mut Source<'_>) -> usize {
        let limit = match source.byte() {
            255 => MAX_REQUEST_PAYLOAD,
            254 => 128 << 10,
            other => [255, 255, 600, 1_300, 3_000, 8_300, 30_000][usize::from(other % 7)],
        };
        let length = (limit - source.below(256)).min(self.bytes_left);
        self.bytes_left -= length;
        length
    }

    fn step(&mut self, source: &mut Source<'_>) {
        let (choice, now) = (source.below(64), self.cluster.now);
        let number = choice % 2;
        match choice / 2 {
            0..=3 => {
                let to = source.choose(&[1 - number, 1 - number, LIAR, number]);
                // A burst overflows the window of its receiver.
                let count = if source.byte() == 255 && self.ledger.len() < 200 { 70 } else { 1 };
                let (timeout, size) = (4 * pause(source), source.take(2));
                for _ in 0..count {
                    let length = self.length(&mut Source::new(size));
                    self.ledger.request(&mut self.cluster, number, to, length, timeout);
                }
            }
            4..=6 => {
                let (count, size) = (source.choose(&[1, 1, 1, 70]), source.take(2));
                let choices = source.take(2);
                for _ in 0..count.min(self.ledger.running()) {
                    let length = self.length(&mut Source::new(size));
                    self.ledger.respond(&mut self.cluster, length, &mut Source::new(choices));
                }
            }
            7 => self.ledger.cancel(&mut self.cluster, source),
            8 | 9 => {
                let (to, frame) = (1 - number, payload(self.transfers.len(), self.length(source)));
                let transfer = self.cluster.nodes[number]
                    .with_extension(now, |_: &mut Courier, cx| {
                        cx.start_transfer(&name(to), &frame)
                    });
                self.transfers.extend(transfer.and_then(Result::ok).map(|it| (Some(to), it)));
            }
            10 => {
                if let Some(index) = source.pick(self.transfers.len()) {
                    self.transfers[index].1.cancel();
                }
            }
            11..=13 => forgery::forge(&mut self.cluster, &name(number), source),
            14 => match source.below(4) {
                0 => self.restart(number, source),
                1 => {
                    self.has_left[number] = true;
                    self.cluster.nodes[number].leave(now);
                }
                _ => self.cluster.nodes[number].close_idle_links(now),
            },
            15 if self.security == Security::SharedKey => self.tamper(source),
            _ => self.cluster.disturb(source),
        }
    }

    /// Changes, drops, repeats or reorders the packets of a link. Encryption must detect that.
    fn tamper(&mut self, source: &mut Source<'_>) {
        let Some(index) = source.pick(self.cluster.links.len()) else { return };
        let packets = &mut self.cluster.links[index].in_flight;
        let Some(at) = source.pick(packets.len()) else { return };
        match source.below(4) {
            0 => _ = packets.remove(at),
            1 => packets.push_back(packets[at].clone()),
            2 => packets.swap(0, at),
            _ => damage(&mut packets[at], source),
        }
    }

    fn restart(&mut self, number: usize, source: &mut Source<'_>) {
        let mut config = config(number, self.security, source);
        self.restarts += 1;
        config.started += self.cluster.now - self.start + (3 + self.restarts) * SECOND;
        config.secret = Some(u128::from(self.restarts).to_le_bytes());
        config.seeds = vec![addr(LIAR).to_string()];
        self.cluster.restart(number, config);
        self.ledger.end_process(number);
        self.has_left[number] = false;
        for (to, _) in &mut self.transfers {
            to.take_if(|to| *to == number);
        }
    }

    fn check(&mut self) {
        let Self { cluster, ledger, transfers, .. } = self;
        cluster.wait(Duration::ZERO);
        cluster.take_outputs();
        cluster.sent.clear();
        for (number, event) in std::mem::take(&mut cluster.events) {
            match event {
                Event::Request(request) => {
                    let is_forged = request.from == name(LIAR);
                    ledger.handle_request(number, request, is_forged);
                }
                Event::Response(id, result) => ledger.handle_response(number, id, result),
                _ => {}
            }
        }
        ledger.assert_none_overdue(cluster.now, self.has_left);
        for (serial, (to, transfer)) in transfers.iter_mut().enumerate() {
            if let Some(to) = to.take_if(|_| transfer.has_arrived()) {
                let has_arrived = cluster.nodes[to]
                    .with_extension(cluster.now, |it: &mut Courier, _| {
                        it.received.contains(&serial)
                    });
                assert!(has_arrived == Some(true) || self.has_left[to], "frame {serial} is lost");
            }
        }
    }

    fn run(&mut self, time: Duration) {
        self.cluster.run(time);
        self.check();
    }

    fn recover(&mut self) {
        self.run(RECOVERY);
        if self.has_left.contains(&true) {
            return;
        }
        assert!(!self.transfers.iter().any(|(_, transfer)| transfer.is_under_way()));
        assert!(self.cluster.links.is_empty(), "an idle link stays open");
        for (from, length) in [(0, 100), (1, 100), (0, 10_000), (1, 10_000)] {
            let serial = self.ledger.len();
            self.ledger.request(&mut self.cluster, from, 1 - from, length, 10 * SECOND);
            self.run(SECOND / 2);
            self.ledger.respond(&mut self.cluster, length, &mut Source::new(&[]));
            self.run(SECOND / 2);
            self.ledger.assert_answered(serial);
        }
    }
}
