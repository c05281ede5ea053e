//! Gives each address of a join its turn when there are more addresses than streams.
//!
//! A silent host occupies a stream for up to 20 s, and the protocol repeats its requests from the
//! start of the list. So an address that found no stream waits here, and gets the next free one.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::Joiner;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::outbox::streams::{MAX_REQUESTS, Purpose};

/// The addresses that wait for a stream.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// The addresses that the present input may have left out.
    surplus: Vec<SocketAddr>,
    /// The longest waiting address comes first.
    queue: Vec<SocketAddr>,
    queued: BTreeSet<SocketAddr>,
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
        for to in outbox.unsent_requests.drain(..).chain(self.turns.surplus.drain(..)) {
            if outbox.streams.is_open_to(to, Purpose::Request) {
                continue;
            }
            self.open_requests.remove(&to);
            self.seeds.handle_delay(to, env.now);
            self.calls.handle_delay(to);
            if self.turns.queued.insert(to) {
                self.turns.queue.push(to);
            }
        }
    }

    /// Returns whether any request was sent. O(n log n) in the addresses of all joins.
    fn send_queued(&mut self, env: &mut Env, outbox: &Outbox) -> bool {
        let free = outbox.streams.free_requests();
        if free == 0 {
            return false;
        }
        let others = self.seeds.asking().iter().chain(self.rejoin.asking()).copied();
        let wanted: BTreeSet<_> = self.calls.open_addresses().chain(others).collect();
        let Turns { queue, queued, .. } = &mut self.turns;
        // A caller must not wait behind seeds, which are asked without end.
        queue.sort_by_key(|to| !self.calls.awaits_turn_of(to));
        let mut next = Vec::new();
        queue.retain(|to| {
            if wanted.contains(to) && !outbox.streams.is_open_to(*to, Purpose::Request) {
                if next.len() == free {
                    return true;
                }
                next.push(*to);
            }
            self.calls.handle_turn(*to, env.now);
            queued.remove(to);
            false
        });
        if !next.is_empty() {
            env.actions.extend(env.protocol.send_join_requests(&next));
        }
        !next.is_empty()
    }
}
