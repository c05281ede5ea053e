//! The metrics of the live calls of `lead` and `shards`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};

use crate::util::lock;

/// Maximum number of different sets of labels in a process. Further calls have no metrics.
const MAX_LABEL_SETS: usize = 4_096;

type Labels = &'static [(&'static str, &'static str)];

/// The state of one call at its last check.
#[derive(Debug, Default)]
pub(crate) struct CallStatus {
    name: Option<Arc<str>>,
    /// `None` for a job.
    shards: Option<u32>,
    pub(crate) has_quorum: AtomicBool,
    /// The shards that the program holds, or 1 while the node leads.
    pub(crate) held: AtomicUsize,
}

impl CallStatus {
    pub(crate) fn new(name: Option<Arc<str>>, shards: Option<u32>) -> Self {
        Self { name, shards, ..Self::default() }
    }

    /// The labels of a public `Metric` are static. So each set is allocated once, and never freed.
    fn labels(&self) -> Option<Labels> {
        static SETS: Mutex<BTreeSet<Labels>> = Mutex::new(BTreeSet::new());
        let count = self.shards.map(|count| count.to_string());
        let call = if count.is_some() { "shards" } else { "lead" };
        let mut labels = vec![("call", call), ("group", self.name.as_deref().unwrap_or_default())];
        labels.extend(count.as_deref().map(|count| ("count", count)));
        let mut sets = lock(&SETS);
        let known = sets.iter().copied().find(|it| *it == labels);
        if known.is_some() || sets.len() >= MAX_LABEL_SETS {
            return known;
        }
        let leak = |(label, value): (&'static str, &str)| (label, &*value.to_owned().leak());
        let labels = &*Vec::from_iter(labels.into_iter().map(leak)).leak();
        sets.insert(labels);
        Some(labels)
    }
}

/// The state of all calls that have the same labels.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CallValues {
    pub(super) labels: Labels,
    pub(super) has_shards: bool,
    pub(super) has_quorum: bool,
    pub(super) held: usize,
}

impl CallValues {
    /// Merges calls with equal labels, because Prometheus rejects a repeated series.
    pub(crate) fn read<'a>(calls: impl Iterator<Item = &'a CallStatus>) -> Vec<Self> {
        let mut merged = BTreeMap::new();
        for (call, labels) in calls.filter_map(|call| Some((call, call.labels()?))) {
            let empty =
                Self { labels, has_shards: call.shards.is_some(), has_quorum: true, held: 0 };
            let values = merged.entry(labels).or_insert(empty);
            values.has_quorum &= call.has_quorum.load(Relaxed);
            values.held += call.held.load(Relaxed);
        }
        merged.into_values().collect()
    }
}
