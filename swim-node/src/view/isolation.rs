//! Detects that this node is isolated: it receives nothing, although it had other live members.
//!
//! Other members may then have declared it dead. So an isolated node has no quorum, and after that
//! or a standstill it names no leader for a while.

use std::time::{Duration, Instant, SystemTime};

use swim_core::{MemberId, MemberState};

use crate::diagnostics::info::Isolation;
use crate::driver::Driver;

/// Configured probe intervals without a message that are normal in a small cluster.
const QUIET_INTERVALS: u32 = 3;

/// Whether this node is isolated, and since when.
#[derive(Debug)]
pub(crate) struct IsolationMonitor {
    /// Shortest silence that means isolation.
    min_silence: Duration,
    /// When the last message of another node arrived.
    last_message: Option<Instant>,
    /// Whether other members were live then.
    had_live_members: bool,
    /// Beginning of the silence on both clocks, if the node is isolated.
    since: Option<(Instant, SystemTime)>,
}

impl IsolationMonitor {
    /// `probe_interval` is the configured one. The current one grows when answers are missing,
    /// which would delay the report.
    pub(crate) fn new(probe_interval: Duration) -> Self {
        Self {
            min_silence: probe_interval * QUIET_INTERVALS,
            last_message: None,
            had_live_members: false,
            since: None,
        }
    }

    /// Returns since when the node is isolated.
    pub(crate) fn isolation(&self, now: Instant) -> Option<Isolation> {
        let (began, since) = self.since?;
        Some(Isolation { since, lasted: now.saturating_duration_since(began) })
    }

    /// Returns for how long nothing had arrived from live members when a message arrived `at` this
    /// time.
    fn silence_before(&self, at: Instant) -> Duration {
        let last = self.last_message.filter(|_| self.had_live_members);
        last.map_or(Duration::ZERO, |last| at.saturating_duration_since(last))
    }

    /// Notes that a message has arrived. Returns how long the node was isolated, if it was.
    fn record_message(&mut self, at: Instant, has_live_members: bool) -> Option<Duration> {
        self.last_message = Some(at);
        self.had_live_members = has_live_members;
        self.since.take().map(|(began, _)| at.saturating_duration_since(began))
    }
}

impl Driver {
    /// Updates the state of isolation after each input. O(1).
    pub(crate) fn watch_isolation(&mut self) {
        let last_message = self.protocol.last_message();
        let has_live_members = !self.view.is_single_node();
        if let Some(last) = last_message
            && last_message != self.isolation.last_message
        {
            let silence = self.isolation.silence_before(last);
            let isolation = self.isolation.record_message(last, has_live_members);
            if let Some(lasted) = isolation {
                tracing::info!("no longer isolated, after {:.0} s", lasted.as_secs_f64());
            }
            // A standstill is silence too, but no isolation.
            if isolation.is_some() || self.is_isolating(silence) {
                self.view.resume();
            }
            return;
        }
        let may_be_isolated =
            has_live_members || (self.isolation.had_live_members && self.view.counts().dead > 0);
        if !may_be_isolated || self.isolation.since.is_some() {
            return;
        }
        let Some(last) = last_message else { return };
        let now = tokio::time::Instant::now();
        if self.next_timeout() <= now {
            // This node may have stood still. `wake_up` finds that out before the timers fire.
            return;
        }
        // A node that stood still could not receive anything.
        let began = self.view.resumed_at().map_or(last, |resumed| last.max(resumed));
        let now = now.into_std();
        let silence = now.saturating_duration_since(began);
        if self.is_isolating(silence) {
            self.view.begin_isolation();
            let since = SystemTime::now().checked_sub(silence).unwrap_or(SystemTime::UNIX_EPOCH);
            self.isolation.since = Some((began, since));
            tracing::warn!(
                "this agent is isolated: nothing has arrived from other members for {:.0} s; check \
                 its network, and whether the others run",
                silence.as_secs_f64()
            );
        }
    }

    /// Returns whether a silence is so long that other members may have declared this node dead.
    fn is_isolating(&self, silence: Duration) -> bool {
        silence > self.isolation.min_silence && silence > self.protocol.suspicion_timeout()
    }

    /// Ends the isolation if an operator has removed the last other member. Members that expire do
    /// not end it.
    pub(crate) fn end_isolation_after_removal(&mut self) {
        if self.view.is_single_node()
            && self.view.counts().dead == 0
            && self.isolation.since.take().is_some()
        {
            self.view.resume();
        }
    }

    /// Returns since when this node receives nothing from a member, if the node is isolated and the
    /// member was live when that began.
    pub(crate) fn unreachable_since(&self, id: &MemberId) -> Option<SystemTime> {
        let (began, since) = self.isolation.since?;
        let member = self.view.find(id.as_str())?;
        let is_concerned = match member.state {
            MemberState::Alive | MemberState::Suspect => member.name != self.context.name,
            MemberState::Dead => member.changed_at() >= began,
            MemberState::Left => false,
        };
        is_concerned.then_some(since)
    }
}
