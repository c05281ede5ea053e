//! The one handle that every access to the data directory passes, whichever part owns the file.
//!
//! It logs and counts failed writes and hangs. It has no queue and holds no lock during an access,
//! so one file's trouble delays no other.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::internal::lock;

/// Operators filter by this name, so it does not follow the module.
const LOG_TARGET: &str = "swim_cluster::state::writer";
/// Time for which a failed write is a problem if nobody repeats it. The alert lasts as long.
const FAILURE_LIFETIME: Duration = Duration::from_secs(600);

/// The condition of the files of one node. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct DataDir(Arc<Mutex<Files>>);

#[derive(Debug, Default)]
struct Files {
    by_path: BTreeMap<PathBuf, Condition>,
    failed_writes: u64,
}

#[derive(Debug, Default)]
struct Condition {
    /// Start of the access that is under way.
    accessing_since: Option<Instant>,
    is_hang_logged: bool,
    /// The time and the error of the last write, if it has failed.
    failure: Option<(Instant, String)>,
}

impl Condition {
    fn hang(&self) -> Option<Duration> {
        self.accessing_since.map(|since| since.elapsed()).filter(|it| *it >= DataDir::HANG)
    }

    fn recent_failure(&self) -> Option<&str> {
        let (time, why) = self.failure.as_ref()?;
        (time.elapsed() < FAILURE_LIFETIME).then_some(why)
    }
}

fn name(path: &Path) -> impl Display {
    path.file_name().unwrap_or_default().display()
}

impl DataDir {
    /// Time of one access after which its file counts as hanging.
    pub const HANG: Duration = Duration::from_secs(3);

    fn change<R>(&self, path: &Path, change: impl FnOnce(&mut Condition) -> R) -> R {
        change(lock(&self.0).by_path.entry(path.to_owned()).or_default())
    }

    /// Accesses a file on this thread, and reports if that hangs. A file has one access at a time.
    pub fn access<R>(&self, path: &Path, access: impl FnOnce() -> R) -> R {
        self.change(path, |file| file.accessing_since = Some(Instant::now()));
        let result = access();
        self.change(path, |file| file.accessing_since = None);
        result
    }

    /// Like [`access`](Self::access), and reports a failure too.
    ///
    /// # Errors
    /// Returns the error of `write`.
    pub fn write<R>(&self, path: &Path, write: impl FnOnce() -> io::Result<R>) -> io::Result<R> {
        let result = self.access(path, write);
        match &result {
            Ok(_) => self.note_success(path),
            Err(error) => self.note_failure(path, error),
        }
        result
    }

    pub(super) fn note_success(&self, path: &Path) {
        if self.change(path, |file| file.failure.take()).is_some() {
            let file = name(path);
            tracing::info!(target: LOG_TARGET, "{file} is written to the data directory again");
        }
    }

    /// Counts each failure, and logs the first one in a row.
    pub(super) fn note_failure(&self, path: &Path, error: &dyn Display) {
        lock(&self.0).failed_writes += 1;
        let is_first = self.change(path, |file| {
            let is_first = file.recent_failure().is_none();
            file.failure = Some((Instant::now(), error.to_string()));
            is_first
        });
        if is_first {
            let file = name(path);
            tracing::error!(target: LOG_TARGET, %error, "{file} cannot be written to the data directory");
        }
    }

    /// Logs the files that have begun to hang, or respond again.
    pub(crate) fn log_hangs(&self) {
        for (path, file) in &mut lock(&self.0).by_path {
            let is_hanging = file.hang().is_some();
            if std::mem::replace(&mut file.is_hang_logged, is_hanging) == is_hanging {
                continue;
            }
            let (directory, file) = (path.parent().unwrap_or(path), name(path));
            if is_hanging {
                tracing::warn!(
                    target: LOG_TARGET,
                    "the data directory {directory:?} hangs: changes are not stored in {file}"
                );
            } else {
                tracing::info!(
                    target: LOG_TARGET,
                    "the data directory {directory:?} responds again for {file}"
                );
            }
        }
    }

    /// Returns for how long the access to a file has been under way.
    pub(super) fn access_time(&self, path: &Path) -> Duration {
        self.change(path, |file| file.accessing_since).map_or(Duration::ZERO, |it| it.elapsed())
    }

    pub(crate) fn longest_hang(&self) -> Option<Duration> {
        lock(&self.0).by_path.values().filter_map(Condition::hang).max()
    }

    pub(crate) fn failed_writes(&self) -> u64 {
        lock(&self.0).failed_writes
    }

    /// Describes each file that hangs, or whose last write has failed.
    pub(crate) fn problems(&self) -> Vec<String> {
        let describe = |(path, file): (&PathBuf, &Condition)| match file.hang() {
            Some(lasted) => Some(format!("{} has hung for {} s", name(path), lasted.as_secs())),
            None => Some(format!("{} is not written: {}", name(path), file.recent_failure()?)),
        };
        lock(&self.0).by_path.iter().filter_map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_file_has_its_own_problem() {
        let (directory, [one, other]) = (DataDir::default(), ["d/one", "d/other"].map(Path::new));
        for path in [one, other, one] {
            directory.write(path, || Err::<(), _>(io::Error::other("full"))).unwrap_err();
        }
        directory.write(other, || Ok(())).unwrap();
        assert_eq!(directory.problems(), ["one is not written: full"]);
        assert_eq!((directory.failed_writes(), directory.longest_hang()), (3, None));
    }
}
