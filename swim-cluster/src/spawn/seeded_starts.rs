//! Raises the boot epoch of a node that a test restarts with the same seed and epoch.
//!
//! Such a node would repeat the bytes of its previous run, so no member could distinguish the
//! runs.
//! A clock or a random number would make the test unrepeatable. Therefore the starts are recorded
//! for each thread: a repeatable test has one thread, but turmoil gives each run a new runtime.
//!
//! The record ends with its cluster, so that the next test on the thread gets the same epochs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, Weak};

use swim_node::Config;
use tokio::sync::mpsc::{Sender, WeakSender};

use crate::calls::Command;
use crate::util::lock;

thread_local! {
    /// The nodes own the record, so that it is freed with the last of them.
    static RECORD: RefCell<Weak<Mutex<Record>>> = RefCell::default();
}

/// Hash of a node's cluster, name and seed.
type MemberHash = u64;

#[derive(Default)]
struct Record {
    running: BTreeMap<MemberHash, WeakSender<Command>>,
    used_epochs: BTreeSet<(MemberHash, u32)>,
}

impl Record {
    fn of_this_thread() -> Arc<Mutex<Self>> {
        let record = RECORD.with_borrow(Weak::upgrade).unwrap_or_default();
        RECORD.set(Arc::downgrade(&record));
        record
    }

    fn unused_epoch(&mut self, member: MemberHash, mut epoch: u32) -> u32 {
        self.running.retain(|_, node| node.upgrade().is_some_and(|it| !it.is_closed()));
        // A member that still runs is not restarted: the test has begun another cluster.
        if self.running.is_empty() || self.running.contains_key(&member) {
            *self = Self::default();
        }
        while self.used_epochs.contains(&(member, epoch)) {
            epoch += 1;
        }
        epoch
    }
}

/// One start of a node whose user has set the boot epoch. Keep it for the life of the node.
pub(crate) struct Start {
    record: Arc<Mutex<Record>>,
    member: MemberHash,
    epoch: u32,
}

impl Start {
    /// Gives a node with a seed an epoch that it has not used in its cluster. Returns `None` if the
    /// epoch comes from the system time.
    pub(crate) fn choose_epoch(config: &mut Config) -> Option<Self> {
        if config.options.boot_epoch == 0 {
            return None;
        }
        let identity = (&config.cluster, &config.name, config.options.seed);
        let member = BuildHasherDefault::<DefaultHasher>::new().hash_one(identity);
        let record = Record::of_this_thread();
        let unused = lock(&record).unused_epoch(member, config.options.boot_epoch);
        // A data directory raises the epoch itself.
        if config.options.seed.is_some() && config.stored.is_none() {
            config.options.boot_epoch = unused;
        }
        Some(Self { record, member, epoch: config.boot_epoch() })
    }

    /// Records that the node runs, until its channel for commands is closed.
    pub(crate) fn record(&self, commands: &Sender<Command>) {
        let mut record = lock(&self.record);
        record.running.insert(self.member, commands.downgrade());
        record.used_epochs.insert((self.member, self.epoch));
    }
}
