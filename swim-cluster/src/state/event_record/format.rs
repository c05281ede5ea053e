//! The contents of `events.state`, and the proof that they are complete.
//!
//! The file has the frames of the state file. Each is an [`Entry`], and only the first has a
//! [`Run`].

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use prost::Message;
use swim_core::Stamp;
use swim_core::internal::FormerRun;

use crate::state::frame::{self, HEADER};

const ENTRY: u8 = 1;
/// Number of latest event IDs that are kept. The next run fetches that many events again.
const MAX_IDS: usize = 1_024;
/// Number of boot epochs that are kept. A seed knows an older one only after as many failed starts.
const MAX_EPOCHS: usize = 64;
/// Greatest difference between the expected and the real time of the file's last change.
pub(super) const TOLERANCE: Duration = Duration::from_millis(100);

/// One write. Its times are Unix times in microseconds.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Entry {
    #[prost(message, optional, tag = "1")]
    pub(super) run: Option<Run>,
    /// The time that the file system is expected to give this write.
    #[prost(uint64, tag = "2")]
    pub(super) changed: u64,
    /// Whether the node has stopped, and has synced all that it has delivered.
    #[prost(bool, tag = "3")]
    pub(super) is_closed: bool,
    /// The last time at which the node was known to receive events.
    #[prost(uint64, tag = "4")]
    pub(super) active: u64,
    /// See [`History::id`].
    #[prost(uint64, tag = "5")]
    pub(super) history: u64,
    /// See [`History::above`].
    #[prost(uint64, optional, tag = "6")]
    pub(super) above: Option<u64>,
    /// The Lamport times and the random numbers of further event IDs.
    #[prost(uint64, repeated, tag = "7")]
    pub(super) ltimes: Vec<u64>,
    #[prost(fixed64, repeated, tag = "8")]
    pub(super) ids: Vec<u64>,
}

/// The run that writes the file.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Run {
    /// See [`History::epochs`].
    #[prost(uint32, repeated, tag = "1")]
    pub(super) epochs: Vec<u32>,
    /// The ID of the host's boot, if the system has one and events are written before they begin.
    #[prost(string, optional, tag = "2")]
    pub(super) boot: Option<String>,
    /// See [`identity`].
    #[prost(uint64, tag = "3")]
    pub(super) file: u64,
}

/// The events that a sequence of runs has delivered, without a gap in their records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct History {
    /// The time at which the first of these runs started.
    pub(super) id: u64,
    /// The Lamport time above which `events` is complete. `None` before the first join.
    pub(super) above: Option<u64>,
    /// See [`Entry::active`].
    pub(super) active: u64,
    /// The boot epochs of the first and of the latest runs, ascending.
    pub(super) epochs: Vec<u32>,
    /// The latest events, each with the time at which it was added.
    events: BTreeMap<Stamp, u64>,
}

pub(super) fn unix_micros(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_micros() as u64)
}

/// Returns the time between two Unix times. The clock may have been set back a little.
pub(super) fn distance(one: u64, other: u64) -> Duration {
    Duration::from_micros(one.abs_diff(other))
}

/// Returns a number that differs for a copy of the file, and the time of its last change. On Unix,
/// no program can give that time an earlier value.
pub(super) fn identity(file: &Metadata) -> (u64, u64) {
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt as _;
        let micros = file.ctime().saturating_mul(1_000_000) + file.ctime_nsec() / 1_000;
        (file.ino(), micros.max(0).cast_unsigned())
    }
    #[cfg(not(unix))]
    (file.created().map_or(0, unix_micros), file.modified().map_or(0, unix_micros))
}

impl History {
    pub(super) fn starting_at(now: u64) -> Self {
        Self { id: now, active: now, ..Self::default() }
    }

    /// Turns this into the `new` history. The IDs stay, because those events must not repeat
    /// either.
    pub(super) fn restart(&mut self, new: &Self) {
        (self.id, self.above, self.active) = (new.id, new.above, new.active);
        self.epochs.clone_from(&new.epochs);
    }

    pub(super) fn add_run(&mut self, epoch: u32) {
        if self.epochs.len() >= MAX_EPOCHS {
            self.epochs.remove(1);
        }
        self.epochs.push(epoch);
    }

    /// Adds an event at the time `now`, and drops those that the next run need not fetch.
    pub(super) fn add(&mut self, stamp: Stamp, now: u64) {
        self.events.insert(stamp, now);
        self.active = now;
        while let Some((&oldest, &added)) = self.events.first_key_value()
            && (self.events.len() > MAX_IDS || distance(added, now) > FormerRun::MAX_AGE)
        {
            self.events.remove(&oldest);
            self.above = self.above.map(|above| above.max(oldest.ltime));
        }
    }

    pub(super) fn stamps(&self) -> impl Iterator<Item = Stamp> {
        self.events.keys().copied()
    }

    /// Returns an entry with these events.
    pub(super) fn entry(&self, stamps: impl Iterator<Item = Stamp>) -> Entry {
        let (ltimes, ids) = stamps.map(|stamp| (stamp.ltime, stamp.id)).unzip();
        let Self { id: history, above, active, .. } = *self;
        Entry { history, above, active, ltimes, ids, ..Entry::default() }
    }
}

