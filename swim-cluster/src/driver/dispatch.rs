//! Passes datagrams, timers, reports of tasks and commands of users to the core.

use std::sync::Arc;

use super::input::{AddressChange, Input};
use super::seed_lookups::SeedLookups;
use super::sources::Wake;
use super::{BoundTransport, Driver, late_state, now, query_router, request_router};
use crate::calls::command::{Command, reply_with};
use crate::diagnostics::info::Info;
use crate::diagnostics::shortage::check_sockets;
use crate::discovery::SHORTAGE_PAUSE;
use crate::error::stop_cause::StopCause;
use crate::state::StateWriter;
use crate::util::lock;

impl Driver {
    /// Passes one input to the core, and its outputs on.
    pub(super) fn handle(&mut self, wake: Wake, datagram: &mut [u8]) {
        let now = now();
        self.queries.close_ended(&mut self.core, now.into());
        match wake {
            Wake::Datagram(Ok(from)) => self.core.handle_datagram(now, from, datagram),
            Wake::Datagram(Err(error)) => {
                self.meter.transport_errors.one();
                tracing::warn!(%error, "cannot receive datagrams, trying again");
            }
            Wake::Input(input) => self.handle_input(input, now),
            Wake::Command(Some(command)) => {
                self.handle_command(command, now);
                self.publisher.publish_loss_of_lead(&self.core);
            }
            // The last handle was dropped. If the caller of `leave` has stopped waiting, the leave
            // message is still sent.
            Wake::Command(None) => {
                if !self.callers.leaving.is_empty() {
                    self.core.leave_at_once(now);
                }
                self.stop(StopCause::Aborted);
            }
            Wake::Timeout => {
                self.callers.cancel_abandoned_joins(&mut self.core, now);
                self.requests.cancel_abandoned(&mut self.core, now);
                self.context.data_dir.log_hangs();
                if let Some(state) = self.writer.as_ref().and_then(StateWriter::take_late_state) {
                    late_state::apply(&mut self.core, &state, now);
                }
                self.check_accepts();
                if self.context.shortages.last().is_some_and(|it| it.ago < 2 * SHORTAGE_PAUSE) {
                    self.core.handle_delayed_lookup(now);
                }
                self.core.handle_timeout(now);
            }
        }
        self.pass_on_outputs();
    }

    /// Looks for a shortage if accepts have failed.
    fn check_accepts(&mut self) {
        if self.sending.take_failed_accepts() > 0
            && let Err(shortage) = check_sockets()
        {
            self.context.shortages.note(shortage);
            self.core.close_idle_links(now());
        }
    }

    /// Handles a report from one of this node's tasks.
    fn handle_input(&mut self, input: Input, now: std::time::Instant) {
        let Self { core, callers, .. } = self;
        match input {
            Input::Request { from, mut packet, reply } => {
                callers.reply(reply_with(reply, core.handle_request(now, from, &mut packet)));
            }
            Input::Answer { id, mut packet, reply } => {
                callers.reply(reply_with(reply, core.handle_answer(now, id, &mut packet)));
            }
            Input::WatchPort { id, names, reply } => {
                callers.reply(reply_with(reply, core.handle_watch_port(now, id, &names)));
            }
            Input::StreamEnd(id, result) => core.handle_stream_end(now, id, result),
            Input::Link(id, input) => self.links.handle(core, id, input, now),
            Input::Matched(query, Ok(is_match)) => core.handle_match(now, *query, is_match),
            Input::Matched(query, Err(why)) => core.decline_query(now, &query, why),
            Input::Resolved { found, is_last } => {
                if let Some(lookups) = &self.seed_lookups {
                    lookups.publish(&self.context.seeds.borrow(), &found);
                }
                if is_last {
                    core.handle_lookup(now, found);
                } else {
                    core.handle_partial_lookup(now, found);
                }
            }
            Input::ReachedBy(reply) => callers.reply(reply_with(reply, core.take_reached_by())),
            Input::Address(change) => self.handle_address(*change, now),
            #[cfg(feature = "seal")]
            Input::CaughtUp(peer) => core.rejoin_with_new_key(now, peer),
            Input::Panicked => self.stop_after_panic(),
        }
    }

    fn handle_address(&mut self, change: AddressChange, now: std::time::Instant) {
        match change {
            AddressChange::Lost(address) => self.sending.lost_addr = address,
            AddressChange::Status(status) => {
                self.publisher.lacks_address = status.is_waiting_on_loopback();
                self.address = status;
            }
            AddressChange::Moved { advertised, transport, announcement } => {
                if let Some(BoundTransport { transport, run }) = transport {
                    *lock(&self.context.local_addr) = transport.local_addr();
                    self.core.set_transport(Arc::clone(&transport) as _, transport.local_addr());
                    (self.sending.transport, self.next_run) = (transport, Some(run));
                } else {
                    self.sending.transport.reset_connections();
                }
                (self.sending.lost_addr, self.announcement) = (None, announcement);
                if self.seed_lookups.as_ref().is_some_and(SeedLookups::is_followed) {
                    self.core.replace_provisional_address(now, advertised);
                } else {
                    self.core.set_address(now, advertised);
                }
            }
        }
    }

    fn handle_command(&mut self, command: Command, now: std::time::Instant) {
        let Self { context, core, sending, meter, callers, queries, .. } = self;
        match command {
            Command::Call(call) => callers.reply(call(core, now)),
            Command::Info(reply) => {
                let open = queries.count_open();
                let info = Info::new(context, core, sending, &self.address, meter, open, now);
                callers.reply(reply_with(reply, info));
            }
            Command::Join { targets, all, reply } => {
                let id = if all { core.join_all(now, targets) } else { core.join(now, targets) };
                callers.joining.insert(id, reply);
            }
            Command::Save(reply) => {
                callers.reply(reply_with(reply, self.writer.as_mut().map(StateWriter::save)));
            }
            Command::Query { query, sender, reply } => {
                callers.reply(reply_with(reply, queries.start(core, *query, sender)));
            }
            Command::Respond { query, payload, reply } => {
                callers.reply(reply_with(reply, query_router::respond(core, &query, &payload)));
            }
            Command::Decline(query, why) => core.decline_query(now, &query.incoming, why),
            Command::AwaitJoin(reply) => callers.await_join(reply),
            Command::Request(request) => self.requests.start(core, request, now),
            Command::Outcome(outcome) => request_router::respond(core, outcome, now),
            Command::Subscribe(reply) => {
                callers.reply(reply_with(reply, self.publisher.subscribe()));
            }
            Command::Leave(reply) => {
                callers.leaving.push(reply);
                core.leave(now);
            }
            Command::Shutdown => self.stop(StopCause::Aborted),
        }
    }
}
