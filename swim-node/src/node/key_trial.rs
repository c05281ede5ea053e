//! Finds out whether a peer that cannot read this node uses another key of its keyring.
//!
//! Anybody can send the refusal, so a trial changes nothing by itself. Only an answer that was
//! encrypted with the tried key counts, and the caller decides which keys are tried.

use std::net::SocketAddr;
use std::time::Instant;

use swim_wire::seal::KeyId;

use super::NodeCore;
use crate::api::event::Event;
use crate::api::transport::StreamId;
use crate::guard::challenge::cookie;
use crate::outbox::streams::Purpose;

impl NodeCore {
    /// Pings a peer by stream with this key, after [`Event::Unreadable`]. Does nothing if no stream
    /// is free. The result is [`Event::KeyInUse`], or no event.
    #[doc(hidden)]
    pub fn try_key(&mut self, now: Instant, to: SocketAddr, key: KeyId) {
        self.input(now, |Self { outbox, .. }| {
            // The encryption ties the answer to the request, so the ping needs no real cookie.
            let id = outbox.ask_by_stream(to, &[cookie::ping(u64::MAX, 0)], Purpose::Validate);
            if let Some(stream) = id.and_then(|id| outbox.streams.get_mut(id)) {
                stream.tried_key = Some(key);
            }
        });
    }

    /// Repeats the joins at once, and asks `peer` too, because the primary key is now its key.
    #[doc(hidden)]
    pub fn rejoin_with_new_key(&mut self, now: Instant, peer: SocketAddr) {
        self.input(now, |Self { env, joiner, .. }| {
            if !env.is_leaving() {
                joiner.send_requests(env, Some(peer));
            }
        });
    }

    /// Handles the answer to a trial, and ends its stream. Returns false for any other stream.
    pub(super) fn end_key_trial(&mut self, id: StreamId, answer: &mut [u8]) -> bool {
        let Some(&mut stream) = self.outbox.streams.get_mut(id) else { return false };
        let Some(key) = stream.tried_key else { return false };
        if self.env.encryption.opens_with(key, stream.answer_carrier, answer) {
            self.env.events.push_back(Event::KeyInUse(stream.to, key));
        }
        self.outbox.streams.end(id, self.env.now);
        true
    }
}
