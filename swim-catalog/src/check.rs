//! [`Check`]: the settings of a health check, as JSON and TOML have them, and their limits.
//!
//! `local/checks/` validates a check and runs it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};

use crate::status::Status;

/// Maximum bytes of the ID and of the name of a check, and of its notes.
pub(crate) const MAX_NAME: usize = 512;
pub(crate) const MAX_NOTES: usize = 4_096;
pub(crate) const MAX_WARNING_STATUSES: usize = 16;
pub(crate) const MAX_THRESHOLD: u8 = 100;
/// Maximum bytes of a URL, an address, a command or a path.
pub(crate) const MAX_TARGET: usize = 4_096;
pub(crate) const MAX_HEADERS: usize = 32;
pub(crate) const MAX_METHOD: usize = 32;
pub(crate) const MAX_BODY: usize = 8_192;
/// Bytes that a check and each of its headers take in memory, apart from their texts.
const CHECK_OVERHEAD: usize = 512;
const HEADER_OVERHEAD: usize = 128;

/// A health check. It has exactly one of `http`, `tcp`, `grpc`, `ttl` and `command`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, expecting = "a check with http, tcp, grpc, ttl or command")]
#[non_exhaustive]
pub struct Check {
    /// Passes if a request to this URL has a status from 200 to 399.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1)))]
    pub http: Option<String>,
    /// Passes if `HOST:PORT` accepts a connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1)))]
    pub tcp: Option<String>,
    /// Passes while the service reports success at least this often. At most 24 h.
    #[serde(with = "crate::time", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "crate::time::Text"))]
    pub ttl: Option<Duration>,
    /// Passes if this command of `/bin/sh` exits with 0. Only configured services may have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(skip))]
    pub command: Option<String>,
    /// Time from one start to the next, at most 24 h. Default: 10 s.
    #[serde(with = "crate::time", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "crate::time::Text"))]
    pub interval: Option<Duration>,
    /// Time after which a run has failed. Default: 5 s, or the interval if that is shorter.
    #[serde(with = "crate::time", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "crate::time::Text"))]
    pub timeout: Option<Duration>,
    /// Failures in a row after which a passing check fails. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1, max = MAX_THRESHOLD)))]
    pub failures: Option<u8>,
    /// Successes in a row after which a check passes. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1, max = MAX_THRESHOLD)))]
    pub successes: Option<u8>,
    /// Whether TLS accepts any certificate, and not only those of the system's authorities.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tls_skip_verify: bool,
    /// A PEM file on the agent's host. TLS trusts its certificates instead of the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1, max = MAX_TARGET)))]
    pub tls_ca_file: Option<PathBuf>,
    /// The method of the request, in capital letters. Default: `GET`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_METHOD)))]
    #[cfg_attr(feature = "_schemas", schemars(pattern("^[A-Z]+$")))]
    pub method: Option<String>,
    /// Further headers of the request. No log, route or other member gets their values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(extend("maxProperties" = MAX_HEADERS)))]
    pub headers: BTreeMap<String, String>,
    /// Whether the response after up to 10 redirects decides. By default, a redirect passes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follow_redirects: bool,
    /// The body of the request. No log, route or other member gets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_BODY)))]
    pub body: Option<String>,
    /// The name that TLS asks for, and expects in the certificate. Default: the checked host.
    /// It is also the authority of a gRPC call.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1)))]
    pub tls_server_name: Option<String>,
    /// The HTTP statuses that count as a warning, such as 429.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_WARNING_STATUSES)))]
    #[cfg_attr(feature = "_schemas", schemars(inner(range(min = 200, max = 599))))]
    pub warning_statuses: Vec<u16>,
    /// Selects the check in a report. Default: `service:ID` with the ID of the service, or
    /// `service:ID:1` and so on if it has several checks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1, max = MAX_NAME)))]
    pub id: Option<String>,
    /// Names the check in the reason of a failure. Default: its kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1, max = MAX_NAME)))]
    pub name: Option<String>,
    /// A text for operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = MAX_NOTES)))]
    pub notes: Option<String>,
    /// The status until the first result: `passing`, `warning` or `critical`. Default: `starting`.
    #[serde(deserialize_with = "read_initial_status", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "String"))]
    #[cfg_attr(feature = "_schemas", schemars(extend("enum" = ["passing", "warning", "critical"])))]
    pub initial_status: Option<Status>,
    /// Removes the service when the check has been critical for this long, up to 30 days. A
    /// configured service returns with the next reload.
    #[serde(with = "crate::time", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "crate::time::Text"))]
    pub remove_after: Option<Duration>,
    /// Passes if `HOST:PORT` or `HOST:PORT/SERVICE` answers `SERVING` by gRPC's health protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1)))]
    pub grpc: Option<String>,
    /// Whether the gRPC check uses TLS.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub grpc_use_tls: bool,
    /// The exit codes of the command that count as a warning, such as 1 for a Nagios plugin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(skip))]
    pub warning_exit_codes: Vec<u8>,
    /// Whether the TCP check also needs a TLS handshake.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tcp_use_tls: bool,
    /// Whether an HTTP status from 300 to 399 fails the check.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fail_on_redirect: bool,
    /// Failures in a row after which a passing check has a warning, until it reaches `failures`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(range(min = 1, max = MAX_THRESHOLD)))]
    pub failures_before_warning: Option<u8>,
    /// A PEM file with the certificate that TLS presents to the server, followed by its issuers.
    /// Only configured services may have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(skip))]
    pub tls_cert_file: Option<PathBuf>,
    /// A PEM file with the private key of `tls_cert_file`. It may be the same file.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(skip))]
    pub tls_key_file: Option<PathBuf>,
}

