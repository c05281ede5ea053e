//! The file of the stored keys and values. A write is appended and synced, or changes nothing.
//!
//! The file has the [frames](frame) of the state file, one for each key that is set or removed. The
//! kind of a frame says whether it ends its write, so a crash never leaves half of a write. Values
//! are arbitrary bytes, so payloads are escaped: no part of a torn value can pass for a frame.
//!
//! Until a sync returns, the disk may store the blocks of a write in any order. So the last frame
//! says where its write began, and the last write of a file counts only if all of it is intact.
//! Earlier writes were confirmed, so damage to them costs only the damaged keys.
//!
//! A file that was cut ends like one with an unfinished write. So the first frame says how many
//! bytes are confirmed, and is overwritten after each sync. It needs no sync of its own, because a
//! former value is only too low.
//!
//! Unknown kinds and fields are skipped. Any other change of this format needs another file name,
//! because another header counts as damage.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use prost::Message;

use crate::error::state::StateError;
use crate::state::data_dir::DataDir;
use crate::state::directory_lock::is_at_path;
use crate::state::frame::{self, Damage};
use crate::state::store::{KEY_FILE, SLACK};
use crate::util::file::{self, Readers};

const HEADER: &[u8; frame::HEADER.len()] = b"SWIMKV\x00\x01";
/// Kind of a frame after which its write goes on.
const PART: u8 = 1;
/// Kind of the last frame of a write.
const END: u8 = 2;
/// Kind of the frame with the number of keys at the last compaction. A file with fewer writes has
/// lost its end. Release 0.12.0 has only this sign of a cut, and 0.11.0 stores none.
const COUNT: u8 = 3;
/// Kind of the first frame, which has the confirmed length of the file. Release 0.12.0 stores none.
const LENGTH: u8 = 4;
/// The keys of a member take at most 8 MiB when compacted, and so does one write.
const MAX_MEBIBYTES: u64 = 64;

/// Keys with their new values, or with `None` if they are removed.
pub(crate) type Changes = BTreeMap<String, Option<Vec<u8>>>;

#[derive(Clone, PartialEq, Message)]
struct ChangeBody {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", optional, tag = "2")]
    value: Option<Vec<u8>>,
    /// In an [`END`], the bytes of the earlier frames of its write. Release 0.11.0 stores none.
    #[prost(uint32, tag = "3")]
    earlier_bytes: u32,
}

/// A write that has failed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: io::Error,
    /// Whether the file may have the write all the same, until it is repaired.
    pub(crate) may_be_stored: bool,
}

/// The stored keys, on disk and in memory.
pub(crate) struct KeyFile {
    directory: DataDir,
    path: PathBuf,
    keys: BTreeMap<String, Vec<u8>>,
    /// `None` unless the file has exactly `keys`, and ends after a whole write.
    file: Option<File>,
    /// Current size of the file in bytes.
    length: u64,
    /// Size after the last compaction in bytes.
    compact: u64,
}

impl KeyFile {
    /// Reads the file, and keeps a copy if it is damaged. A missing file has no keys. O(bytes).
    pub(crate) fn read(directory: DataDir, path: PathBuf) -> Result<Self, StateError> {
        match directory.read(&path, || read_keys(&path)) {
            Ok(keys) => Ok(Self { directory, path, keys, file: None, length: 0, compact: 0 }),
            Err(source) => Err(StateError::Io { path, source }),
        }
    }

    pub(crate) fn path_in(directory: &Path) -> PathBuf {
        directory.join(KEY_FILE)
    }

    pub(crate) fn keys(&self) -> &BTreeMap<String, Vec<u8>> {
        &self.keys
    }

