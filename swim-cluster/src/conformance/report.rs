//! The results of the checks.

use std::fmt;

/// One thing that a cluster does over its transport. The checks run in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Check {
    /// Three nodes start. A transport that proves names can also [sign](crate::Transport::sign).
    Start,
    /// The nodes have different IPs. Otherwise this check is switched off, and the other checks
    /// cannot notice a wrong source address.
    Addresses,
    /// Two nodes join the first, and all list each other as alive.
    Join,
    /// A value of 16 bytes gets from each node to all others.
    SmallKeys,
    /// A value of 60 kB does, which needs a stream.
    LargeKeys,
    /// A request and an answer of 16 bytes pass between all nodes.
    SmallRequests,
    /// A request and an answer of 300 kB do.
    LargeRequests,
    /// An event of 16 bytes gets from each node to all others.
    SmallEvents,
    /// An event of 20 kB does.
    LargeEvents,
    /// Each node has received datagrams. If none has, they are switched off, and each message costs
    /// a stream.
    ///
    /// [`run`](super::run) also sends datagrams from each node to all others, up to the size that
    /// nodes use. They must arrive unchanged, and an answer to their source must reach their
    /// sender. Lost ones are repeated.
    Datagrams,
    /// No running node was reported dead.
    NoFalseDeaths,
    /// The crash of the third node is reported.
    Crash,
    /// The crash is reported without the tolerated pause. This is switched off unless the transport
    /// [reports crashes](crate::Transport::reports_crashes) or has a port for watches. It needs
    /// datagrams too. It is omitted if streams come from a proxy, which gives no evidence.
    CrashEvidence,
    /// The third node starts again, is recognised as restarted, and exchanges requests.
    Restart,
    /// Datagrams pass between all nodes after the restart too. This is omitted unless
    /// [`Datagrams`](Self::Datagrams) has passed, and by [`run_with`](super::run_with).
    DatagramsAfterRestart,
    /// No datagram was garbled or cut, in a burst of sizes up to
    /// [`max_datagram`](crate::Transport::max_datagram) either. Datagrams of that burst may be
    /// lost. This is omitted unless the other checks of datagrams have passed.
    IntactDatagrams,
}

/// Reason why a check has not passed.
#[derive(Debug, Clone)]
pub(super) enum Finding {
    Failed(String),
    SwitchedOff(String),
}

impl<E: std::error::Error> From<E> for Finding {
    fn from(error: E) -> Self {
        Self::Failed(error.to_string())
    }
}

pub(super) type Outcome<T = ()> = Result<T, Finding>;

/// The results of a [run](super::run). Its text has a line for each check, with the reason if the
/// check has failed or is switched off. No check follows a failed start or join.
#[derive(Debug, Clone)]
#[must_use = "call `assert_passed`, or a failure goes unnoticed"]
pub struct Report(Vec<(Check, Outcome)>);

impl Report {
    pub(super) fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn add(&mut self, check: Check, outcome: Outcome) {
        self.0.push((check, outcome));
    }

    pub(super) fn has_passed(&self, check: Check) -> bool {
        self.checks_with(Outcome::is_ok).contains(&check)
    }

    /// Returns the checks that have failed.
    pub fn failed(&self) -> Vec<Check> {
        self.checks_with(|outcome| matches!(outcome, Err(Finding::Failed(_))))
    }

    /// Returns the checks of features that the transport lacks. A cluster works without them.
    pub fn switched_off(&self) -> Vec<Check> {
        self.checks_with(|outcome| matches!(outcome, Err(Finding::SwitchedOff(_))))
    }

    fn checks_with(&self, is_wanted: fn(&Outcome) -> bool) -> Vec<Check> {
        self.0.iter().filter(|(_, outcome)| is_wanted(outcome)).map(|(check, _)| *check).collect()
    }

    /// Asserts that all checks have passed.
    ///
    /// # Panics
    /// With the whole report, if a check has failed or is switched off.
    #[track_caller]
    pub fn assert_passed(&self) {
        self.assert_passed_without(&[]);
    }

    /// Like [`assert_passed`](Self::assert_passed), but these checks may be switched off.
    ///
    /// # Panics
    /// With the whole report, if a check has failed or another one is switched off.
    #[track_caller]
    pub fn assert_passed_without(&self, optional: &[Check]) {
        assert!(self.failed().is_empty(), "a cluster does not work over this transport:\n{self}");
        assert!(
            self.switched_off().iter().all(|check| optional.contains(check)),
            "a check is switched off; `assert_passed_without` accepts that:\n{self}"
        );
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(check, outcome)| match outcome {
            Ok(()) => writeln!(f, "ok      {check:?}"),
            Err(Finding::Failed(why)) => writeln!(f, "FAILED  {check:?}: {why}"),
            Err(Finding::SwitchedOff(why)) => writeln!(f, "off     {check:?}: {why}"),
        })
    }
}