pub(crate) const INITIAL_STATUSES: &str = "initial_status is passing, warning or critical";

/// A [`Status`] would read each unknown word as `critical`.
fn read_initial_status<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Status>, D::Error> {
    let word = String::deserialize(from)?;
    let mut results = [Status::Passing, Status::Warning, Status::Critical].into_iter();
    let status = results.find(|status| status.as_str() == word);
    status.map(Some).ok_or_else(|| serde::de::Error::custom(INITIAL_STATUSES))
}

/// Leaves out the body and the values of the headers, which may be secrets.
impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Check")
            .field("http", &self.http)
            .field("tcp", &self.tcp)
            .field("ttl", &self.ttl)
            .field("command", &self.command)
            .field("interval", &self.interval)
            .field("timeout", &self.timeout)
            .field("failures", &self.failures)
            .field("successes", &self.successes)
            .field("tls_skip_verify", &self.tls_skip_verify)
            .field("tls_ca_file", &self.tls_ca_file)
            .field("method", &self.method)
            .field("headers", &self.headers.keys())
            .field("follow_redirects", &self.follow_redirects)
            .field("tls_server_name", &self.tls_server_name)
            .field("warning_statuses", &self.warning_statuses)
            .field("id", &self.id)
            .field("name", &self.name)
            .field("notes", &self.notes)
            .field("initial_status", &self.initial_status)
            .field("remove_after", &self.remove_after)
            .field("grpc", &self.grpc)
            .field("grpc_use_tls", &self.grpc_use_tls)
            .field("warning_exit_codes", &self.warning_exit_codes)
            .field("tcp_use_tls", &self.tcp_use_tls)
            .field("fail_on_redirect", &self.fail_on_redirect)
            .field("failures_before_warning", &self.failures_before_warning)
            .field("tls_cert_file", &self.tls_cert_file)
            .field("tls_key_file", &self.tls_key_file)
            .finish_non_exhaustive()
    }
}

impl Check {
    /// The keys of a check, for the messages of the program.
    #[doc(hidden)]
    pub const KEYS: &[&str] = &[
        "http",
        "tcp",
        "ttl",
        "command",
        "interval",
        "timeout",
        "failures",
        "successes",
        "tls_skip_verify",
        "tls_ca_file",
        "method",
        "headers",
        "follow_redirects",
        "body",
        "tls_server_name",
        "warning_statuses",
        "id",
        "name",
        "notes",
        "initial_status",
        "remove_after",
        "grpc",
        "grpc_use_tls",
        "warning_exit_codes",
        "tcp_use_tls",
        "fail_on_redirect",
        "failures_before_warning",
        "tls_cert_file",
        "tls_key_file",
    ];

    /// Creates a check of a URL.
    pub fn http(url: impl Into<String>) -> Self {
        Self { http: Some(url.into()), ..Self::default() }
    }

    /// Creates a check of `HOST:PORT`.
    pub fn tcp(address: impl Into<String>) -> Self {
        Self { tcp: Some(address.into()), ..Self::default() }
    }

    /// Creates a check of `HOST:PORT` or `HOST:PORT/SERVICE` by gRPC's health protocol.
    pub fn grpc(target: impl Into<String>) -> Self {
        Self { grpc: Some(target.into()), ..Self::default() }
    }

    /// Creates a check that the service must renew within this time.
    pub fn ttl(time: Duration) -> Self {
        Self { ttl: Some(time), ..Self::default() }
    }

    /// Returns the bytes that count towards the limit of all added checks.
    pub(crate) fn size(&self) -> usize {
        let text = serde_json::to_vec(self).map_or(0, |json| json.len());
        text + CHECK_OVERHEAD + HEADER_OVERHEAD * self.headers.len()
    }

    /// Names the setting that acts with the agent's own rights, and so is not for clients. They
    /// get this error first, so it reads a check that may be invalid.
    pub(crate) fn privilege(&self) -> Option<&'static str> {
        if self.command.is_some() {
            Some("a command")
        } else if self.tls_cert_file.is_some() || self.tls_key_file.is_some() {
            Some("a client certificate")
        } else {
            None
        }
    }
}
