//! Follows the lines of a query, to find the members that have not answered and the reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use swim_admin::routes::query::QueryLine;

use super::reason_text;
use crate::output;
use crate::output::failure::Failure;

/// Why a member has not answered.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Why {
    /// The query is still open, or this command has lost it.
    Open,
    NotQueried,
    /// With the reason of the HTTP API.
    Declined(String),
    /// Its handler failed, and the mark of its deploy has this reason.
    DeployFailed(String),
    /// It and other hosts have refused, because they would have gone out together.
    AllAtOnce,
    /// With the member's state.
    Gone(String),
    Timeout,
}

impl Why {
    /// A handler that succeeds without output causes the same reply.
    pub(super) fn is_without_handler(&self) -> bool {
        matches!(self, Self::Declined(reason) if reason == "none")
    }

    /// Returns one word, for JSON.
    pub(super) fn as_str(&self) -> &str {
        match self {
            Self::Open => "interrupted",
            Self::NotQueried => "not_queried",
            Self::Declined(word) | Self::Gone(word) => word,
            Self::DeployFailed(_) => "failed",
            Self::AllAtOnce => "last_instance",
            Self::Timeout => "timeout",
        }
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open => f.write_str("no reply so far, and its handler may still run"),
            Self::NotQueried => f.write_str("not queried, because no such live member matches"),
            Self::Declined(reason) if reason == "failed" => {
                f.write_str("its handler failed, and its log has the details")
            }
            Self::Declined(reason) if reason == "last_instance" => write!(
                f,
                "{}: repair another one, or accept the outage with `swim service maintenance ID \
                 on` on that host, and `off` after the deploy; a host that is dead or has left \
                 counts until it is reaped, or until `swim force-leave --prune NAME`",
                reason_text(reason)
            ),
            Self::AllAtOnce => f.write_str(
                "refused, because all healthy hosts would go out together: add --batch, or use \
                 `swim deploy`",
            ),
            Self::DeployFailed(reason) => f.write_str(reason),
            Self::Declined(reason) => f.write_str(&reason_text(reason)),
            Self::Gone(state) => write!(f, "{} before it answered", output::printable(state)),
            Self::Timeout => f.write_str("no reply in time, and its handler may still run"),
        }
    }
}

/// The addressed members of one query.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) answered: BTreeSet<String>,
    pub(super) unanswered: BTreeMap<String, Why>,
}

impl Outcome {
    /// The `named` members count as addressed, even if they turn out not to be live.
    pub(super) fn new(named: &[String]) -> Self {
        let unanswered = named.iter().map(|name| (name.clone(), Why::Open)).collect();
        Self { answered: BTreeSet::new(), unanswered }
    }

    pub(super) fn add(&mut self, line: &QueryLine) {
        match line {
            QueryLine::Query { expected, .. } => {
                self.unanswered.values_mut().for_each(|why| *why = Why::NotQueried);
                self.unanswered.extend(expected.iter().map(|name| (name.clone(), Why::Open)));
            }
            QueryLine::Ack { .. } => {}
            QueryLine::Answer { from, .. } => self.add_answer(from),
            QueryLine::Declined { from, reason, .. } => {
                self.set(from, Why::Declined(reason.clone()));
            }
            QueryLine::Gone { from, state, .. } => self.set(from, Why::Gone(state.clone())),
            QueryLine::Done { missing, .. } => {
                missing.iter().for_each(|name| self.set(name, Why::Timeout));
                // The ack of a ping is its answer.
                let acked = self.unanswered.iter().filter(|(_, why)| **why == Why::Open);
                let acked = Vec::from_iter(acked.map(|(name, _)| name.clone()));
                acked.iter().for_each(|name| self.add_answer(name));
            }
        }
    }

    pub(super) fn failed_handlers(&self) -> BTreeSet<String> {
        let failed = self.unanswered.iter().filter(|(_, why)| why.as_str() == "failed");
        failed.map(|(name, _)| name.clone()).collect()
    }

    /// A host that refuses beside other addressed hosts needs a smaller batch, and no outage.
    pub(super) fn note_joint_refusal(&mut self) {
        if self.answered.len() + self.unanswered.len() > 1 {
            let refused =
                self.unanswered.values_mut().filter(|why| why.as_str() == "last_instance");
            refused.for_each(|why| *why = Why::AllAtOnce);
        }
    }

    /// Takes the reasons of failed deploys, by member.
    pub(super) fn explain(&mut self, reasons: BTreeMap<String, String>) {
        reasons.into_iter().for_each(|(name, reason)| self.set(&name, Why::DeployFailed(reason)));
    }

    fn add_answer(&mut self, name: &str) {
        self.answered.extend(self.unanswered.remove_entry(name).map(|(name, _)| name));
    }

    fn set(&mut self, name: &str, why: Why) {
        if let Some(former) = self.unanswered.get_mut(name) {
            *former = why;
        }
    }

    /// # Errors
    /// Names the members without an answer, by their reasons.
    pub(super) fn result(&self) -> Result<(), Failure> {
        let mut by_reason: BTreeMap<&Why, Vec<&String>> = BTreeMap::new();
        for (name, why) in &self.unanswered {
            by_reason.entry(why).or_default().push(name);
        }
        let describe = |(why, names)| format!("{}: {why}", output::names(names));
        let parts = Vec::from_iter(by_reason.into_iter().map(describe));
        if parts.is_empty() { Ok(()) } else { Err(Failure::Failed(parts.join("; "))) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_member_gets_its_last_reply() {
        let mut outcome = Outcome::new(&["a", "b", "c", "d", "e"].map(String::from));
        for line in [
            json!({"type": "query", "name": "q", "expected": ["a", "b", "c", "d"]}),
            json!({"type": "gone", "from": "a", "after_ms": 1, "state": "dead"}),
            json!({"type": "answer", "from": "a", "after_ms": 2, "payload": "late"}),
            json!({"type": "gone", "from": "b", "after_ms": 3, "state": "left"}),
            json!({"type": "declined", "from": "c", "after_ms": 4, "reason": "busy"}),
            json!({
                "type": "done", "acks": 0, "answers": 1, "declined": {"c": "busy"},
                "gone": {"a": "dead", "b": "left"}, "missing": ["d"], "dropped": 0, "after_ms": 5,
            }),
        ] {
            outcome.add(&serde_json::from_value(line).unwrap());
        }
        assert!(outcome.answered.iter().eq(["a"]));
        let reasons = Vec::from_iter(outcome.unanswered.values().map(Why::as_str));
        assert_eq!(reasons, ["left", "busy", "timeout", "not_queried"]);
    }
}