impl Entry {
    /// Returns the bytes of the entry. The first one begins with the file's header.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = if self.run.is_some() { HEADER.to_vec() } else { Vec::new() };
        frame::append(ENTRY, &self.encode_to_vec(), &mut bytes);
        bytes
    }
}

/// A file as a start finds it.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) history: History,
    /// `None` if the file is damaged.
    pub(super) run: Option<Run>,
    changed: u64,
    pub(super) is_closed: bool,
}

/// What a start knows beside the file's contents.
pub(super) struct Circumstances<'a> {
    pub(super) former_epoch: u32,
    pub(super) boot: Option<&'a str>,
    /// See [`identity`].
    pub(super) file: (u64, u64),
    pub(super) now: u64,
}

impl Contents {
    pub(super) fn parse(bytes: &[u8]) -> Self {
        let mut contents = Self::default();
        let damage = frame::scan(bytes, |kind, payload| {
            let Some(entry) = Entry::decode(payload).ok().filter(|_| kind == ENTRY) else { return };
            let Self { history, run, changed, is_closed } = &mut contents;
            for (&ltime, &id) in entry.ltimes.iter().zip(&entry.ids) {
                history.add(Stamp { ltime, id }, entry.active);
            }
            (history.id, history.active) = (entry.history, entry.active);
            history.above = history.above.max(entry.above);
            (*changed, *is_closed) = (entry.changed, entry.is_closed);
            if let Some(first) = entry.run {
                history.epochs.clone_from(&run.insert(first).epochs);
            }
        });
        // A kill does not tear so short a write, so the file was cut.
        contents.run.take_if(|_| damage.is_loss() || damage.torn > 0 || !bytes.starts_with(HEADER));
        contents
    }

    /// Checks that the next run may fetch the events that the file lacks.
    ///
    /// # Errors
    /// Returns the reason against it.
    pub(super) fn check(&self, found: &Circumstances<'_>) -> Result<(), &'static str> {
        let (file, changed) = found.file;
        let run = self.run.as_ref().ok_or("the record of its events is damaged")?;
        if run.epochs.last().is_none_or(|epoch| *epoch < found.former_epoch) {
            Err("its last run has not recorded its events")
        } else if run.file != file || distance(changed, self.changed) > TOLERANCE {
            Err("its data directory is a copy, or another program has changed the files")
        } else if self.is_closed && distance(found.now, self.history.active) > FormerRun::MAX_AGE {
            Err("it was down for over five minutes")
        } else if !self.is_closed && (run.boot.is_none() || run.boot.as_deref() != found.boot) {
            Err("its last run has not stopped gracefully, and its last writes may be lost")
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000_000;

    fn stamp(ltime: u64) -> Stamp {
        Stamp { ltime, id: !ltime }
    }

    /// Returns the file of a run that has delivered one event.
    fn file(is_closed: bool) -> Vec<u8> {
        let mut history = History { id: 3, above: Some(6), ..History::default() };
        let run = Some(Run { epochs: vec![9], boot: Some("first".to_owned()), file: 77 });
        let first = Entry { run, ..history.entry(history.stamps()) };
        history.add(stamp(7), MINUTE);
        let last = Entry { changed: MINUTE, is_closed, ..history.entry(history.stamps()) };
        [first.to_bytes(), last.to_bytes()].concat()
    }

    fn usual() -> Circumstances<'static> {
        Circumstances { former_epoch: 9, boot: Some("first"), file: (77, MINUTE), now: 2 * MINUTE }
    }

    #[test]
    fn only_a_complete_file_allows_a_fetch() {
        for (what, found, after_kill, after_stop) in [
            ("a restart", usual(), true, true),
            ("a reboot", Circumstances { boot: Some("second"), ..usual() }, false, true),
            ("no ID of the boot", Circumstances { boot: None, ..usual() }, false, true),
            ("a rollback", Circumstances { former_epoch: 10, ..usual() }, false, false),
            ("a moved copy", Circumstances { file: (78, MINUTE), ..usual() }, false, false),
            ("a copy in place", Circumstances { file: (77, 2 * MINUTE), ..usual() }, false, false),
            // The time of a kill is unknown, so only the ages of the events count.
            ("a long absence", Circumstances { now: 7 * MINUTE, ..usual() }, true, false),
        ] {
            let is_fetching = |is_closed| Contents::parse(&file(is_closed)).check(&found).is_ok();
            assert_eq!([false, true].map(is_fetching), [after_kill, after_stop], "{what}");
        }
    }

    #[test]
    fn damaged_file_allows_no_fetch() {
        for at in 0..file(true).len() {
            let mut bytes = file(true);
            bytes[at] ^= 1;
            assert!(Contents::parse(&bytes).check(&usual()).is_err(), "byte {at}");
            assert!(Contents::parse(&file(true)[..at]).check(&usual()).is_err(), "cut at {at}");
        }
    }

    #[test]
    fn dropped_ids_raise_the_bound() {
        let mut history = History { above: Some(0), ..History::default() };
        (1..=2_000).rev().for_each(|ltime| history.add(stamp(ltime), MINUTE));
        assert_eq!((history.above, history.stamps().next()), (Some(976), Some(stamp(977))));
        history.add(stamp(2_001), 7 * MINUTE);
        assert_eq!((history.above, history.stamps().count()), (Some(2_000), 1));
    }
}
