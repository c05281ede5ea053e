//! [`Plan`]: a valid check, in the form in which the agent runs it.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use super::command::Command;
use super::grpc::Call;
use super::http;
use super::request::Request;
use super::tcp::Tcp;
use crate::status::Status;

pub(super) const DEFAULT_INTERVAL: Duration = Duration::from_secs(10);
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// A valid check. It has no `Debug`, because its target may have secrets.
#[derive(PartialEq)]
pub(crate) struct Plan {
    pub(crate) target: Target,
    pub(crate) timing: Timing,
    pub(crate) labels: CheckLabels,
    /// The number by which all releases find the check's report in `reports.jsonl`.
    pub(crate) stored_key: u64,
}

/// The kind of a check, with all that decides the result of one run.
#[derive(PartialEq, Hash)]
pub(crate) enum Target {
    Http(Box<Request>),
    Tcp(Box<Tcp>),
    Grpc(Box<Call>),
    Command(Command),
    Ttl(Duration),
}

/// When a check runs, and when its results change the status.
#[derive(Default, PartialEq)]
pub(crate) struct Timing {
    pub(super) interval: Option<Duration>,
    pub(super) timeout: Option<Duration>,
    pub(super) successes: Option<u8>,
    pub(super) failures: Option<u8>,
    pub(super) failures_before_warning: Option<u8>,
    pub(crate) initial_status: Option<Status>,
    pub(crate) remove_after: Option<Duration>,
}

#[derive(PartialEq)]
pub(crate) struct CheckLabels {
    pub(crate) id: Option<String>,
    pub(crate) name: Option<String>,
    pub(crate) notes: Option<String>,
}

impl Plan {
    /// Returns true if the status of one check also holds for the other after a reload. Only the
    /// kind and its text count, so a new header resets no status.
    pub(crate) fn has_same_target(&self, other: &Self) -> bool {
        self.target.kind_and_text() == other.target.kind_and_text()
    }

    /// Hashes the whole target. A status holds after a restart if this is the same. Another build
    /// may hash differently, and then finds the report only by [`stored_key`](Self::stored_key).
    pub(crate) fn fingerprint(&self) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.target)
    }

    pub(crate) fn kind(&self) -> &'static str {
        self.target.kind_and_text().0
    }

    /// Returns `None` if the agent runs the check.
    pub(crate) fn ttl(&self) -> Option<Duration> {
        if let Target::Ttl(time) = self.target { Some(time) } else { None }
    }

    pub(crate) fn is_command(&self) -> bool {
        matches!(self.target, Target::Command(_))
    }

    /// Returns an output without the response, if the request may have a secret. A response can
    /// repeat that secret in any encoding.
    pub(crate) fn without_secrets<'a>(&self, output: &'a str) -> &'a str {
        match &self.target {
            Target::Http(request) if request.may_have_secret() => http::without_body(output),
            Target::Http(_)
            | Target::Tcp(_)
            | Target::Grpc(_)
            | Target::Command(_)
            | Target::Ttl(_) => output,
        }
    }
}

impl Target {
    fn kind_and_text(&self) -> (&'static str, &str) {
        match self {
            Self::Http(request) => ("http", &request.text),
            Self::Tcp(tcp) => ("tcp", &tcp.text),
            Self::Grpc(call) => ("grpc", &call.text),
            Self::Command(command) => ("command", &command.text),
            Self::Ttl(_) => ("ttl", ""),
        }
    }
}

impl Timing {
    pub(crate) fn interval(&self) -> Duration {
        self.interval.unwrap_or(DEFAULT_INTERVAL)
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(self.interval().min(DEFAULT_TIMEOUT))
    }
}
