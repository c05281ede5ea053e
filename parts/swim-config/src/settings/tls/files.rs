//! The identity in the files that the settings for QUIC name.

use std::fmt::{self, Debug, Display};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swim_cluster::internal::file;
use swim_cluster::keys::read_private;
use swim_cluster::{Node, NodeBuilder, SpawnError};
use swim_quic::internal::renewal::{Certificates, IdentityFiles};
use swim_quic::{Identity, IdentityPart, Mode, NameRule};

use crate::settings::choices::{TlsMode, TlsNames};
use crate::settings::report::{Report, Severity};
use crate::settings::table::Settings;

/// Maximum size of a private key file. A longer one means that the path names a wrong file.
const MAX_KEY: usize = 1 << 16;
/// Size limit of a file with certificates or revocation lists, in MiB.
const MAX_MEBIBYTES: u64 = 16;

/// The complete settings for QUIC.
#[derive(Debug, Clone)]
pub struct Tls {
    sources: Sources,
    mode: Mode,
    has_watch_port: bool,
    /// The last contents that were valid together. `identity` is made from them.
    contents: Contents,
    identity: Identity,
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

/// The results of reading the files.
#[derive(Clone)]
struct Contents {
    ca: Result<Bytes, Flaw>,
    cert: Result<Bytes, Flaw>,
    key: Result<Bytes, Flaw>,
    crl: Option<Result<Bytes, Flaw>>,
}

/// Shares the buffer that a file was read into. That of the key is erased when it is dropped.
type Bytes = Arc<dyn AsRef<[u8]> + Send + Sync>;

impl Contents {
    /// Returns the key of each setting, and the bytes of its file if that was read.
    fn by_key(&self) -> [(&'static str, Option<&[u8]>); 4] {
        let files = [
            ("tls_ca", Some(&self.ca)),
            ("tls_cert", Some(&self.cert)),
            ("tls_key", Some(&self.key)),
            ("tls_crl", self.crl.as_ref()),
        ];
        files.map(|(key, read)| (key, read.and_then(|it| it.as_deref().ok()).map(AsRef::as_ref)))
    }

    /// Returns each mix of these contents with `old` ones, beginning with the fewest old parts. An
    /// error does not show which file is wrong: it may be the certificate or its authority.
    fn mixes(&self, old: &Self) -> [Self; 6] {
        let new = self;
        let mix = |ca: &Self, own: &Self, crl: &Self| Self {
            ca: ca.ca.clone(),
            cert: own.cert.clone(),
            key: own.key.clone(),
            crl: crl.crl.clone(),
        };
        [
            mix(new, new, old),
            mix(new, old, new),
            mix(old, new, new),
            mix(new, old, old),
            mix(old, new, old),
            mix(old, old, new),
        ]
    }
}

impl Debug for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Contents").finish_non_exhaustive()
    }
}

/// An error in the files or lists, and the key of their setting.
#[derive(Debug, Clone)]
struct Flaw {
    key: &'static str,
    why: String,
    severity: Severity,
}

fn invalid(key: &'static str, why: String) -> Flaw {
    Flaw { key, why, severity: Severity::Invalid }
}

fn failed(key: &'static str, path: &Path, why: &dyn Display) -> Flaw {
    invalid(key, format!("{}: {why}", path.display()))
}

impl Tls {
    /// Reads the files, and checks that the certificate has the member's name if that is given.
    pub(super) fn read(settings: &Settings, report: &mut Report) -> Option<Self> {
        let needed = ["tls_ca", "tls_cert", "tls_key"];
        if let Some(key) = needed.into_iter().find(|key| !report.is_given(key)) {
            let why = format!("QUIC needs {key}, which `swim tls` creates");
            report.error(report.place("transport"), why);
        }
        let sources = Sources {
            ca: settings.tls_ca.clone()?,
            cert: settings.tls_cert.clone()?,
            key: settings.tls_key.clone()?,
            crl: settings.tls_crl.clone(),
            names: match settings.tls_names {
                TlsNames::Full => NameRule::Full,
                TlsNames::Short => NameRule::Short,
                TlsNames::Shared => NameRule::Shared,
            },
            allowed: settings.tls_allowed.clone(),
            revoked: settings.tls_revoked.clone(),
        };
        let mode = match settings.tls_mode {
            TlsMode::Accept => Mode::Accept,
            TlsMode::Send => Mode::Send,
            TlsMode::Require => Mode::Require,
        };
        let contents = sources.read();
        let identity = sources.identity(&contents, settings.name.as_deref()).map_err(|flaw| {
            report.add(flaw.severity, report.place(flaw.key).without_value(), flaw.why);
        });
        let has_watch_port = settings.crash_evidence;
        let tls = Self { identity: identity.ok()?, sources, mode, has_watch_port, contents };
        for warning in tls.identity.warnings() {
            report.warn(Default::default(), warning);
        }
        Some(tls)
    }

