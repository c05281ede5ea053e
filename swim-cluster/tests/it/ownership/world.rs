//! A cluster whose members run a job for the lead and for each shard, and a record of those jobs.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::{Fate, Group, Lost, Node, NodeBuilder, Options, Shards};
use swim_transport::{Faults, Faulty, MemoryTransport, Network};
use tokio::time::{Instant, sleep};

use crate::support::{addr, node_builder};

pub(super) const SHARDS: u32 = 64;
pub(super) const SECOND: Duration = Duration::from_secs(1);
/// The number of the leader's job. Those of the shards come before it.
const LEAD: usize = SHARDS as usize;

/// The times in which a job ran on no member, and on several.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Times {
    pub(super) none: Duration,
    pub(super) several: Duration,
}

impl Times {
    pub(super) fn max(self, other: Self) -> Self {
        Self { none: self.none.max(other.none), several: self.several.max(other.several) }
    }
}

#[derive(Clone)]
struct Job {
    running: u32,
    since: Instant,
    times: Times,
}

impl Job {
    fn add(&mut self, step: i32) {
        match self.running {
            0 => self.times.none += self.since.elapsed(),
            1 => {}
            _ => self.times.several += self.since.elapsed(),
        }
        self.running = self.running.strict_add_signed(step);
        self.since = Instant::now();
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Gain {
    pub(super) member: u8,
    pub(super) id: u32,
    pub(super) previous: Option<(String, Fate)>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Loss {
    pub(super) member: u8,
    pub(super) id: u32,
    pub(super) cause: Lost,
}

struct Record {
    jobs: Vec<Job>,
    gains: Vec<Gain>,
    losses: Vec<Loss>,
}

/// Counts as running until it is dropped.
async fn work(record: Arc<Mutex<Record>>, job: usize) {
    struct Running(Arc<Mutex<Record>>, usize);

    impl Drop for Running {
        fn drop(&mut self) {
            self.0.lock().unwrap().jobs[self.1].add(-1);
        }
    }

    record.lock().unwrap().jobs[job].add(1);
    let _running = Running(record, job);
    pending::<()>().await;
}

pub(super) struct World {
    pub(super) network: Network,
    pub(super) members: BTreeMap<u8, (Node, Shards)>,
    pub(super) faults: Vec<Faults>,
    /// Whether further members start in standby, and end it after their join.
    pub(super) uses_standby: bool,
    pub(super) group: Group,
    seed: u64,
    starts: u32,
    record: Arc<Mutex<Record>>,
}

impl World {
    pub(super) fn empty(group: Group, seed: u64) -> Self {
        let job = Job { running: 0, since: Instant::now(), times: Times::default() };
        let record = Record { jobs: vec![job; LEAD + 1], gains: Vec::new(), losses: Vec::new() };
        Self {
            network: Network::new(),
            members: BTreeMap::new(),
            faults: Vec::new(),
            uses_standby: false,
            group,
            seed,
            starts: 0,
            record: Arc::new(record.into()),
        }
    }

    /// Starts a group of this size, and clears the record once each job runs.
    pub(super) async fn settled(size: u8, seed: u64) -> Self {
        Self::settled_as(Group::of(size.into()), size, seed).await
    }

    /// Like [`settled`](Self::settled), with this many members of any group.
    pub(super) async fn settled_as(group: Group, size: u8, seed: u64) -> Self {
        let mut world = Self::empty(group, seed);
        for number in 1..=size {
            world.start(number).await;
        }
        sleep(20 * SECOND + Duration::from_millis(seed % 10 * 137)).await;
        world.assert_settled();
        world.take_times();
        world.take_changes();
        world
    }

    /// Builds a member with the default timing. Its packets take 2 to 10 ms.
    pub(super) fn builder(&mut self, number: u8) -> NodeBuilder<Faulty<MemoryTransport>> {
        self.starts += 1;
        let seed = self.seed * 1_000 + u64::from(self.starts);
        self.network.set_delay(addr(number), Duration::from_millis(2 + seed * 7 % 9));
        let transport = Faulty::new(self.network.bind(addr(number)).unwrap(), seed);
        self.faults.push(transport.faults());
        let options = Options { seed: Some(seed), boot_epoch: self.starts, ..Options::lan() };
        let seeds = (1..=3).filter(|_| self.starts > 1).map(|it| addr(it).to_string());
        node_builder().name(name(number)).options(options).join(seeds).transport(transport)
    }

    /// Starts a member that runs no job.
    pub(super) async fn start_idle(&mut self, number: u8) -> (Node, Shards) {
        let node = self.builder(number).standby(self.uses_standby).spawn().await.unwrap();
        let shards = node.shards(SHARDS, self.group.clone());
        node.joined().await.unwrap();
        node.set_standby(false).await.unwrap();
        self.members.insert(number, (node.clone(), shards.clone()));
        (node, shards)
    }

    pub(super) async fn start(&mut self, member: u8) {
        _ = self.start_idle(member).await;
        self.run_jobs(member);
    }

    /// Makes the calls on a node that has joined without them.
    pub(super) fn call(&mut self, member: u8, node: &Node) {
        self.members.insert(member, (node.clone(), node.shards(SHARDS, self.group.clone())));
        self.run_jobs(member);
    }

    fn run_jobs(&self, member: u8) {
        let (node, shards) = self.members[&member].clone();
        let (group, record) = (self.group.clone(), Arc::clone(&self.record));
        tokio::spawn(async move { node.lead(group, || work(Arc::clone(&record), LEAD)).await });
        let record = Arc::clone(&self.record);
        tokio::spawn(async move {
            while let Ok(shard) = shards.gained().await {
                let (record, id) = (Arc::clone(&record), shard.id());
                let previous = shard.previous().map(|(owner, fate)| (owner.to_string(), fate));
                record.lock().unwrap().gains.push(Gain { member, id, previous });
                tokio::spawn(async move {
                    let cause =
                        shard.run(work(Arc::clone(&record), id as usize)).await.unwrap_err();
                    record.lock().unwrap().losses.push(Loss { member, id, cause });
                });
            }
        });
    }

    pub(super) fn remove(&mut self, number: u8) -> Node {
        self.members.remove(&number).unwrap().0
    }

    pub(super) async fn drain(&mut self, number: u8) {
        self.members[&number].1.drain().await.unwrap();
        self.remove(number).leave().await.unwrap();
    }

    /// Cuts the members up to `last` off from the others.
    pub(super) fn split(&self, last: u8) {
        for one in 1..=last {
            (last + 1..=40).for_each(|other| self.network.cut(addr(one), addr(other)));
        }
    }

    /// Lets the members up to `last` receive from the others, but not send to them.
    pub(super) fn mute(&self, last: u8) {
        for one in 1..=last {
            (last + 1..=40).for_each(|other| self.network.cut_one_way(addr(one), addr(other)));
        }
    }

    pub(super) fn held(&self, number: u8) -> Vec<u32> {
        (0..SHARDS).filter(|id| self.members[&number].1.holds(*id)).collect()
    }

    pub(super) fn take_changes(&self) -> (Vec<Gain>, Vec<Loss>) {
        let mut record = self.record.lock().unwrap();
        (std::mem::take(&mut record.gains), std::mem::take(&mut record.losses))
    }

    /// Returns the times of the leader's job, and the worst ones of any shard.
    pub(super) fn take_times(&self) -> [Times; 2] {
        let mut record = self.record.lock().unwrap();
        let times = Vec::from_iter(record.jobs.iter_mut().map(|job| {
            job.add(0);
            std::mem::take(&mut job.times)
        }));
        [times[LEAD], times[..LEAD].iter().copied().fold(Times::default(), Times::max)]
    }

    #[track_caller]
    pub(super) fn assert_each_job_runs_once(&self) {
        let running = Vec::from_iter(self.record.lock().unwrap().jobs.iter().map(|it| it.running));
        assert_eq!(running, [1; LEAD + 1], "seed {}", self.seed);
    }

    /// Each job runs once, and all members name the owners of the ring.
    #[track_caller]
    pub(super) fn assert_settled(&self) {
        self.assert_each_job_runs_once();
        for (node, shards) in self.members.values() {
            let ring = node.members().ring();
            for id in 0..SHARDS {
                let owner = shards.owner(id).unwrap();
                assert_eq!(Some(owner.name()), ring.owner(id.to_be_bytes()));
                assert_eq!(shards.holds(id), owner.name() == node.name());
            }
        }
    }
}

pub(super) fn name(number: u8) -> String {
    format!("n{number:02}")
}
