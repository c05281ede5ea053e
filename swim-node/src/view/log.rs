//! Logs member events, at a limited rate, because other members decide how many there are.

use std::time::Duration;

use swim_core::{EventKind, MemberEvent as ProtocolEvent, MemberId, MemberState, Reason};
use tokio::time::Instant;

use crate::diagnostics::counters::Meter;
use crate::driver::ingress::rate_limit::{Bucket, Rate};

/// Maximum lines per second in the long run.
const RATE: u32 = 20;
/// Lines that may come at once, in seconds of `RATE`. A cluster of a thousand members that starts
/// or splits is logged completely.
const BURST: Duration = Duration::from_secs(60);

/// Logs events of members up to a rate.
#[derive(Debug, Default)]
pub(crate) struct MemberLog {
    bucket: Bucket,
    /// Events since the last line that were not logged.
    dropped: u64,
}

impl MemberLog {
    /// Logs an event, or counts it if there were too many.
    pub(crate) fn log_event(&mut self, event: &ProtocolEvent, meter: &Meter) {
        if self.take_line(meter) {
            log(event);
        }
    }

    /// Returns whether one more line may be logged. Logs before it how many were dropped.
    fn take_line(&mut self, meter: &Meter) -> bool {
        if !self.bucket.take(Rate::new(RATE, BURST), Instant::now()) {
            self.dropped += 1;
            meter.log_lines_dropped.one();
            return false;
        }
        if self.dropped > 0 {
            tracing::warn!(dropped = self.dropped, "too many member events, some were not logged");
            self.dropped = 0;
        }
        true
    }
}

fn log(event: &ProtocolEvent) {
    let ProtocolEvent { address, incarnation, .. } = event;
    // Other members choose their names, so control characters are escaped.
    let member = event.member.as_str().escape_debug();
    let kind = event.kind.as_str();
    let reason = event.reason.as_str();
    let named = || event.by.as_ref().map_or("another member", MemberId::as_str).escape_debug();
    let by = event.by.as_ref().map(|by| tracing::field::display(by.as_str().escape_debug()));
    let was_live = event.old_state.is_some_and(MemberState::is_live);
    match (event.kind, event.old_address) {
        (EventKind::Conflict, other) => {
            let other = other.map(tracing::field::display);
            tracing::warn!(%member, %address, other, incarnation, by, "two agents have this name");
        }
        (EventKind::Refuted, _) if event.reason.is_removal() => {
            let by = named();
            tracing::warn!(
                reason,
                "{by} removed this agent from the cluster; this agent refutes it"
            );
        }
        (EventKind::Refuted, Some(other)) => {
            tracing::warn!(
                %member, %address, %other, incarnation, by,
                "another address uses this agent's name: an earlier run of it, or another agent"
            );
        }
        (EventKind::Refuted, None) if event.old_state == event.state => {
            let by = named();
            tracing::info!(
                incarnation,
                "{by} reported this agent as suspect or dead; this agent refutes it"
            );
        }
        (EventKind::Updated, Some(other)) if was_live => {
            tracing::warn!(
                %member, %address, %other, incarnation, by,
                "a live member has a new address: it restarted there, or another agent has its name"
            );
        }
        (EventKind::Updated, _) if event.reason == Reason::Restarted => {
            tracing::info!(%member, %address, incarnation, by, "member restarted");
        }
        (EventKind::Forgotten | EventKind::Updated, _) if !event.reason.is_removal() => {
            tracing::debug!(%member, %address, incarnation, by, reason, "member {kind}");
        }
        _ => tracing::info!(%member, %address, incarnation, by, reason, "member {kind}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn dropped_lines_are_counted() {
        let mut log = MemberLog::default();
        let meter = Meter::default();
        let mut dropped = |count| {
            let before = meter.read().log_lines_dropped;
            let logged = (0..count).filter(|_| log.take_line(&meter)).count() as u64;
            assert_eq!(meter.read().log_lines_dropped - before, count - logged);
            count - logged
        };
        assert_eq!(dropped(1_500), 299);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(dropped(25), 5);
    }
}
