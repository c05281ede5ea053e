//! The keys of four members on a faulty network. The last one joins late, and fetches pages.

mod frames;
mod pager;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_core::EventKind;
use swim_kv::{Batch, Limits, Snapshot};
use swim_node::extension::Context;
use swim_node::{Config, Event, Extension as _, NodeCore};

use crate::network::{self, Cluster, SECOND, addr};
use crate::source::Source;
use pager::Pager;

const NAMES: [&str; 4] = ["n0", "n1", "n2", "n3"];
const JOINER: usize = NAMES.len() - 1;
const MAX_STEPS: usize = 128;
/// Bytes for one member and for all. With the wide limits, all copies fit.
const WIDE_LIMITS: (usize, usize) = (40_000, 160_000);
const TIGHT_LIMITS: (usize, usize) = (256, 400);
/// Each write sets this key to its position in [`Run::versions`].
const SERIAL: &str = "serial";
const RECOVERY: Duration = Duration::from_secs(90);

type Map = BTreeMap<String, Vec<u8>>;

#[derive(Default)]
struct Process {
    own: Map,
    /// The serial number of its latest copy of each member.
    seen: [usize; NAMES.len()],
    has_left: bool,
}

struct Run {
    cluster: Cluster,
    start: Instant,
    limits: (usize, usize),
    processes: [Process; NAMES.len()],
    /// All versions that were written, with their owners.
    versions: Vec<(usize, Map)>,
    has_forgery: bool,
    has_death: bool,
    restarts: u32,
}

/// Lets members write, leave and restart, and passes forged frames to them.
///
/// # Panics
/// The own keys of a member change without a write, or its copies exceed a limit. Until a frame is
/// forged, also:
/// - A copy is no version that its owner had, or an older one than before.
/// - The late member is synced, and lacks keys from before its join.
/// - After the faults, a member is not synced or has an old copy.
pub fn kv(bytes: &[u8]) {
    let source = &mut Source::new(bytes);
    let mut run = Run::new(source);
    // The recovery takes longer than most inputs.
    let recovers = source.below(8) == 1;
    for _ in 0..MAX_STEPS {
        run.check();
        if source.is_empty() {
            break;
        }
        run.step(source);
    }
    if recovers {
        run.recover();
    }
    run.cluster.assert_no_panics();
}

fn config(number: usize, (member, total): (usize, usize), source: &mut Source<'_>) -> Config {
    let (mut config, choice) = (network::config(number), source.below(256));
    let limits = Limits::default().per_member(member).in_all(total);
    config.extensions.push(Box::new(Pager::new(limits, 1 + choice % 4)));
    config.links = choice / 4 % 4 != 3;
    if choice >= 128 {
        config.metadata.insert("zone".to_owned(), (choice / 32).to_string());
    }
    config
}

fn is_equal(copy: Option<&Snapshot>, map: &Map) -> bool {
    let entries = map.iter().map(|(key, value)| (key.as_str(), value.as_slice()));
    copy.into_iter().flat_map(Snapshot::iter).eq(entries)
}

impl Run {
    fn new(source: &mut Source<'_>) -> Self {
        let limits = if source.below(4) == 3 { TIGHT_LIMITS } else { WIDE_LIMITS };
        let cluster = Cluster::unconnected((0..JOINER).map(|it| config(it, limits, source)));
        let (processes, versions, has_forgery, has_death, restarts) = Default::default();
        let start = cluster.now;
        let mut run =
            Self { cluster, start, limits, processes, versions, has_forgery, has_death, restarts };
        (0..JOINER).for_each(|number| run.write(number, source));
        run.cluster.run(3 * SECOND);
        let joiner = NodeCore::new(config(JOINER, limits, source), run.cluster.now);
        run.cluster.nodes.push(joiner.expect("valid settings"));
        run
    }