    /// Stores all changes or none. Returns the changes that undo them. O(changes), amortized.
    pub(crate) fn write(&mut self, mut changes: Changes) -> Result<Changes, Failure> {
        changes.retain(|key, value| self.keys.get(key) != value.as_ref());
        let (directory, path) = (self.directory.clone(), self.path.clone());
        // An agent that stores no keys has no file.
        let is_unused = changes.is_empty() && self.keys.is_empty();
        if is_unused && !directory.access(&path, || path.exists()) {
            return Ok(changes);
        }
        let mut may_be_stored = false;
        let written = directory.write(&path, || {
            let file = self.take_file()?;
            self.append(file, &encode(&changes)).inspect_err(|_| may_be_stored = !self.cut_off())
        });
        written.map_err(|error| Failure { error, may_be_stored })?;
        Ok(self.apply(changes))
    }

    /// Takes back a write. After a failure, the next write does that.
    pub(crate) fn undo(&mut self, undo: Changes) -> Result<(), Failure> {
        self.write(undo.clone()).map(drop).map_err(|failure| {
            self.apply(undo);
            self.distrust();
            Failure { may_be_stored: true, ..failure }
        })
    }

    /// Makes the next write replace the whole file.
    pub(crate) fn distrust(&mut self) {
        self.file = None;
    }

    fn apply(&mut self, changes: Changes) -> Changes {
        let apply = |(key, value): (String, _)| {
            let former = match value {
                Some(value) => self.keys.insert(key.clone(), value),
                None => self.keys.remove(&key),
            };
            (key, former)
        };
        changes.into_iter().map(apply).collect()
    }

    /// Returns the file, compacted if it has grown too long, or if somebody else has changed it.
    fn take_file(&mut self) -> io::Result<File> {
        if let Some(file) = self.file.take()
            && self.length <= 2 * self.compact + SLACK
            && is_at_path(&file, &self.path)?
            && file.metadata()?.len() == self.length
        {
            return Ok(file);
        }
        let mut bytes = start_of_file(0);
        frame::append(COUNT, &frame::escape(&(self.keys.len() as u64).encode_to_vec()), &mut bytes);
        for (key, value) in &self.keys {
            append_change(END, key, Some(value), 0, &mut bytes);
        }
        let start = start_of_file(bytes.len() as u64);
        bytes[..start.len()].copy_from_slice(&start);
        self.directory.replace(&self.path, Readers::OwnerInPlace, |file| file.write_all(&bytes))?;
        (self.length, self.compact) = (bytes.len() as u64, bytes.len() as u64);
        File::options().write(true).open(&self.path)
    }

    fn append(&mut self, file: File, bytes: &[u8]) -> io::Result<()> {
        let file = self.file.insert(file);
        if !bytes.is_empty() {
            file.seek(SeekFrom::Start(self.length))?;
            self.directory.append(&self.path, file, bytes)?;
            file.sync_data()?;
            self.length += bytes.len() as u64;
            // The write is on disk, whatever happens to its record.
            let _ = self.directory.overwrite_start(&self.path, file, &start_of_file(self.length));
        }
        Ok(())
    }

    /// Removes the bytes of a failed write, which needs no room on the disk. Returns false if that
    /// fails too.
    fn cut_off(&mut self) -> bool {
        let cut = |file: &File| {
            self.directory.truncate(&self.path, file, self.length).is_ok()
                && file.sync_data().is_ok()
        };
        self.file = self.file.take().filter(cut);
        self.file.is_some()
    }
}

/// Returns the header and the [`LENGTH`]. Digits need no escapes, so the size is always the same.
fn start_of_file(length: u64) -> Vec<u8> {
    let mut bytes = HEADER.to_vec();
    frame::append(LENGTH, format!("{length:020}").as_bytes(), &mut bytes);
    bytes
}

fn encode(changes: &Changes) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (at, (key, value)) in changes.iter().enumerate() {
        let (kind, earlier_bytes) =
            if at + 1 == changes.len() { (END, bytes.len() as u32) } else { (PART, 0) };
        append_change(kind, key, value.as_ref(), earlier_bytes, &mut bytes);
    }
    bytes
}

