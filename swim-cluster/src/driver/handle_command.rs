//! Executes the commands of a node's handles.

use swim_core::{MemberId, MemberState, RemovalError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::diagnostics::contact::Contact;
use crate::diagnostics::info::Info;
use crate::diagnostics::round_trip;
use crate::discovery::Lookup;
use crate::driver::Driver;
use crate::driver::command::Command;
use crate::driver::send::Origin;
use crate::error::{JoinError, Joined};
use crate::state::Keeper;

impl Driver {
    /// Executes a command. `None` means that the last handle was dropped.
    pub(crate) fn handle_command(&mut self, command: Option<Command>) {
        match command {
            Some(Command::Info(reply)) => send_reply(reply, self.info()),
            Some(Command::Contacts { names, reply }) => {
                let contacts = names.into_iter().map(|name| self.contact_of(MemberId(name)));
                send_reply(reply, contacts.collect());
            }
            Some(Command::History { name, reply }) => {
                send_reply(reply, self.view.history().of(&name));
            }
            #[cfg(feature = "seal")]
            Some(Command::Absent(reply)) => send_reply(reply, self.joins.expected.reasons()),
            Some(Command::Missing { name, reply }) => {
                send_reply(reply, self.joins.expected.missing_address(&name));
            }
            Some(Command::Accusations { most, reply }) => {
                send_reply(reply, self.view.history().accusations(&self.context.name, most));
            }
            Some(Command::RoundTrip { from, to, reply }) => {
                send_reply(reply, round_trip::between(&mut self.protocol, &from, &to));
            }
            Some(Command::Join { targets, all, reply }) => self.join(targets, all, reply),
            Some(Command::Change { set, remove, reply }) => {
                let result = self.change_metadata(set, &remove);
                self.send_and_publish();
                send_reply(reply, result);
            }
            Some(Command::Configure { metadata, reply }) => {
                let result = self.configure_metadata(metadata);
                self.send_and_publish();
                send_reply(reply, result);
            }
            Some(Command::Save(reply)) => {
                send_reply(reply, self.keeper.as_mut().map(Keeper::save));
            }
            Some(Command::SendEvent { name, payload, reply }) => {
                let result = self.send_event_after_join(name, payload);
                self.send_and_publish();
                send_reply(reply, result);
            }
            Some(Command::CheckQuery { query, reply }) => {
                send_reply(reply, self.protocol.check_query(query));
            }
            Some(Command::Query { query, sender, reply }) => {
                let result = self.start_query(query, sender);
                self.send_and_publish();
                send_reply(reply, result);
            }
            Some(Command::Respond { query, payload, reply }) => {
                let result = self.respond(&query, &payload);
                self.send_and_publish();
                send_reply(reply, result);
            }
            Some(Command::Decline { id, query, why }) => {
                self.decline(id, &query, why);
                self.send_and_publish();
            }
            Some(Command::ForceLeave { name, prune, reply }) => {
                let result = self.force_leave(&MemberId(name), prune);
                self.send_and_publish();
                if result.is_ok() {
                    self.end_isolation_after_removal();
                }
                send_reply(reply, result);
            }
            Some(Command::AwaitJoin(reply)) => self.await_join(reply),
            Some(Command::Leave(reply)) => self.leave(reply),
            Some(Command::Shutdown) => self.shutdown.is_over = true,
            None => self.end_without_handles(),
        }
    }

    /// Removes a member from the cluster. Returns the state that it had.
    fn force_leave(&mut self, id: &MemberId, prune: bool) -> Result<MemberState, RemovalError> {
        let state = self.protocol.member(id).map(|member| member.state);
        if state.is_none() && self.remove_failed_member(id, prune) {
            return Ok(MemberState::Dead);
        }
        let actions = self.protocol.force_leave(id, prune)?;
        self.act(actions, &mut Origin::Validated);
        Ok(state.unwrap_or(MemberState::Left))
    }

    fn join(
        &mut self,
        mut targets: Vec<Lookup>,
        waits_for_all: bool,
        reply: oneshot::Sender<Result<Joined, JoinError>>,
    ) {
        if self.shutdown.is_leaving() {
            send_reply(reply, Err(JoinError::Leaving));
            return;
        }
        for target in &mut targets {
            self.remove_forbidden(target);
        }
        let now = Instant::now().into_std();
        if self.joins.calls.add(targets, waits_for_all, reply, now) {
            self.send_join_requests();
            self.send_and_publish();
        }
    }

    /// Returns when datagrams and streams last reached a member.
    fn contact_of(&mut self, id: MemberId) -> Contact {
        let mut contact = match self.protocol.member(&id) {
            Some(member) => self.contacts.of(&member.address, Instant::now().into_std()),
            None => Contact::default(),
        };
        contact.round_trip = self.protocol.round_trip(&id);
        contact.unreachable_since = self.unreachable_since(&id);
        contact
    }

    fn info(&self) -> Info {
        let protocol = &self.protocol;
        let local = protocol.local_member();
        Info {
            name: self.context.name.clone(),
            cluster: self.context.cluster.clone(),
            local_addr: self.context.local_addr,
            advertise_addr: self.context.advertise_addr,
            state: local.state,
            incarnation: local.incarnation,
            overlay: self.local_metadata.overlay.clone(),
            local_health: protocol.local_health(),
            counts: self.view.counts(),
            pruned: protocol.pruned_count(),
            members_held: protocol.held_count(),
            max_members: self.ingress.admission.max_members(),
            allow: self.ingress.admission.allowed().networks().to_vec(),
            stats: *protocol.stats(),
            convergence: protocol.convergence_stats(),
            counters: self.meter.read(),
            net: self.transport.net_stats(),
            certificate_expiry: self.transport.certificate_expiry(),
            updates_waiting: protocol.queue_len(),
            notices_waiting: protocol.events_waiting() + self.joins.events.len(),
            queries_open: self.queries.count_open(),
            sessions: self.wire.sessions(),
            join_attempts: self.joins.seeds.failed_attempts(protocol.join_attempts()),
            unanswered_seeds: self.joins.seeds.unanswered(self.view.is_single_node()),
            joined: self.joins.seeds.has_joined() || !self.view.is_single_node(),
            ready: self.joins.is_ready(Instant::now().into_std()),
            unreached: self.joins.reachability.unreached(Instant::now().into_std()).cloned(),
            probe_interval: protocol.probe_interval(),
            suspicion_timeout: protocol.suspicion_timeout(),
            coordinate: protocol.coordinate(),
            view_hash: protocol.view_hash(),
            standstill: self.view.standstill(),
            isolation: self.isolation.isolation(Instant::now().into_std()),
            members_missing: self.joins.expected.count_missing(),
            uptime: self.context.started_at.elapsed(),
        }
    }
}

/// Sends the result of a command. An error means that the caller has stopped waiting.
fn send_reply<R>(reply: oneshot::Sender<R>, result: R) {
    let _ = reply.send(result);
}