    fn with_pager<R>(
        &mut self,
        number: usize,
        call: impl FnOnce(&mut Pager, &mut Context<'_>) -> R,
    ) -> R {
        let result = self.cluster.nodes[number].with_extension(self.cluster.now, call);
        result.expect("the extension does not panic")
    }

    fn step(&mut self, source: &mut Source<'_>) {
        let choice = source.below(64);
        let number = choice % NAMES.len();
        match choice / NAMES.len() {
            0..=2 => self.write(number, source),
            3 => {
                let from = NAMES[(number + 1 + source.below(JOINER)) % NAMES.len()].into();
                self.has_forgery = true;
                self.with_pager(number, |pager, cx| {
                    let frame = frames::forge(cx, &pager.received, source);
                    if cx.peers().contains(&from) {
                        pager.replicator.on_frame(cx, &from, &frame);
                    }
                });
            }
            // The seed stays, so that the cluster can always come together.
            4 if number > 0 && source.flag() => {
                self.processes[number].has_left = true;
                self.cluster.nodes[number].leave(self.cluster.now);
            }
            4 if number > 0 => self.restart(number, source),
            _ => self.cluster.disturb(source),
        }
    }

    fn restart(&mut self, number: usize, source: &mut Source<'_>) {
        let mut config = config(number, self.limits, source);
        self.restarts += 1;
        config.started += self.cluster.now - self.start + self.restarts * SECOND;
        config.secret = Some(u128::from(self.restarts).to_le_bytes());
        config.seeds.push(addr(1).to_string());
        self.cluster.restart(number, config);
        self.processes[number] = Process::default();
    }

    fn write(&mut self, number: usize, source: &mut Source<'_>) {
        let (mut batch, mut map) = (Batch::default(), self.processes[number].own.clone());
        let (serial, choice) = (self.versions.len() as u8, source.below(32));
        let key = (choice % 4).to_string();
        batch.remove(&key);
        map.remove(&key);
        let length = [0, 60, 200, 1_100, 3_000, 20_000].get(choice / 4);
        let entry = length.map(|length| (key, vec![serial; *length]));
        for (key, value) in entry.into_iter().chain([(SERIAL.to_owned(), vec![serial])]) {
            batch.set(&key, &value);
            map.insert(key, value);
        }
        if self.with_pager(number, |pager, cx| pager.replicator.write(cx, batch)).is_ok() {
            self.versions.push((number, map.clone()));
            self.processes[number].own = map;
        }
    }

    fn check(&mut self) {
        self.cluster.take_outputs();
        self.cluster.sent.clear();
        for (_, event) in self.cluster.events.drain(..) {
            self.has_death |= matches!(event, Event::Member(it) if it.kind == EventKind::Died);
        }
        (0..NAMES.len()).for_each(|number| self.check_copies(number));
        let has_lost_keys =
            self.has_death || self.restarts > 0 || self.processes.iter().any(|it| it.has_left);
        if !has_lost_keys && !self.has_forgery && self.limits == WIDE_LIMITS {
            self.with_pager(JOINER, |Pager { replicator, .. }, cx| {
                let has_all = NAMES[..JOINER].iter().all(|it| replicator.copies().of(it).is_some());
                assert!(
                    has_all || !replicator.is_synced() || cx.peers().is_empty(),
                    "synced early"
                );
            });
        }
    }

    fn check_copies(&mut self, number: usize) {
        let copies = self.with_pager(number, |pager, _| pager.replicator.copies().clone());
        let (process, (member, total)) = (&mut self.processes[number], self.limits);
        let sizes = || copies.iter().map(|(_, snapshot)| snapshot.size());
        assert!(sizes().all(|size| size <= member) && sizes().sum::<usize>() <= total);
        assert!(is_equal(copies.of(NAMES[number]), &process.own), "the own keys have changed");
        if self.has_forgery {
            return;
        }
        for (owner, name) in NAMES.iter().enumerate() {
            let Some(copy) = copies.of(name).filter(|copy| !copy.is_empty()) else { continue };
            let serial = usize::from(copy.get(SERIAL).expect("a whole version")[0]);
            let (writer, map) = &self.versions[serial];
            assert!(*writer == owner && is_equal(Some(copy), map), "{name} had no such version");
            assert!(serial >= process.seen[owner], "n{number} has an older version of {name}");
            process.seen[owner] = serial;
        }
    }

    fn recover(&mut self) {
        self.cluster.run(RECOVERY);
        self.check();
        if self.has_forgery {
            return;
        }
        let running = Vec::from_iter((0..NAMES.len()).filter(|it| !self.processes[*it].has_left));
        for &number in &running {
            let (is_synced, copies) = self.with_pager(number, |Pager { replicator, .. }, _| {
                (replicator.is_synced(), replicator.copies().clone())
            });
            // A member whose peers have all died waits for their return.
            assert!(is_synced || self.has_death && running.len() < NAMES.len(), "n{number} waits");
            for &owner in &running {
                let is_current = is_equal(copies.of(NAMES[owner]), &self.processes[owner].own);
                assert!(is_current || self.limits == TIGHT_LIMITS, "n{number} is behind n{owner}");
            }
        }
    }
}
