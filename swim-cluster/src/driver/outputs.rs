//! Passes the outputs of the core to the transport, the users, the resolver and the disk.

use swim_core::EventKind;
use swim_node::Event;
use swim_transport::internal::boxed;
use tracing::Instrument as _;

use super::input::Input;
use super::{Driver, now};
use crate::error::stop_cause::StopCause;
use crate::events::EventItem;

impl Driver {
    /// Sends the packets of the core and publishes its events. Callers get their replies last, so
    /// that they see the results of their calls.
    pub(super) fn pass_on_outputs(&mut self) {
        // This is an input of the core, so it comes before the outputs.
        #[cfg(feature = "kv")]
        self.publisher.kv.follow(&mut self.core, now);
        loop {
            self.sending.send_packets(&mut self.core, &mut self.streams, &mut self.links);
            // The handling of a query can cause further packets.
            let Some(event) = self.core.poll_event() else { break };
            self.handle_event(event);
        }
        self.publisher.publish(&self.core);
        #[cfg(feature = "kv")]
        if self.publisher.kv.has_lost_replicator() {
            self.stop_after_panic();
        }
        self.callers.send_replies(&self.core);
    }

    fn handle_event(&mut self, event: Event) {
        let Self { core, publisher, queries, .. } = self;
        match event {
            Event::MembersChanged => {
                publisher.has_new_members = true;
                #[cfg(feature = "seal")]
                self.remove_invitation_mark();
            }
            Event::Member(event) => {
                if matches!(event.kind, EventKind::Died | EventKind::Left) {
                    self.sending.transport.disconnect(event.address);
                }
                publisher.new_events.push(EventItem::Event(event));
            }
            Event::User(event) => {
                if let Some(writer) = &self.writer {
                    writer.store_event(&event);
                }
                publisher.new_events.push(EventItem::User(event));
            }
            Event::AnyQuery(event) => publisher.new_events.push(EventItem::Query(event)),
            Event::Query(query) => queries.dispatch(core, query),
            Event::MatchQuery(query) => queries.match_patterns(core, query),
            #[cfg(feature = "seal")]
            Event::KeyQuery(query) => queries.answer_key_query(core, query),
            #[cfg(feature = "seal")]
            Event::Unreadable(peer) => self.try_next_keys(peer),
            #[cfg(feature = "seal")]
            Event::KeyInUse(peer, id) => self.catch_up_with_rotation(peer, id),
            Event::Reply(id, reply) => queries.handle_reply(id, reply),
            Event::RelayedAck(id, member) => queries.handle_relayed_ack(id, member),
            Event::Request(request) => self.requests.dispatch(core, request, now()),
            Event::RequestsDropped => {
                if let Some(handlers) = self.context.dropped_requests.get() {
                    handlers.send_replace(());
                }
            }
            Event::Response(id, result) => self.requests.end(id, result),
            Event::CloseWatch(id) => self.streams.close_watch(id),
            Event::LookUp(seeds) => self.look_up(seeds),
            Event::JoinEnded(id, result) => self.callers.end_join(id, result),
            Event::Store(change) => {
                if let Some(writer) = &self.writer {
                    writer.store(change);
                }
            }
            Event::Leaving => self.announcement = None,
            Event::Stopped if core.has_stopped_for_restart() => self.stop(StopCause::Restart),
            Event::Stopped => self.stop(StopCause::Left),
            _ => {}
        }
    }

    /// Looks up the seeds in a task, because a resolver may take its time.
    fn look_up(&self, seeds: Vec<String>) {
        let (inputs, resolver) = (self.inputs.clone(), self.context.resolver.clone());
        let lookup = async move {
            let mut lookups = resolver.look_up(&seeds);
            let mut is_last = false;
            while !is_last {
                let found = lookups.next().await;
                is_last = lookups.are_over();
                // An error means that the driver has ended.
                let _ = inputs.send(Input::Resolved { found, is_last }).await;
            }
        };
        self.context.runtime.spawn(boxed(lookup.in_current_span()));
    }
}
