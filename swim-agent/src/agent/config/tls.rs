//! Settings of the transport: its kind, the certificate files, and the names in them.

use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::agent::config::secret_file;

/// A setting that is missing, wrong or without effect.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {why}")]
pub(crate) struct TlsError {
    pub(crate) key: &'static str,
    pub(crate) why: String,
    /// A certificate has expired or is not valid yet. The same settings may work later.
    pub(crate) is_untimely: bool,
}

impl TlsError {
    pub(crate) fn new(key: &'static str, why: String) -> Self {
        Self { key, why, is_untimely: false }
    }
}

type Complete<T> = Result<T, TlsError>;

/// Error of a setting for QUIC without QUIC.
const NO_QUIC: &str = "this needs QUIC (transport = \"quic\", --transport quic)";

/// How members communicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Transport {
    /// UDP and TCP, plain or encrypted with a shared key.
    Udp,
    /// QUIC: each member proves its name with a certificate.
    Quic,
}

/// TLS modes: the steps from UDP and TCP to QUIC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum TlsMode {
    /// Send over UDP and TCP, accept both and QUIC.
    Accept,
    /// Send over QUIC, accept UDP, TCP and QUIC.
    Send,
    /// Send and accept QUIC only.
    Require,
}

/// The names in a certificate that are names of members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum TlsNames {
    /// Whole DNS names and URIs, such as web-1.example.com.
    Full,
    /// The first part of DNS names and the last part of URIs, such as web-1.
    Short,
    /// Members share one certificate or SPIFFE ID, and can act as each other.
    Shared,
}

/// The settings of the transport, as flags or as keys of the configuration file.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct TlsSettings {
    /// How members communicate [default: udp].
    #[arg(long, value_enum, value_name = "KIND")]
    pub(crate) transport: Option<Transport>,
    /// File with the certificates of the authorities that members are checked against; for QUIC.
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Certificate with the name of this member; for QUIC.
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of the certificate; for QUIC.
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// File with revocation lists (CRL) of the authorities; for QUIC.
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_crl: Option<PathBuf>,
    /// Step of a cluster that changes from UDP to QUIC [default: require].
    #[arg(long, value_enum, value_name = "MODE")]
    pub(crate) tls_mode: Option<TlsMode>,
    /// Names in a certificate that are names of members [default: full].
    #[arg(long, value_enum, value_name = "RULE")]
    pub(crate) tls_names: Option<TlsNames>,
    /// DNS name, *.DOMAIN, SPIFFE ID or ID/* that may join; may be given several times [default:
    /// all].
    #[arg(long, value_name = "NAME")]
    pub(crate) tls_allowed: Vec<String>,
    /// Certificate to reject, by its name or serial number; may be given several times.
    #[arg(long, value_name = "NAME|SERIAL")]
    pub(crate) tls_revoked: Vec<String>,
}

impl TlsSettings {
    /// Returns the keys of the settings that are given.
    fn given(&self) -> impl Iterator<Item = &'static str> {
        [
            ("transport", self.transport.is_some()),
            ("tls_ca", self.tls_ca.is_some()),
            ("tls_cert", self.tls_cert.is_some()),
            ("tls_key", self.tls_key.is_some()),
            ("tls_crl", self.tls_crl.is_some()),
            ("tls_allowed", !self.tls_allowed.is_empty()),
            ("tls_mode", self.tls_mode.is_some()),
            ("tls_names", self.tls_names.is_some()),
            ("tls_revoked", !self.tls_revoked.is_empty()),
        ]
        .into_iter()
        .filter_map(|(key, is_given)| is_given.then_some(key))
    }

    /// Returns these settings, and those of the file where there is no flag.
    pub(crate) fn or(self, file: Self) -> Self {
        let or_list = |flags: Vec<String>, file| if flags.is_empty() { file } else { flags };
        Self {
            transport: self.transport.or(file.transport),
            tls_ca: self.tls_ca.or(file.tls_ca),
            tls_cert: self.tls_cert.or(file.tls_cert),
            tls_key: self.tls_key.or(file.tls_key),
            tls_mode: self.tls_mode.or(file.tls_mode),
            tls_names: self.tls_names.or(file.tls_names),
            tls_crl: self.tls_crl.or(file.tls_crl),
            tls_allowed: or_list(self.tls_allowed, file.tls_allowed),
            tls_revoked: or_list(self.tls_revoked, file.tls_revoked),
        }
    }

    /// Returns the first file that is missing, with its key. It may appear later.
    pub(crate) fn missing_file(&self) -> Option<(&'static str, &Path)> {
        let files = [
            ("tls_ca", &self.tls_ca),
            ("tls_cert", &self.tls_cert),
            ("tls_key", &self.tls_key),
            ("tls_crl", &self.tls_crl),
        ];
        let mut files = files.into_iter().filter_map(|(key, path)| Some((key, path.as_deref()?)));
        files.find(|(_, path)| path.to_str().is_some_and(secret_file::is_missing))
    }

    /// Checks the settings. Calls `read` with those for QUIC.
    pub(crate) fn complete<T>(self, read: impl FnOnce(Self) -> Complete<T>) -> Complete<Option<T>> {
        if self.transport != Some(Transport::Quic) {
            return match self.given().find(|key| *key != "transport") {
                Some(key) => Err(TlsError::new(key, NO_QUIC.to_owned())),
                None => Ok(None),
            };
        }
        read(self).map(Some)
    }
}

/// Merges the settings of the flags into those of the file at `path`. Calls `read` with those for
/// QUIC. Errors name their source. The inner error is a certificate that is not valid at this time.
pub(crate) fn merged<T>(
    flags: TlsSettings,
    file: TlsSettings,
    path: &str,
    read: impl FnOnce(TlsSettings) -> Complete<T>,
) -> Result<Result<Option<T>, String>, (String, String)> {
    let given: Vec<_> = flags.given().collect();
    match flags.or(file).complete(read) {
        Ok(complete) => Ok(Ok(complete)),
        Err(error) if error.is_untimely => Ok(Err(error.to_string())),
        Err(TlsError { key, why, .. }) if given.contains(&key) => {
            Err((format!("--{}", key.replace('_', "-")), why))
        }
        Err(error) => Err((path.to_owned(), error.to_string())),
    }
}
