//! Reads the files of TLS again while checks use them, so that a change needs no restart. The last
//! contents hold while the disk hangs.

use std::fs;
use std::hash::Hash;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::internal::file;
use swim_cluster::swim_transport::internal::boxed;
use swim_util::home;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use super::blocking::{SharedValues, on_thread};
use super::failure::Failure;

/// Time for which checks share what was read.
const FRESH_TIME: Duration = Duration::from_secs(1);
/// Time after which a check uses the last contents, if the disk has not answered.
const READ_TIME: Duration = Duration::from_millis(250);
const THREADS_FOR_FILES: usize = 4;
const MAX_FILE_MEBIBYTES: u64 = 4;

pub(super) type Read<T> = Result<Arc<T>, Failure>;

#[derive(Debug)]
struct State<T> {
    last: Option<Read<T>>,
    /// The start of the latest read.
    started: Option<Instant>,
    is_reading: bool,
}

/// The contents of some files.
#[derive(Debug)]
pub(super) struct Source<T>(watch::Sender<State<T>>);

impl<T> Default for Source<T> {
    fn default() -> Self {
        Self(watch::Sender::new(State { last: None, started: None, is_reading: false }))
    }
}

impl<T> Source<T> {
    /// Waits for the result of the current read.
    pub(super) async fn contents(&self) -> Read<T> {
        let mut states = self.0.subscribe();
        let started = states.borrow().started.unwrap_or_else(Instant::now);
        let _ = timeout_at(started + READ_TIME, states.wait_for(|state| !state.is_reading)).await;
        let last = states.wait_for(|state| state.last.is_some()).await.map(|it| it.last.clone());
        last.ok().flatten().unwrap_or_else(|| Err(Failure::NotRun("nothing was read".to_owned())))
    }

    /// Returns true if the caller must read the files now.
    fn begin_if_due(&self) -> bool {
        self.0.send_if_modified(|state| {
            if state.is_reading || state.started.is_some_and(|at| at.elapsed() < FRESH_TIME) {
                return false;
            }
            (state.started, state.is_reading) = (Some(Instant::now()), true);
            true
        })
    }

    fn finish(&self, read: Read<T>) {
        self.0.send_modify(|state| {
            state.is_reading = false;
            if state.last.is_none() || !matches!(read, Err(Failure::NotRun(_))) {
                state.last = Some(read);
            }
        });
    }
}

/// The sources of one kind for all checks, by the names of their files.
#[derive(Debug)]
pub(super) struct Sources<K, T> {
    sources: SharedValues<K, Source<T>>,
    threads: Arc<Semaphore>,
}

impl<K, T> Default for Sources<K, T> {
    fn default() -> Self {
        let threads = Arc::new(Semaphore::new(THREADS_FOR_FILES));
        Self { sources: SharedValues::default(), threads }
    }
}

impl<K: Clone + Eq + Hash + Send + 'static, T: Send + Sync + 'static> Sources<K, T> {
    /// Starts to read the files, unless their contents are fresh.
    pub(super) fn start(&self, files: K, read: fn(&K) -> Read<T>) -> Arc<Source<T>> {
        let source = self.sources.get(files.clone());
        if source.begin_if_due() {
            let (source, threads) = (Arc::clone(&source), Arc::clone(&self.threads));
            tokio::spawn(boxed(async move {
                let _thread = threads.acquire().await;
                source.finish(on_thread("certificates", move || read(&files)).await);
            }));
        }
        source
    }
}

/// Reads a PEM file. This blocks.
pub(super) fn read_pem(path: &Path) -> Result<String, Failure> {
    let path = home::expand(path).map_err(Failure::Failed)?;
    // A pipe would block the thread for ever.
    if !fs::metadata(&path).map_err(|error| Failure::of(&error))?.is_file() {
        return Err(Failure::Failed("this is no regular file".to_owned()));
    }
    let text = file::read(&path, MAX_FILE_MEBIBYTES).map_err(|error| Failure::of(&error))?;
    // A byte order mark or the end of a joined file may precede a certificate in its line.
    let text = String::from_utf8_lossy(&text).replace('\u{feff}', "");
    Ok(text.replace("----------BEGIN", "-----\n-----BEGIN"))
}

/// Returns at least one certificate. The errors show nothing of the file, because a client of the
/// API may name any.
pub(super) fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let text = read_pem(path)?;
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err(Failure::Failed("expected certificates in PEM format".to_owned())),
    }
}
