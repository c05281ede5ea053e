//! Health checks: their settings, their schedule, and the thresholds against flapping.
//!
//! A new kind needs a field of [`Check`], a line in `Check::kinds`, and a branch in `Probe::run`.

mod authorities;
mod blocking;
mod capacity;
mod command;
mod connect;
mod failure;
mod http;
mod lookups;
mod probe;
mod request;
mod schedule;
mod slots;
mod tls;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::status::Status;
pub(crate) use capacity::Capacity;
use probe::Probe;
use request::Request;
pub(crate) use schedule::LastRun;
use schedule::Schedule;

const MIN_TIME: Duration = Duration::from_millis(10);
const MAX_TIME: Duration = Duration::from_secs(86_400);
const MAX_THRESHOLD: u8 = 100;
/// Maximum bytes of a URL, an address, a command or a path.
const MAX_TARGET: usize = 4_096;
/// Characters of a result that are kept.
const MAX_OUTPUT: usize = 512;

/// The result of one run in words; an error if it has failed.
pub(crate) type Outcome = Result<String, String>;

/// A health check. It has exactly one of `http`, `tcp`, `ttl` and `command`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "_schemas", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, expecting = "a check with http, tcp, ttl or command")]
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
    /// Passes while the service reports success at least this often.
    #[serde(with = "crate::time", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "crate::time::Text"))]
    pub ttl: Option<Duration>,
    /// Passes if this command of `/bin/sh` exits with 0. Only configured services may have one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(skip))]
    pub command: Option<String>,
    /// Time from one start to the next. Default: 10 s.
    #[serde(with = "crate::time", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(with = "crate::time::Text"))]
    pub interval: Option<Duration>,
    /// Time after which a run has failed. Default: the interval, at most 5 s.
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
    /// Whether HTTPS accepts any certificate, and not only those of the system's authorities.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tls_skip_verify: bool,
    /// A PEM file on the agent's host. HTTPS trusts its certificates instead of the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(min = 1, max = MAX_TARGET)))]
    pub tls_ca_file: Option<PathBuf>,
    /// The method of the request, in capital letters. Default: `GET`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "_schemas", schemars(length(max = request::MAX_METHOD)))]
    #[cfg_attr(feature = "_schemas", schemars(pattern("^[A-Z]+$")))]
    pub method: Option<String>,
    /// Further headers of the request. No log, route or other member gets their values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "_schemas", schemars(extend("maxProperties" = request::MAX_HEADERS)))]
    pub headers: BTreeMap<String, String>,
    /// Whether the response after up to 10 redirects decides. By default, a redirect passes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follow_redirects: bool,
}

