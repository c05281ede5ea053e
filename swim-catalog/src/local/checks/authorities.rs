//! Reads the certificates that HTTPS checks trust: those of the host, or those of a file.
//!
//! They are read again while checks use them, so a change needs no restart. The last ones hold
//! while the disk hangs.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::internal::file;
use swim_cluster::swim_transport::internal::{boxed, is_shortage};
use swim_util::home;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

use super::blocking::{SharedValues, on_thread};
use super::failure::Failure;
use super::tls::{self, Trusted};

/// Time for which checks share what was read.
const FRESH_TIME: Duration = Duration::from_secs(1);
/// Time after which a check uses the last certificates, if the disk has not answered.
const READ_TIME: Duration = Duration::from_millis(250);
const THREADS_FOR_FILES: usize = 4;
const MAX_FILE_MEBIBYTES: u64 = 4;

type Read = Result<Arc<Trusted>, Failure>;

#[derive(Debug, Default)]
struct State {
    last: Option<Read>,
    /// The start of the latest read.
    started: Option<Instant>,
    is_reading: bool,
}

/// The certificates of the host, or those of one file.
#[derive(Debug, Default)]
pub(super) struct Source(watch::Sender<State>);

impl Source {
    /// Waits for the result of the current read.
    pub(super) async fn trusted(&self) -> Read {
        let mut states = self.0.subscribe();
        let started = states.borrow().started.unwrap_or_else(Instant::now);
        let _ = timeout_at(started + READ_TIME, states.wait_for(|state| !state.is_reading)).await;
        let last = states.wait_for(|state| state.last.is_some()).await.map(|it| it.last.clone());
        last.ok().flatten().unwrap_or_else(|| Err(Failure::NotRun("nothing was read".to_owned())))
    }

    fn finish(&self, read: Read) {
        self.0.send_modify(|state| {
            state.is_reading = false;
            if state.last.is_none() || !matches!(read, Err(Failure::NotRun(_))) {
                state.last = Some(read);
            }
        });
    }
}

/// The sources of all checks.
#[derive(Debug)]
pub(super) struct Authorities {
    sources: SharedValues<Option<PathBuf>, Source>,
    file_threads: Arc<Semaphore>,
}

impl Default for Authorities {
    fn default() -> Self {
        let file_threads = Arc::new(Semaphore::new(THREADS_FOR_FILES));
        Self { sources: SharedValues::default(), file_threads }
    }
}

impl Authorities {
    /// Starts to read a file, or else the certificates of the host, unless they are fresh.
    pub(super) fn start(&self, file: Option<&Path>) -> Arc<Source> {
        let file = file.map(Path::to_owned);
        let source = self.sources.get(file.clone());
        let is_due = source.0.send_if_modified(|state| {
            if state.is_reading || state.started.is_some_and(|at| at.elapsed() < FRESH_TIME) {
                return false;
            }
            (state.started, state.is_reading) = (Some(Instant::now()), true);
            true
        });
        if is_due {
            tokio::spawn(boxed(read(Arc::clone(&source), file, Arc::clone(&self.file_threads))));
        }
        source
    }
}

async fn read(source: Arc<Source>, file: Option<PathBuf>, file_threads: Arc<Semaphore>) {
    let read = match file {
        Some(path) => {
            let _thread = file_threads.acquire().await;
            let step = format!("tls_ca_file {}", path.display());
            on_thread("authorities", move || read_file(&path)).await.map_err(|it| it.within(&step))
        }
        None => on_thread("authorities", read_host).await,
    };
    source.finish(read);
}

/// Returns the settings of a client that trusts a file, or else the authorities of the host. So the
/// commands accept the same certificates as checks. This blocks.
pub fn tls_client(file: Option<&Path>) -> Result<ClientConfig, String> {
    match file.map_or_else(read_host, read_file) {
        Ok(trusted) => tls::config(Some(trusted)),
        Err(Failure::Failed(why) | Failure::NotRun(why)) => Err(why),
    }
}

fn read_host() -> Read {
    let found = rustls_native_certs::load_native_certs();
    // Other clients skip what they cannot read too.
    for error in &found.errors {
        if let rustls_native_certs::ErrorKind::Io { inner, .. } = &error.kind
            && is_shortage(inner)
        {
            return Err(Failure::NotRun(error.to_string()));
        }
    }
    Ok(Arc::new(Trusted::new(found.certs)))
}

/// The errors show nothing of the file, because a client of the API may name any.
fn read_file(path: &Path) -> Read {
    let path = home::expand(path).map_err(Failure::Failed)?;
    // A pipe would block the thread for ever.
    if !fs::metadata(&path).map_err(|error| Failure::of(&error))?.is_file() {
        return Err(Failure::Failed("this is no regular file".to_owned()));
    }
    let text = file::read(&path, MAX_FILE_MEBIBYTES).map_err(|error| Failure::of(&error))?;
    // A byte order mark or the end of a joined file may precede a certificate in its line.
    let text = String::from_utf8_lossy(&text)
        .replace('\u{feff}', "")
        .replace("----------BEGIN", "-----\n-----BEGIN");
    match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(Arc::new(Trusted::new(certificates))),
        _ => Err(Failure::Failed("expected certificates in PEM format".to_owned())),
    }
}
