//! The journal's file. All calls block.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use swim_cluster::internal::file::Readers;
use swim_cluster::internal::{DataDir, EventRecord};
use swim_cluster::swim_core::Stamp;
use tokio::sync::watch;
use tracing::warn;

use super::backlog::Backlog;
use super::first_format;
use super::lines::{self, Line, NewLine, Replay, Start};

const FILE: &str = "handlers.journal.jsonl";
/// Most bytes that are read. A full queue takes about 22 MB.
const MAX_LENGTH: u64 = 1 << 30;
/// Growth in bytes, in addition to twice the needed size, after which the file is compacted.
const SLACK: u64 = 4 << 20;
/// Bytes at which the lines of a batch are passed to the system.
const CHUNK: usize = 256 << 10;

/// The work of one write.
pub(super) struct Batch {
    /// The first line, which is written if the file is empty.
    pub(super) start: Start,
    pub(super) lines: Vec<NewLine>,
    /// Whether the lines replace those in the file.
    pub(super) is_whole: bool,
    /// The events that have arrived. The node's record gets them after the lines are written.
    pub(super) stamps: Vec<Stamp>,
    /// The ticket of a suspended record, which a whole batch repairs.
    pub(super) suspension: Option<u64>,
    /// Whether it is the last one of this run.
    pub(super) is_last: bool,
    /// The waiting events of the last batch, as 0.12.0 reads them.
    pub(super) copy: Vec<u8>,
}

pub(super) struct Disk {
    data_dir: DataDir,
    record: EventRecord,
    path: PathBuf,
    losses: watch::Receiver<()>,
    /// `None` until the first write, and after a failed one.
    file: Option<File>,
    length: u64,
    /// The length after the last whole write.
    compact: u64,
}

impl Disk {
    pub(super) fn new(data_dir: DataDir, record: EventRecord, directory: &Path) -> Self {
        let (path, losses) = (directory.join(FILE), data_dir.losses());
        Self { data_dir, record, path, losses, file: None, length: 0, compact: 0 }
    }

    /// Returns true if the next batch must be whole, while the longest queue has so many `bytes`.
    pub(super) fn needs_whole(&self, bytes: usize) -> bool {
        // Base64 adds a third.
        self.length > 2 * self.compact.max(bytes as u64 * 4 / 3) + SLACK
            || self.losses.has_changed().unwrap_or(false)
    }

    /// Returns what the former run has left. A file that cannot be read is logged.
    pub(super) fn read(&mut self) -> Replay {
        let history = self.record.history();
        let former = self.path.with_file_name(first_format::FILE);
        match self.read_file(&former, |file| first_format::read(file)) {
            Some(backlogs) if backlogs.iter().any(|it| !it.events.is_empty()) => {
                self.migrate(&former, backlogs)
            }
            read => {
                if read.is_some() {
                    // After a kill, a rollback would repeat the copy. The data directory reports
                    // a failure.
                    let _ = self.data_dir.remove(&former);
                }
                self.read_file(&self.path, |file| lines::replay(file, history))
                    .unwrap_or_else(|| Replay { history, ..Replay::default() })
            }
        }
    }

    /// Moves the events of 0.12.0 into the journal, so that a rollback does not repeat them.
    fn migrate(&mut self, former: &Path, mut backlogs: Vec<Backlog>) -> Replay {
        let history = self.record.history();
        let due = || (0..).zip(&backlogs).filter(|(_, it)| it.obstacle.is_none());
        let handlers = due().map(|(number, it)| (number, it.handler.clone())).collect();
        let start = Line::Start(Start { history, time: SystemTime::now(), handlers });
        let lines = lines::waiting(due().map(|(number, it)| (number, it.events.iter())));
        // The data directory reports a failure. The events then run from memory.
        let _ = self.data_dir.clone().write(&self.path.clone(), || self.replace(&start, &lines));
        if self.data_dir.remove(former).is_err() {
            let why = "their file cannot be removed, so they would run again";
            backlogs.iter_mut().for_each(|it| it.obstacle = it.obstacle.or(Some(why)));
        }
        Replay { history, backlogs, ..Replay::default() }
    }