/// Leaves out the values of the headers, which may be secrets.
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
            .finish()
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
    ];

    /// Creates a check of a URL.
    pub fn http(url: impl Into<String>) -> Self {
        Self { http: Some(url.into()), ..Self::default() }
    }

    /// Creates a check of `HOST:PORT`.
    pub fn tcp(address: impl Into<String>) -> Self {
        Self { tcp: Some(address.into()), ..Self::default() }
    }

    /// Creates a check that the service must renew within this time.
    pub fn ttl(time: Duration) -> Self {
        Self { ttl: Some(time), ..Self::default() }
    }

    fn kinds(&self) -> impl Iterator<Item = &'static str> {
        let kinds = [
            self.http.as_ref().map(|_| "http"),
            self.tcp.as_ref().map(|_| "tcp"),
            self.ttl.map(|_| "ttl"),
            self.command.as_ref().map(|_| "command"),
        ];
        kinds.into_iter().flatten()
    }

    pub(crate) fn kind(&self) -> &'static str {
        self.kinds().next().unwrap_or_default()
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        let mut targets = [&self.http, &self.tcp, &self.command].into_iter().flatten();
        let mut times = [self.ttl, self.interval, self.timeout].into_iter().flatten();
        let mut thresholds = [self.failures, self.successes].into_iter().flatten();
        if self.kinds().count() != 1 {
            Err("a check has exactly one of http, tcp, ttl and command".to_owned())
        } else if targets
            .any(|it| !(1..=MAX_TARGET).contains(&it.trim().len()) || it.contains('\0'))
        {
            Err(format!("the target of a check has 1 to {MAX_TARGET} bytes"))
        } else if times.any(|time| !(MIN_TIME..=MAX_TIME).contains(&time)) {
            Err("the times of a check are 10ms to 24h".to_owned())
        } else if thresholds.any(|count| !(1..=MAX_THRESHOLD).contains(&count)) {
            Err(format!("the thresholds of a check are 1 to {MAX_THRESHOLD}"))
        } else if self.tcp.as_ref().is_some_and(|address| probe::split_address(address).is_none()) {
            Err("a TCP check needs HOST:PORT".to_owned())
        } else {
            self.validate_http()
        }
    }

    fn validate_http(&self) -> Result<(), String> {
        let Some(url) = &self.http else {
            let has_request = self.method.is_some() || !self.headers.is_empty();
            if has_request || self.follow_redirects || self.tls_ca_file.is_some() {
                let keys = "method, headers, follow_redirects and tls_ca_file";
                return Err(format!("only an HTTP check has {keys}"));
            }
            return Ok(());
        };
        let request = Request::of(self, url)?;
        let Some(path) = &self.tls_ca_file else { return Ok(()) };
        let is_path =
            |it: &str| (1..=MAX_TARGET).contains(&it.len()) && !it.contains(char::is_control);
        if !path.to_str().is_some_and(is_path) {
            Err(format!("tls_ca_file is a path of 1 to {MAX_TARGET} bytes of printable text"))
        } else if self.tls_skip_verify {
            Err("set either tls_ca_file or tls_skip_verify".to_owned())
        } else if !request.target.is_https && !self.follow_redirects {
            Err("tls_ca_file needs a URL with https".to_owned())
        } else {
            Ok(())
        }
    }
}

/// Runs one check by HTTP, TCP or command again and again.
pub(crate) struct Runner {
    check: Check,
    schedule: Schedule<Probe>,
}

impl Runner {
    pub(crate) fn new(check: Check, capacity: Arc<Capacity>, last: LastRun) -> Self {
        Self { check, schedule: Schedule::new(Arc::clone(&capacity), Probe::new(capacity), last) }
    }

    pub(crate) fn last_run(&self) -> LastRun {
        self.schedule.last
    }

    /// Waits for the next result.
    pub(crate) async fn next(&mut self) -> Outcome {
        self.schedule.next(&self.check).await
    }
}

/// The status of a check after its thresholds.
#[derive(Debug, Clone)]
pub(crate) struct Verdict {
    pub(crate) status: Status,
    pub(crate) output: String,
    /// Results in a row that contradict the status.
    streak: u8,
}

impl Default for Verdict {
    fn default() -> Self {
        Self { status: Status::Starting, output: String::new(), streak: 0 }
    }
}

impl Verdict {
    /// Counts a result. Returns it if the status has changed.
    pub(crate) fn record(&mut self, check: &Check, outcome: Outcome) -> Option<Outcome> {
        let (status, needed, text) = match &outcome {
            Ok(text) => (Status::Passing, check.successes, text),
            // A check that has never passed has nothing to lose.
            Err(text) => {
                (Status::Critical, check.failures.filter(|_| self.status == Status::Passing), text)
            }
        };
        self.output = text.trim().chars().take(MAX_OUTPUT).collect();
        self.streak = if status == self.status { 0 } else { self.streak + 1 };
        if self.streak < needed.unwrap_or(1) {
            return None;
        }
        (self.status, self.streak) = (status, 0);
        Some(outcome.map_err(|_| self.output.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_changes_only_after_results_in_a_row() {
        let check = Check { successes: Some(2), failures: Some(3), ..Check::default() };
        let mut verdict = Verdict::default();
        let statuses = "+-++--+---+-++".chars().map(|result| {
            verdict
                .record(&check, if result == '+' { Ok(String::new()) } else { Err(String::new()) });
            &verdict.status.as_str()[..1]
        });
        assert_eq!(statuses.collect::<String>(), "sccppppppccccp");
    }
}