    /// Starts a node over QUIC.
    pub async fn spawn(
        &self,
        builder: NodeBuilder,
        certificates: Certificates<Self>,
    ) -> Result<Node, SpawnError> {
        let tls = self.clone();
        let bind = move |address| {
            let (certificates, tls) = (certificates.clone(), tls.clone());
            async move { certificates.bind(address, tls).await }
        };
        builder.bind_host_transport(bind).runtime_has_io().spawn().await
    }

    /// Returns the error for a member whose name the certificate does not prove.
    pub fn name_error(&self, name: &str) -> String {
        format!("tls_cert: {}", self.sources.other_name(name, &self.identity))
    }

    /// Returns the keys of the settings whose files have other contents than in `former`.
    pub fn changed_files(&self, former: &Self) -> Vec<String> {
        let both = self.contents.by_key().into_iter().zip(former.contents.by_key());
        both.filter(|(new, old)| new != old).map(|((key, _), _)| key.to_owned()).collect()
    }

    /// Checks that the files are valid for the running member with this name.
    pub fn check_name(&self, name: &str) -> Result<(), String> {
        if self.identity.is_for(name) { Ok(()) } else { Err(self.name_error(name)) }
    }
}

impl IdentityFiles for Tls {
    fn mode(&self) -> Mode {
        self.mode
    }

    fn has_watch_port(&self) -> bool {
        self.has_watch_port
    }

    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn read_again(&mut self, name: &str) -> Result<(), String> {
        let new = self.sources.read();
        let mixes = new.mixes(&self.contents);
        let mut first_flaw = None;
        for contents in [new].into_iter().chain(mixes) {
            match self.sources.identity(&contents, Some(name)) {
                Ok(identity) => {
                    (self.identity, self.contents) = (identity, contents);
                    break;
                }
                Err(flaw) => first_flaw = first_flaw.or(Some(flaw)),
            }
        }
        first_flaw.map_or(Ok(()), |Flaw { key, why, .. }| Err(format!("{key}: {why}")))
    }
}

impl Sources {
    fn read(&self) -> Contents {
        let read = |key, path: &Path| -> Result<Bytes, Flaw> {
            Ok(Arc::new(file::read(path, MAX_MEBIBYTES).map_err(|it| failed(key, path, &it))?))
        };
        Contents {
            ca: read("tls_ca", &self.ca),
            cert: read("tls_cert", &self.cert),
            key: match read_private(&self.key, MAX_KEY) {
                Ok(key) => Ok(Arc::new(key)),
                Err(why) => Err(failed("tls_key", &self.key, &why)),
            },
            crl: self.crl.as_deref().map(|path| read("tls_crl", path)),
        }
    }

    fn identity(&self, contents: &Contents, name: Option<&str>) -> Result<Identity, Flaw> {
        fn bytes(read: &Result<Bytes, Flaw>) -> Result<&[u8], Flaw> {
            read.as_deref().map(AsRef::as_ref).map_err(Flaw::clone)
        }
        let (authorities, certificate) = (bytes(&contents.ca)?, bytes(&contents.cert)?);
        let lists = contents.crl.as_ref().map(bytes).transpose()?;
        let identity = Identity::from_files(authorities, certificate, bytes(&contents.key)?, lists)
            .and_then(|identity| identity.with_name_rule(self.names).allow(&self.allowed))
            .and_then(|identity| identity.try_revoke(&self.revoked));
        let identity = identity.map_err(|error| {
            let flaw = match (error.part(), &self.crl) {
                (IdentityPart::Authorities, _) => failed("tls_ca", &self.ca, &error),
                (IdentityPart::Key, _) => failed("tls_key", &self.key, &error),
                (IdentityPart::RevocationLists, Some(path)) => failed("tls_crl", path, &error),
                (IdentityPart::Allowed, _) => invalid("tls_allowed", error.to_string()),
                (IdentityPart::Revoked, _) => invalid("tls_revoked", error.to_string()),
                _ => failed("tls_cert", &self.cert, &error),
            };
            if error.is_untimely() { Flaw { severity: Severity::Untimely, ..flaw } } else { flaw }
        })?;
        // A certificate without the name of any member fits no default name either.
        let has_name = name.map_or(!identity.names().is_empty(), |name| identity.is_for(name));
        if !has_name {
            let why = self.other_name(name.unwrap_or("a member"), &identity);
            return Err(invalid("tls_cert", why));
        }
        Ok(identity)
    }

    fn other_name(&self, name: &str, identity: &Identity) -> String {
        let has_name = !identity.names().is_empty();
        let names = if has_name { identity.names() } else { identity.full_names() };
        let advice = if has_name { "set name (--name); or" } else { "that is a wildcard, so" };
        format!(
            "{}: the certificate is for {}, not for {name:?}: {advice} if members share it, set \
             tls_names = \"shared\" (--tls-names shared)",
            self.cert.display(),
            names.join(", ")
        )
    }
}

#[cfg(all(test, unix))]
mod tests;
