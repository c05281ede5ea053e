//! A file of the data directory that is replaced as a whole, while nobody waits for the disk.
//!
//! Its owner reads it once, marks it as outdated after each change, and offers the new contents
//! now and then. One write runs at a time, and a failed one leaves the file outdated.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_transport::internal::{blocking, is_shortage};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::state::data_dir::DataDir;
use crate::util::file::{self, Readers};
use crate::util::lock;

/// Least pause between two writes, and between two reads that lack resources.
const PAUSE: Duration = Duration::from_secs(1);
/// Further pause for each written byte, so that steady changes write about 100 kB a second.
const PAUSE_PER_BYTE: Duration = Duration::from_micros(10);

/// Makes the contents on the thread that writes them.
pub type Contents = Box<dyn FnOnce() -> io::Result<Vec<u8>> + Send>;

/// A handle of the file. Clones share its state.
#[derive(Debug, Clone)]
pub struct BackgroundFile(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    directory: DataDir,
    path: PathBuf,
    readers: Readers,
    state: watch::Sender<State>,
    losses: Mutex<watch::Receiver<()>>,
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    is_outdated: bool,
    next_write: Option<Instant>,
    /// The error of the last write.
    failure: Option<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Phase {
    /// The owner lacks the stored contents, so a write would lose them.
    #[default]
    Unread,
    Idle,
    Writing,
}

impl State {
    fn needs_write(&self) -> bool {
        self.phase == Phase::Idle && self.is_outdated
    }
}

impl BackgroundFile {
    /// Creates the handle, without an access.
    pub fn new(directory: DataDir, path: PathBuf, readers: Readers) -> Self {
        let losses = Mutex::new(directory.losses());
        Self(Arc::new(Shared { directory, path, readers, state: watch::Sender::default(), losses }))
    }

    /// Reads a file of at most `mebibytes` MiB. A missing or unreadable one counts as empty.
    /// `warn` logs an unreadable one, so that the line has the log target of the file's owner.
    pub async fn read<T: Default + Send + 'static>(
        self,
        mebibytes: u64,
        parse: fn(&[u8]) -> T,
        warn: fn(&Path, &io::Error),
    ) -> T {
        loop {
            let shared = Arc::clone(&self.0);
            let read = blocking::spawn(&Handle::current(), move || {
                let Shared { directory, path, .. } = &*shared;
                let read = directory.access(path, || {
                    // The next write may be far off.
                    file::make_private(path);
                    file::read(path, mebibytes)
                });
                read.map(|bytes| parse(&bytes))
            });
            match read.await {
                Ok(Ok(contents)) => return contents,
                Ok(Err(error)) if is_shortage(&error) => sleep(PAUSE).await,
                Ok(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                    warn(&self.0.path, &error);
                    return T::default();
                }
                _ => return T::default(),
            }
        }
    }

    /// Allows writes. Call it when the contents of [`read`](Self::read) are part of the new ones.
    pub fn mark_restored(&self) {
        self.0.state.send_modify(|state| state.phase = Phase::Idle);
    }

    /// Returns true after [`mark_restored`](Self::mark_restored).
    pub fn is_restored(&self) -> bool {
        self.0.state.borrow().phase != Phase::Unread
    }

    /// Notes that the contents have changed.
    pub fn mark_outdated(&self) {
        self.0.state.send_if_modified(|state| !std::mem::replace(&mut state.is_outdated, true));
    }

    fn note_losses(&self) {
        if lock(&self.0.losses).borrow_and_update().has_changed() {
            self.mark_outdated();
        }
    }

    /// Waits until [`save`](Self::save) would start a write.
    pub async fn due(&self) {
        let (mut state, mut losses) = (self.0.state.subscribe(), self.0.directory.losses());
        let due = loop {
            self.note_losses();
            tokio::select! {
                biased;
                state = state.wait_for(State::needs_write) => break state.map(|it| it.next_write),
                _ = losses.changed() => {}
            }
        };
        if let Ok(Some(due)) = due {
            sleep_until(due).await;
        }
    }

    /// Starts a write if the file is outdated, unless the last one hangs or was too recent.
    pub fn save(&self, contents: impl FnOnce() -> Contents) {
        let next_write = self.0.state.borrow().next_write;
        if next_write.is_none_or(|due| due <= Instant::now()) {
            self.start_write(contents);
        }
    }

    /// Looks for [losses](DataDir::losses) in the file's directory now, unless a file hangs.
    ///
    /// # Errors
    /// The directory is lost, and cannot be locked again.
    pub async fn check_directory(&self) -> io::Result<()> {
        let directory = self.0.directory.clone();
        if directory.lock_of(&self.0.path).is_none() || directory.longest_hang().is_some() {
            return Ok(());
        }
        blocking::spawn(&Handle::current(), move || directory.check()).await?
    }

    /// Writes the file now if it is outdated or lost, and waits for that.
    ///
    /// # Errors
    /// The write has failed.
    pub async fn flush(&self, contents: impl FnOnce() -> Contents) -> Result<(), String> {
        // A write reports the same error.
        let _ = self.check_directory().await;
        let (mut state, is_free) =
            (self.0.state.subscribe(), |it: &State| it.phase != Phase::Writing);
        drop(state.wait_for(is_free).await);
        self.start_write(contents);
        let failure = state.wait_for(is_free).await.map(|it| it.failure.clone());
        failure.ok().flatten().map_or(Ok(()), Err)
    }

    fn start_write(&self, contents: impl FnOnce() -> Contents) {
        self.note_losses();
        let has_turn = self.0.state.send_if_modified(|state| {
            let has_turn = state.needs_write();
            if has_turn {
                (state.phase, state.is_outdated) = (Phase::Writing, false);
            }
            has_turn
        });
        // A change from here on marks the file again.
        if has_turn {
            let (shared, contents, started) = (Arc::clone(&self.0), contents(), Instant::now());
            blocking::spawn(&Handle::current(), move || shared.write(contents, started));
        }
    }
}

