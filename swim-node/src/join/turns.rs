//! Gives each address of a join its turn when there are more addresses than streams.
//!
//! A silent host occupies a stream for up to 20 s, and the protocol repeats its requests from the
//! start of the list. So an address that found no stream waits here, and gets the next free one.

use std::net::SocketAddr;

use super::Joiner;
use super::address_queue::AddressQueue;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::outbox::streams::{MAX_REQUESTS, Purpose};

/// The addresses that wait for a stream.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// The addresses that the present input may have left out.
    surplus: Vec<SocketAddr>,
    queue: AddressQueue,
}

impl Turns {
    /// Notes the addresses of one attempt for which even an idle node has no stream.
    pub(super) fn add_surplus(&mut self, addresses: &[SocketAddr]) {
        self.surplus.extend(addresses.iter().skip(MAX_REQUESTS));
    }
}

impl Joiner {
    /// Queues the requests that have found no stream, and gives the free streams to the queue.
    /// Returns whether the protocol has new actions. The outbox must be flushed.
    #[inline]
    pub(crate) fn take_turns(&mut self, env: &mut Env, outbox: &mut Outbox) -> bool {
        if !outbox.unsent_requests.is_empty() || !self.turns.surplus.is_empty() {
            self.queue_unsent(env, outbox);
        }
        !self.turns.queue.is_empty() && self.send_queued(env, outbox)
    }

    fn queue_unsent(&mut self, env: &Env, outbox: &mut Outbox) {
        let under_way = outbox.streams.request_receivers();
        for to in outbox.unsent_requests.drain(..).chain(self.turns.surplus.drain(..)) {
            if under_way.contains(&to) {
                continue;
            }
            self.open_requests.remove(&to);
            self.seeds.handle_delay(to, env.now);
            self.calls.handle_delay(to);
            self.turns.queue.push(to);
        }
    }

    /// Returns whether any request was sent. It follows the end of each stream, so it must not walk
    /// over all addresses.
    fn send_queued(&mut self, env: &mut Env, outbox: &Outbox) -> bool {
        let mut next = Vec::new();
        // A caller must not wait behind seeds, which are asked without end.
        while next.len() < outbox.streams.free_requests()
            && let Some(to) = self.calls.first_unasked().or_else(|| self.turns.queue.first())
        {
            self.turns.queue.remove(&to);
            self.calls.handle_turn(to, env.now);
            let is_wanted = self.seeds.is_asking(&to)
                || self.calls.is_asking(&to)
                || self.rejoin.asking().contains(&to);
            if is_wanted && !outbox.streams.is_open_to(to, Purpose::Request) {
                next.push(to);
            }
        }
        if !next.is_empty() {
            env.actions.extend(env.protocol.send_join_requests(&next));
        }
        !next.is_empty()
    }
}
