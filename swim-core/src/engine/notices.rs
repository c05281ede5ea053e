//! The calls of [`Engine`] for user events and queries. [`Notifier`](super::Notifier) does the work.

use std::time::Duration;

use super::message::{MemberIdx, NoticeMessage, Response, Source};
use super::output::{Output, Profile};
use super::{Engine, FormerRun};
use crate::error::EventError;
use crate::event_envelope::{Notice, Stamp};
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

impl<P: Profile> Engine<P> {
    /// Sends an event with this body to all members, and delivers it to this node's user. O(log n)
    /// for `n` events in the archive.
    ///
    /// # Errors
    /// The event is too large, other members must receive earlier events first, or this node has
    /// left. Nothing has changed then.
    pub fn send_notice<O: Output<P>>(
        &mut self,
        now: Time,
        body: P::Body,
        out: &mut O,
    ) -> Result<Stamp, EventError> {
        self.start(now, out);
        self.notifier(out).send_notice(now, body)
    }

    /// Handles one message about user events. It never panics. Invalid messages are ignored and
    /// counted.
    pub fn handle_notices<O: Output<P>>(
        &mut self,
        now: Time,
        source: Source<P::Address>,
        message: NoticeMessage<'_, P::Body>,
        out: &mut O,
    ) {
        self.start(now, out);
        self.cx.stats.messages_received += 1;
        if source.member != Some(self.cx.table.me) {
            self.detection.receive_clock.record_message(now);
        }
        self.notifier(out).handle_notices(now, source, message);
    }

    /// Sends a query to all members, and accepts their answers until `timeout` has passed.
    ///
    /// # Errors
    /// Those of [`send_notice`](Self::send_notice), and too many open queries.
    pub fn start_query<O: Output<P>>(
        &mut self,
        now: Time,
        body: P::Body,
        timeout: Duration,
        out: &mut O,
    ) -> Result<Stamp, EventError> {
        self.start(now, out);
        self.notifier(out).start_query(now, body, timeout)
    }

    /// Closes a query before its timeout, so that another one can start. Late answers are ignored.
    /// A query that still waits in the backlog or the join buffer is not sent.
    pub fn close_query(&mut self, id: u64) {
        self.queries.close(id);
        self.user_events.withdraw(id);
    }

    /// Responds to a query of `to`: directly, and through up to `relays` random members. Relays
    /// that have recently reached more members than this node pass the response on too. Sends
    /// nothing if `to` is not a live member. The response is repeated until `to` confirms it.
    pub fn answer_query<O: Output<P>>(
        &mut self,
        now: Time,
        query: (u64, Option<MemberIdx>),
        response: Response<'_>,
        relays: usize,
        out: &mut O,
    ) {
        self.start(now, out);
        self.notifier(out).answer_query(now, query, response, relays);
    }

    /// Returns true if this event would be accepted from a member now. The bodies of all others are
    /// ignored.
    pub fn is_new_notice(&self, notice: &Notice<P::Body>) -> bool {
        self.user_events.is_new(notice, &self.membership.incarnation_limit)
    }

    /// Returns the Lamport clock of events. It is not below any event received, up to the limit for
    /// clocks.
    pub fn notice_clock(&self) -> u64 {
        self.user_events.clock()
    }

    /// Returns how many events wait to be gossiped.
    pub fn events_waiting(&self) -> usize {
        self.user_events.waiting()
    }

    pub(crate) fn record_standstill(&mut self, now: Time, lasted: Duration) {
        self.user_events.ages.record_standstill(now, lasted);
    }

    pub(crate) fn resume_events(&mut self, former: FormerRun) {
        self.user_events.resume(former);
    }

    #[inline]
    pub(crate) fn start_of_events(&self) -> Option<u64> {
        self.user_events.start_of_history().filter(|_| self.cx.table.others() > 0)
    }

    /// Starts to delay this node's events, unless they are delayed already.
    pub(crate) fn start_delay(&mut self, now: Time) {
        self.user_events.start_delay(now);
    }

    /// Sends the delayed events.
    pub(crate) fn end_delay<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        self.notifier(out).end_delay(now);
    }

    /// Returns how many events wait for the end of the delay.
    pub(crate) fn delayed_events(&self) -> usize {
        self.user_events.delayed()
    }

    /// Returns true if there are other members, and an event of this node may have reached none.
    pub(crate) fn has_unspread_events(&self, now: Time) -> bool {
        self.cx.table.others() > 0 && self.user_events.has_unspread(now)
    }

    /// Returns the sender of a message and its incarnation, if it has to refute an accusation, and
    /// so may have missed events. `None` also if the clock is 0, because there were no events.
    #[inline]
    pub(super) fn accused_sender(
        &self,
        source: &Source<P::Address>,
    ) -> Option<(MemberIdx, Incarnation)> {
        if self.user_events.clock() == 0 {
            return None;
        }
        let member = source.member?;
        let record = self.cx.table.get(member)?;
        // If only an ack has ended the suspicion here, the member still has to refute it.
        let is_accused = matches!(record.state(), MemberState::Suspect | MemberState::Dead)
            || self.detection.suspicions.is_confirmed_alive(member, record.incarnation);
        is_accused.then_some((member, record.incarnation))
    }
}