impl Shared {
    fn write(&self, contents: Contents, started: Instant) {
        let written = self.directory.write(&self.path, || {
            let bytes = contents()?;
            self.directory.replace(&self.path, self.readers, |file| file.write_all(&bytes))?;
            Ok(bytes.len())
        });
        self.state.send_modify(|state| {
            let bytes = *written.as_ref().unwrap_or(&0);
            state.next_write = Some(started + PAUSE + PAUSE_PER_BYTE * bytes as u32);
            state.failure = written.err().map(|error| error.to_string());
            state.is_outdated |= state.failure.is_some();
            state.phase = Phase::Idle;
        });
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn text(text: &'static str) -> impl FnOnce() -> Contents {
        move || Box::new(move || Ok(text.into()))
    }

    #[tokio::test(start_paused = true)]
    async fn file_is_read_first_and_failed_writes_repeat() {
        let place = tempfile::tempdir().unwrap();
        let (path, obstacle, directory) =
            (place.path().join("a"), place.path().join("a.new"), DataDir::default());
        fs::create_dir_all(&obstacle).unwrap();
        fs::write(&path, "old").unwrap();
        let file = BackgroundFile::new(directory.clone(), path.clone(), Readers::OwnerInPlace);
        file.mark_outdated();
        file.flush(text("too early")).await.unwrap();
        let stored = file.clone().read(1, <[u8]>::to_vec, |_, error| panic!("{error}")).await;
        assert_eq!(stored, b"old");
        file.mark_restored();
        file.flush(text("blocked")).await.unwrap_err();
        assert_eq!(directory.problems().len(), 1);

        fs::remove_dir(obstacle).unwrap();
        file.save(text("too soon"));
        file.due().await;
        file.save(text("new"));
        file.flush(text("unchanged")).await.unwrap();
        assert_eq!((fs::read(path).unwrap(), directory.problems().len()), (b"new".to_vec(), 0));
    }
}