    fn read_file<T>(
        &self,
        path: &Path,
        parse: impl FnOnce(&mut dyn BufRead) -> io::Result<T>,
    ) -> Option<T> {
        let read = || parse(&mut BufReader::new(File::open(path)?.take(MAX_LENGTH)));
        let report = |error: &io::Error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!("{path:?} is ignored, so user events that waited are lost: {error}");
            }
        };
        self.data_dir.access(path, read).inspect_err(report).ok()
    }

    /// Writes a batch, and then the node's record. After an error, that record is suspended, so
    /// that the next run trusts neither file.
    ///
    /// # Errors
    /// Returns the error of the system, and the ticket of the suspension.
    pub(super) fn write(&mut self, batch: Batch) -> Result<(), (io::Error, u64)> {
        let Batch { start, lines, is_whole, stamps, suspension, is_last, copy } = batch;
        let written = self.write_lines(&Line::Start(start), &lines, is_whole, is_last);
        if written.is_ok()
            && let Some(ticket) = suspension
        {
            self.record.resume(ticket);
        }
        let failure = written.err().map(|error| (error, self.record.suspend()));
        self.record.add(stamps);
        if let Some(failure) = failure {
            self.file = None;
            self.record.remove();
            return Err(failure);
        }
        // A record that cannot be written removes itself, and the data directory reports that.
        let _ = if is_last { self.record.close() } else { self.record.flush() };
        if !copy.is_empty() {
            let path = self.path.with_file_name(first_format::FILE);
            let replace = || self.data_dir.replace(&path, Readers::Owner, |it| it.write_all(&copy));
            // The data directory reports a failure, which only a rollback would notice.
            let _ = self.data_dir.write(&path, replace);
        }
        Ok(())
    }

    fn write_lines(
        &mut self,
        start: &NewLine,
        lines: &[NewLine],
        is_whole: bool,
        is_last: bool,
    ) -> io::Result<()> {
        if is_whole {
            self.losses.mark_unchanged();
        }
        if is_whole && lines.is_empty() && !self.path.try_exists()? {
            (self.file, self.length) = (None, 0);
            return Ok(());
        }
        self.data_dir.clone().write(&self.path.clone(), || {
            match (is_whole, lines) {
                (false, []) => {}
                (false, _) => self.append(start, lines)?,
                (true, []) => {
                    (self.length, self.compact) = (0, 0);
                    self.file = Some(self.data_dir.create(&self.path)?);
                }
                (true, _) => self.replace(start, lines)?,
            }
            self.file.as_ref().filter(|_| is_last).map_or(Ok(()), File::sync_data)
        })
    }

    fn append(&mut self, start: &NewLine, lines: &[NewLine]) -> io::Result<()> {
        let file = match self.file.take() {
            Some(file) => file,
            None => self.data_dir.create(&self.path)?,
        };
        let first = (self.length == 0).then_some(start);
        let (mut lines, mut bytes) = (first.into_iter().chain(lines).peekable(), Vec::new());
        while let Some(line) = lines.next() {
            lines::write(line, &mut bytes)?;
            if bytes.len() >= CHUNK || lines.peek().is_none() {
                self.data_dir.append(&self.path, &file, &bytes)?;
                self.length += bytes.len() as u64;
                bytes.clear();
            }
        }
        self.file = Some(file);
        Ok(())
    }

    fn replace(&mut self, start: &NewLine, lines: &[NewLine]) -> io::Result<()> {
        // Windows cannot replace an open file on all file systems.
        self.file = None;
        self.data_dir.replace(&self.path, Readers::Owner, |file| {
            let mut file = BufWriter::with_capacity(CHUNK, file);
            [start].into_iter().chain(lines).try_for_each(|line| lines::write(line, &mut file))?;
            file.flush()
        })?;
        let file = self.file.insert(File::options().append(true).open(&self.path)?);
        self.length = file.metadata()?.len();
        self.compact = self.length;
        Ok(())
    }
}