fn append_change(
    kind: u8,
    key: &str,
    value: Option<&Vec<u8>>,
    earlier_bytes: u32,
    out: &mut Vec<u8>,
) {
    let body = ChangeBody { key: key.to_owned(), value: value.cloned(), earlier_bytes };
    frame::append(kind, &frame::escape(&body.encode_to_vec()), out);
}

/// The result of applying all writes that have their last frame.
#[derive(Default)]
struct Replay {
    keys: BTreeMap<String, Vec<u8>>,
    unfinished: Vec<ChangeBody>,
    /// Bytes of the write that the last intact frame ends, if it ends one.
    last_write: usize,
    /// Keys of the [`COUNT`] that have not followed it.
    keys_due: u64,
    /// The value of the [`LENGTH`].
    confirmed: usize,
    damage: Damage,
}

impl Replay {
    fn of(bytes: &[u8]) -> Self {
        let mut replay = Self::default();
        replay.damage = frame::scan(bytes, |kind, payload| replay.handle_frame(kind, payload));
        replay
    }

    fn handle_frame(&mut self, kind: u8, escaped: &[u8]) {
        self.last_write = 0;
        let payload = frame::unescape(escaped);
        match (kind, ChangeBody::decode(&payload[..])) {
            (LENGTH, _) => self.confirmed = String::from_utf8_lossy(escaped).parse().unwrap_or(0),
            (COUNT, _) => self.keys_due = u64::decode(&payload[..]).unwrap_or_default(),
            (PART, Ok(change)) => self.unfinished.push(change),
            (END, Ok(last)) => {
                self.keys_due = self.keys_due.saturating_sub(1);
                let length = frame::OVERHEAD + escaped.len();
                self.last_write = length.saturating_add(last.earlier_bytes as usize);
                for ChangeBody { key, value, .. } in self.unfinished.drain(..).chain([last]) {
                    match value {
                        Some(value) => self.keys.insert(key, value),
                        None => self.keys.remove(&key),
                    };
                }
            }
            _ => {}
        }
    }

    /// Returns true if the file may lack more than an unfinished write.
    fn is_damaged(&self, bytes: &[u8]) -> bool {
        let (intact, torn) = bytes.split_at(bytes.len() - self.damage.torn);
        // A file is created with its first frame.
        let is_cut_short =
            intact.len() <= HEADER.len() || intact.len() < self.confirmed || self.keys_due > 0;
        // A payload has no mark. So the torn frame has a wrong length, and others follow it.
        let has_further_frames = torn.iter().skip(frame::OVERHEAD).any(|it| *it == frame::MARK);
        !bytes.starts_with(HEADER) || self.damage.is_loss() || is_cut_short || has_further_frames
    }

    /// Returns the keys without the last write, if that has a gap.
    fn into_keys(self, bytes: &[u8]) -> BTreeMap<String, Vec<u8>> {
        let start = (bytes.len() - self.damage.torn).saturating_sub(self.last_write);
        match self.damage.stretches.last() {
            Some((offset, length)) if offset + length > start => Self::of(&bytes[..start]).keys,
            _ => self.keys,
        }
    }
}

fn read_keys(path: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let bytes = match file::read(path, MAX_MEBIBYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        bytes => bytes?,
    };
    let replay = Replay::of(&bytes);
    if replay.is_damaged(&bytes) {
        let copy = file::keep_damaged(path)?;
        tracing::warn!(
            "{path:?} is damaged, so stored keys may be missing or outdated: check them with \
             `swim kv list`; a copy of the file is in {copy:?}"
        );
    } else if replay.damage.torn > 0 || !replay.unfinished.is_empty() {
        tracing::warn!("{path:?}: an unfinished write of keys at its end was cut off");
    }
    Ok(replay.into_keys(&bytes))
}

#[cfg(test)]
mod tests;
