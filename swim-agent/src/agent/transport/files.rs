//! The complete settings for QUIC, and the identity in the files that they name.

use std::path::{Path, PathBuf};

use swim_cli::output::secrets::shown_path;
use swim_cluster::internal::{file as limited_file, home};
use swim_cluster::keys::read_private;
use swim_quic::renewal::IdentityFiles;
use swim_quic::{Identity, IdentityPart, Mode, NameRule};

use crate::agent::config::tls::{TlsError, TlsMode, TlsNames, TlsSettings};

/// Maximum size of a private key file. A longer one means that the path names a wrong file.
const MAX_KEY: usize = 1 << 16;
/// Size limit of a file with certificates or revocation lists, in MiB.
const MAX_MEBIBYTES: u64 = 16;

/// The complete settings for QUIC.
#[derive(Debug, Clone)]
pub(crate) struct Tls {
    sources: Sources,
    pub(crate) mode: Mode,
    /// The identity in the files when the settings were read.
    pub(crate) identity: Identity,
}

/// The files and lists from which an identity is made.
#[derive(Debug, Clone)]
struct Sources {
    ca: PathBuf,
    cert: PathBuf,
    key: PathBuf,
    crl: Option<PathBuf>,
    names: NameRule,
    allowed: Vec<String>,
    revoked: Vec<String>,
}

impl Tls {
    /// Checks the settings for QUIC and reads the files.
    ///
    /// # Errors
    /// A setting is missing or wrong.
    pub(crate) fn read(settings: TlsSettings) -> Result<Self, TlsError> {
        let expand = |key, path| home::expand(path).map_err(|why| TlsError::new(key, why));
        let file = |key, path: Option<PathBuf>| {
            let why = || format!("QUIC needs {key}, which `swim tls` creates");
            expand(key, path.ok_or_else(|| TlsError::new("transport", why()))?)
        };
        let mode = match settings.tls_mode {
            Some(TlsMode::Accept) => Mode::Accept,
            Some(TlsMode::Send) => Mode::Send,
            Some(TlsMode::Require) | None => Mode::Require,
        };
        let sources = Sources {
            ca: file("tls_ca", settings.tls_ca)?,
            cert: file("tls_cert", settings.tls_cert)?,
            key: file("tls_key", settings.tls_key)?,
            crl: settings.tls_crl.map(|path| expand("tls_crl", path)).transpose()?,
            names: match settings.tls_names {
                Some(TlsNames::Short) => NameRule::Short,
                Some(TlsNames::Shared) => NameRule::Shared,
                Some(TlsNames::Full) | None => NameRule::Full,
            },
            allowed: settings.tls_allowed,
            revoked: settings.tls_revoked,
        };
        Ok(Self { identity: sources.read()?, sources, mode })
    }

    /// Returns the path of the certificate.
    pub(crate) fn cert(&self) -> &Path {
        &self.sources.cert
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.identity.warnings()
    }

    /// Returns the error for a member whose name the certificate does not prove.
    pub(crate) fn name_error(&self, name: &str) -> String {
        self.other_name(name, &self.identity)
    }

    fn other_name(&self, name: &str, identity: &Identity) -> String {
        let has_name = !identity.names().is_empty();
        let names = if has_name { identity.names() } else { identity.full_names() };
        let advice = if has_name { "set name (--name); or" } else { "that is a wildcard, so" };
        format!(
            "tls_cert: {}: the certificate is for {}, not for {name:?}: {advice} if members share \
             it, set tls_names = \"shared\" (--tls-names shared)",
            self.cert().display(),
            names.join(", ")
        )
    }
}

impl IdentityFiles for Tls {
    fn mode(&self) -> Mode {
        self.mode
    }

    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn read_again(&self, name: &str) -> Result<Identity, String> {
        let identity = self.sources.read().map_err(|error| error.to_string())?;
        match identity.is_for(name) {
            true => Ok(identity),
            false => Err(self.other_name(name, &identity)),
        }
    }
}

impl Sources {
    fn read(&self) -> Result<Identity, TlsError> {
        let failed = |key, path: &Path, why: &dyn std::fmt::Display| {
            let path = path.to_string_lossy();
            let path = if key == "tls_key" { shown_path(&path) } else { &path };
            TlsError::new(key, format!("{path}: {why}"))
        };
        let read = |key, path| {
            limited_file::read(path, MAX_MEBIBYTES).map_err(|it| failed(key, path, &it))
        };
        let (authorities, certificate) = (read("tls_ca", &self.ca)?, read("tls_cert", &self.cert)?);
        let lists = self.crl.as_deref().map(|path| read("tls_crl", path)).transpose()?;
        let key =
            read_private(&self.key, MAX_KEY).map_err(|it| failed("tls_key", &self.key, &it))?;
        let identity = Identity::from_files(&authorities, &certificate, &key, lists.as_deref())
            .and_then(|identity| identity.with_name_rule(self.names).allow(&self.allowed))
            .and_then(|identity| identity.try_revoke(&self.revoked));
        identity.map_err(|flaw| {
            let error = match (flaw.part(), &self.crl) {
                (IdentityPart::Authorities, _) => failed("tls_ca", &self.ca, &flaw),
                (IdentityPart::Key, _) => failed("tls_key", &self.key, &flaw),
                (IdentityPart::RevocationLists, Some(path)) => failed("tls_crl", path, &flaw),
                (IdentityPart::Allowed, _) => TlsError::new("tls_allowed", flaw.to_string()),
                (IdentityPart::Revoked, _) => TlsError::new("tls_revoked", flaw.to_string()),
                _ => failed("tls_cert", &self.cert, &flaw),
            };
            TlsError { is_untimely: flaw.is_untimely(), ..error }
        })
    }
}
