//! Pending replies: responses to queries of members that are not live in this node's view.
//!
//! A new or restarted member can send a query before its own update has reached all members. Their
//! responses wait until the update arrives.

use std::time::{Duration, Instant};

use super::GossipProtocol;
use super::incoming::response;
use super::outgoing::Act;
use crate::engine::{MemberIdx, Response};
use crate::member::MemberId;
use crate::user_event::{Decline, UserQuery};

/// Maximum number of pending replies. Further ones are dropped and counted as refused.
const MAX_PENDING: usize = 64;
/// Maximum bytes of their payloads. A single one may be longer.
const MAX_PENDING_BYTES: usize = 1 << 20;
/// Time after which an update has reached all members, or never will.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// A response to a query of a member that is not live.
#[derive(Debug)]
struct PendingReply {
    query: u64,
    to: MemberId,
    payload: Option<Vec<u8>>,
    declined: Option<Decline>,
    relays: usize,
    until: Instant,
}

/// The pending replies of one node.
#[derive(Debug, Default)]
pub(super) struct PendingReplies {
    replies: Vec<PendingReply>,
    bytes: usize,
    /// When the first reply expires.
    first_until: Option<Instant>,
    /// Set when a member was added or revived. Only then can a reply be sent.
    pub(super) has_new_member: bool,
}

impl PendingReplies {
    fn has_room(&self, len: usize) -> bool {
        let fits = self.bytes + len <= MAX_PENDING_BYTES || self.replies.is_empty();
        fits && self.replies.len() < MAX_PENDING
    }

    fn push(&mut self, reply: PendingReply) {
        self.bytes += reply.payload.as_ref().map_or(0, Vec::len);
        self.first_until = Some(self.first_until.map_or(reply.until, |at| at.min(reply.until)));
        self.replies.push(reply);
    }

    /// Returns true if a reply may be sent or has expired.
    pub(super) fn is_due(&self, instant: Instant) -> bool {
        let is_expired = self.first_until.is_some_and(|until| until <= instant);
        is_expired || (self.has_new_member && !self.replies.is_empty())
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("pending replies", self.replies.len(), MAX_PENDING);
        visit("pending reply bytes", self.bytes, MAX_PENDING_BYTES);
    }
}

impl GossipProtocol {
    /// Returns the member if it is live in this node's view.
    fn live_member(&self, name: &MemberId) -> Option<MemberIdx> {
        let member = self.directory.find(self.engine.profiles(), &name.0)?;
        let is_live = self.engine.state(member).is_some_and(|state| state.is_live());
        is_live.then_some(member)
    }

    /// Keeps a response if the member that asked is not live yet. Returns false if it is live, or
    /// if too many responses are pending.
    pub(super) fn keep_reply(
        &mut self,
        instant: Instant,
        id: u64,
        query: &UserQuery,
        response: Response<'_>,
    ) -> bool {
        let (payload, declined) = match response {
            Response::Heard => (None, None),
            Response::Answer(payload) => (Some(payload), None),
            Response::Declined(why) => (None, Some(why)),
        };
        let is_own = query.origin == self.local_member().id;
        if is_own
            || self.live_member(&query.origin).is_some()
            || !self.pending_replies.has_room(payload.map_or(0, <[u8]>::len))
        {
            return false;
        }
        self.pending_replies.push(PendingReply {
            query: id,
            to: query.origin.clone(),
            payload: payload.map(<[u8]>::to_vec),
            declined,
            relays: query.relays.into(),
            until: instant + query.timeout.min(MAX_WAIT),
        });
        true
    }

    /// Sends the pending replies to members that are live by now. Those that have waited too long
    /// count as refused.
    pub(super) fn send_pending_replies(&mut self, instant: Instant, act: Act<'_>) {
        for reply in std::mem::take(&mut self.pending_replies).replies {
            let is_expired = reply.until <= instant;
            let member = self.live_member(&reply.to);
            if member.is_none() && !is_expired {
                self.pending_replies.push(reply);
                continue;
            }
            let to = member.filter(|_| !is_expired);
            self.drive_engine(instant, &mut *act, |engine, now, out| {
                let response = response(reply.payload.as_deref(), reply.declined);
                engine.answer_query(now, (reply.query, to), response, reply.relays, out);
            });
        }
    }
}
