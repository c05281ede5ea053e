//! The complete settings for QUIC, and the identity in the files that they name.

use std::path::{Path, PathBuf};

use swim_cluster::keys::read_private;
use swim_quic::{Identity, Mode, NameRule};

use crate::agent::config::tls::{TlsMode, TlsNames, TlsSettings};
use crate::output::secrets::shown_path;
use crate::{files, home};

/// Maximum size of a private key file. A longer one means that the path names a wrong file.
const MAX_KEY: usize = 1 << 16;
/// Size limit of a file with certificates, in MiB.
const MAX_MEBIBYTES: u64 = 16;

/// The complete settings for QUIC.
#[derive(Debug, Clone)]
pub(crate) struct Tls {
    ca: PathBuf,
    cert: PathBuf,
    key: PathBuf,
    pub(crate) mode: Mode,
    names: NameRule,
    revoked: Vec<String>,
    /// The identity in the files when the settings were read.
    pub(crate) identity: Identity,
}

impl Tls {
    /// Checks the settings for QUIC and reads the files.
    ///
    /// # Errors
    /// The key of a setting that is missing or wrong, and the reason.
    pub(crate) fn read(settings: TlsSettings) -> Result<Self, (&'static str, String)> {
        let file = |key, path: Option<PathBuf>| match path.map(home::expand) {
            Some(path) => path.map_err(|why| (key, why)),
            None => Err(("transport", format!("QUIC needs {key}, which `swim tls` creates"))),
        };
        let ca = file("tls_ca", settings.tls_ca)?;
        let cert = file("tls_cert", settings.tls_cert)?;
        let key = file("tls_key", settings.tls_key)?;
        let mode = match settings.tls_mode {
            Some(TlsMode::Accept) => Mode::Accept,
            Some(TlsMode::Send) => Mode::Send,
            Some(TlsMode::Require) | None => Mode::Require,
        };
        let names = match settings.tls_names {
            Some(TlsNames::Short) => NameRule::Short,
            Some(TlsNames::Full) | None => NameRule::Full,
        };
        let revoked = settings.tls_revoked;
        let identity = read(&ca, &cert, &key)?.with_name_rule(names).revoke(&revoked);
        Ok(Self { ca, cert, key, mode, names, revoked, identity })
    }

    /// Returns the path of the certificate.
    pub(crate) fn cert(&self) -> &Path {
        &self.cert
    }

    /// Reads the files again, for the running node with this name.
    ///
    /// # Errors
    /// A file cannot be read or is invalid, or the certificate is for another node. The message
    /// names the file.
    pub(crate) fn read_again(&self, name: &str) -> Result<Identity, String> {
        let identity = read(&self.ca, &self.cert, &self.key);
        let identity = identity.map_err(|(key, why)| format!("{key}: {why}"))?;
        let identity = identity.with_name_rule(self.names).revoke(&self.revoked);
        if identity.names().iter().any(|proved| proved == name) {
            return Ok(identity);
        }
        let (file, names) = (self.cert.display(), identity.names().join(", "));
        Err(format!("tls_cert: {file}: the certificate is for {names}, not for {name:?}"))
    }
}

/// Reads an identity. An error comes with the key of the file that has it.
fn read(ca: &Path, cert: &Path, key: &Path) -> Result<Identity, (&'static str, String)> {
    let failed = |setting, path: &Path, why: &dyn std::fmt::Display| {
        let path = path.to_string_lossy();
        let path = if setting == "tls_key" { shown_path(&path) } else { &path };
        (setting, format!("{path}: {why}"))
    };
    let authority = files::read(ca, MAX_MEBIBYTES).map_err(|error| failed("tls_ca", ca, &error))?;
    let certificate =
        files::read(cert, MAX_MEBIBYTES).map_err(|error| failed("tls_cert", cert, &error))?;
    let secret = read_private(key, MAX_KEY).map_err(|error| failed("tls_key", key, &error))?;
    Identity::from_pem(&authority, &certificate, &secret).map_err(|error| {
        use swim_quic::IdentityError;
        match error {
            IdentityError::Authority => failed("tls_ca", ca, &error),
            IdentityError::Key | IdentityError::OtherKey => failed("tls_key", key, &error),
            _ => failed("tls_cert", cert, &error),
        }
    })
}
