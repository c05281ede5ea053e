//! Gives the files of services to one task at a time, and ends the waiting when the disk hangs.

use std::io;
use std::path::Path;
use std::sync::Arc;

use swim_cluster::Node;
use swim_cluster::internal::DataDir;
use swim_cluster::swim_transport::internal::blocking;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep_until};

use super::services::{Files, Stored};

/// The files of services. Without a data directory, they are empty and each write succeeds.
#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) directory: DataDir,
    files: Arc<Mutex<Option<Files>>>,
    /// The start of the access that is under way.
    access: watch::Sender<Option<Instant>>,
}

/// The right to access the files.
pub(crate) struct Turn {
    /// `None` while a blocking thread has it.
    files: Option<OwnedMutexGuard<Option<Files>>>,
    access: watch::Sender<Option<Instant>>,
}

impl Disk {
    pub(crate) fn new(node: &Node, data_dir: Option<&Path>) -> Self {
        let files = data_dir.map(|it| Files::new(DataDir::of(node), node.run(), it));
        let files = Arc::new(Mutex::new(files));
        Self { directory: DataDir::of(node), files, access: watch::Sender::new(None) }
    }

    pub(crate) async fn turn(&self) -> Turn {
        let files = Some(Arc::clone(&self.files).lock_owned().await);
        Turn { files, access: self.access.clone() }
    }

    pub(crate) fn is_hanging(&self) -> bool {
        self.access.borrow().is_some_and(|since| since.elapsed() >= DataDir::HANG)
    }

    /// Waits for `work`, or returns `None` when the disk hangs. A long queue is no hang.
    pub(crate) async fn unless_hanging<R>(&self, work: impl Future<Output = R>) -> Option<R> {
        let (mut work, mut access) = (std::pin::pin!(work), self.access.subscribe());
        loop {
            let limit = access.borrow_and_update().map(|since| since + DataDir::HANG);
            tokio::select! {
                biased;
                result = &mut work => return Some(result),
                _ = access.changed() => {}
                () = sleep_until(limit.unwrap_or_else(Instant::now)), if limit.is_some() => {
                    return None;
                }
            }
        }
    }
}

impl Turn {
    /// Returns the contents, and a problem for each file that was damaged.
    pub(crate) async fn read(&mut self) -> io::Result<(Stored, Vec<String>)> {
        self.access(Files::read).await
    }

    /// Returns true unless the files are lost, or may lack a part of the last write.
    pub(crate) fn is_intact(&self) -> bool {
        self.files.as_deref().and_then(Option::as_ref).is_none_or(Files::is_intact)
    }

    /// Replaces the contents, unless the files have them already.
    pub(crate) async fn write(&mut self, stored: Stored) -> io::Result<()> {
        match self.files.as_deref() {
            Some(Some(files)) if files.has(&stored) => Ok(()),
            _ => self.access(|files| files.write(stored)).await,
        }
    }

    /// Like [`write`](Self::write), but also removes what only a crash in that write would need.
    pub(crate) async fn write_and_settle(&mut self, stored: Stored) -> io::Result<()> {
        self.write(stored.clone()).await?;
        match self.files.as_deref() {
            Some(Some(files)) if files.has_changing_mark() => self.write(stored).await,
            _ => Ok(()),
        }
    }

    async fn access<R: Default + Send + 'static>(
        &mut self,
        access: impl FnOnce(&mut Files) -> io::Result<R> + Send + 'static,
    ) -> io::Result<R> {
        let Some(mut files) = self.files.take_if(|files| files.is_some()) else {
            return Ok(R::default());
        };
        self.access.send_replace(Some(Instant::now()));
        let done =
            blocking::spawn(&Handle::current(), move || (files.as_mut().map(access), files)).await;
        self.access.send_replace(None);
        let (result, files) = done?;
        self.files = Some(files);
        result.unwrap_or_else(|| Ok(R::default()))
    }
}
