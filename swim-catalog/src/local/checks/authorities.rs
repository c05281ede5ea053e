//! Reads the certificates that checks trust: those of the host, or those of a file.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use swim_cluster::swim_transport::internal::is_shortage;
use tokio_rustls::rustls::ClientConfig;

use super::failure::Failure;
use super::tls::{self, Credentials, Trusted};
use super::tls_files::{Read, Source, Sources, read_certificates};

/// The sources of all checks.
#[derive(Debug, Default)]
pub(super) struct Authorities {
    /// It has its own thread, so that files on a disk that hangs do not delay it.
    host: Sources<(), Trusted>,
    files: Sources<PathBuf, Trusted>,
}

impl Authorities {
    /// Starts to read a file, or else the certificates of the host, unless they are fresh.
    pub(super) fn start(&self, file: Option<&Path>) -> Arc<Source<Trusted>> {
        match file {
            Some(file) => self.files.start(file.to_owned(), |path| {
                read_file(path).map_err(|it| it.within(&format!("tls_ca_file {}", path.display())))
            }),
            None => self.host.start((), |()| read_host()),
        }
    }
}

/// Returns the settings of a client that trusts a file, or else the authorities of the host. So the
/// commands accept the same certificates as checks. This blocks.
pub fn tls_client(file: Option<&Path>) -> Result<ClientConfig, String> {
    match file.map_or_else(read_host, read_file) {
        Ok(trusted) => tls::config(Credentials { trusted: Some(trusted), certificate: None }),
        Err(Failure::Failed(why) | Failure::NotRun(why)) => Err(why),
    }
}

fn read_host() -> Read<Trusted> {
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

fn read_file(path: &Path) -> Read<Trusted> {
    Ok(Arc::new(Trusted::new(read_certificates(path)?)))
}
