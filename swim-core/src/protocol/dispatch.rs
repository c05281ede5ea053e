//! Passes each kind of received message to the call of the engine that handles it.

use std::net::SocketAddr;
use std::time::Instant;

use super::action::GossipAction;
use super::action_ref::ActionRef;
use super::directory::Newcomers;
use super::incoming::KEPT_UPDATES;
use super::outgoing::Act;
use super::profile::MemberProfile;
use super::{GossipProtocol, collect, incoming};
use crate::engine::{Answer, Incoming, MemberIdx, Message, NoticeMessage, Source};
use crate::kind::{Kind, Seq};
use crate::message::{Accusation, GossipMessage};
use crate::message_ref::{MessageRef, Updates};
use crate::user_event::UserNotice;

impl GossipProtocol {
    /// Handles one message from the address `from`. Answers go to that address.
    pub fn handle_message(
        &mut self,
        from: SocketAddr,
        message: GossipMessage,
    ) -> Vec<GossipAction> {
        collect(|act| self.handle_message_ref(from, (&message).into(), act))
    }

    /// Like [`handle_message`](Self::handle_message), with a borrowed message. Passes each action
    /// to `act`, which must carry it out or copy it. In steady state, this does not allocate.
    ///
    /// For each kind, this `match` decides which call of the engine handles it. A message that does
    /// not name its sender is attributed to the member at the address `from`.
    pub fn handle_message_ref(
        &mut self,
        from: SocketAddr,
        message: MessageRef<'_>,
        act: &mut dyn FnMut(ActionRef<'_>),
    ) {
        let profiles = self.engine.profiles();
        let instant = self.clock.now();
        let find = |name: &str| self.directory.find(profiles, name);
        match message {
            MessageRef::Ping { seq, from: name } => {
                let member = find(name);
                if member.is_none() && self.is_about_forged_join(from, seq, name) {
                    return;
                }
                if self.join_attempts().is_some() && matches!(Seq::read(seq), Seq::Probe(_)) {
                    self.engine.note_probe_during_join();
                }
                self.handle_from_member(instant, act, from, member, Message::Ping { seq });
            }
            MessageRef::Ack { seq, from: name } => {
                let member = find(name);
                let ack = Message::Ack { seq, member, coordinate: None };
                self.handle_from_member(instant, act, from, member, ack);
            }
            MessageRef::LocatedAck { seq, from: name, coordinate } => {
                let member = find(name);
                let ack = Message::Ack { seq, member, coordinate: Some(coordinate) };
                self.handle_from_member(instant, act, from, member, ack);
            }
            MessageRef::PingReq { seq, from: name, target } => {
                let (member, target) = (find(name), find(target));
                let request = Message::PingReq { seq, target };
                self.handle_from_member(instant, act, from, member, request);
            }
            MessageRef::Nack { seq, from: name } => {
                let relay = find(name);
                let nack = Message::Nack { seq, relay };
                self.handle_from_member(instant, act, from, relay, nack);
            }
            MessageRef::SyncRequest { from: name } => {
                let member = find(name);
                self.handle_from_member(instant, act, from, member, Message::SyncRequest);
            }
            MessageRef::Gossip { updates }
            | MessageRef::Sync { members: updates }
            | MessageRef::Delta { updates, .. } => {
                self.handle_updates(instant, act, from, &message, updates);
            }
            MessageRef::Digest { digest } => {
                let digest = incoming::digest(digest);
                self.handle_from_address(instant, act, from, Message::Digest(digest));
            }
            MessageRef::Evidence { ages, accusations } => {
                self.handle_evidence(instant, act, from, ages, accusations);
            }
            MessageRef::Notices { notices } => {
                let member = self.directory.at(profiles, &from);
                self.handle_notices(instant, act, from, member, NoticeMessage::Tell(notices));
            }
            MessageRef::Fetch { stamps } => {
                let member = self.directory.at(profiles, &from);
                self.handle_notices(instant, act, from, member, NoticeMessage::Fetch(stamps));
            }
            MessageRef::Recent { recent } => {
                let member = self.directory.at(profiles, &from);
                self.handle_notices(instant, act, from, member, NoticeMessage::Recent(recent));
            }
            MessageRef::Held { from: name, above, upto, stamps } => {
                let member = find(name);
                let held = NoticeMessage::Held { above, upto, stamps };
                self.handle_notices(instant, act, from, member, held);
            }
            MessageRef::QueryAnswer { query, from: name, to, relay, payload, declined } => {
                let member = find(name);
                let response = incoming::response(payload, declined);
                let answer = Answer { query, from: member, to: find(to), relay, response };
                self.handle_notices(instant, act, from, member, NoticeMessage::Answer(answer));
            }
            MessageRef::Reachability { .. } | MessageRef::Signatures { .. } => {}
        }
    }

    /// Returns true if a ping asks about a join that this node has not sent. An ack would make this
    /// node a member there, and so merge two clusters.
    #[cold]
    fn is_about_forged_join(&self, from: SocketAddr, seq: u64, name: &str) -> bool {
        name == Kind::JOIN_QUESTION
            && matches!(Seq::read(seq), Seq::Cookie(_))
            && !self.engine.may_join_by_datagram(self.clock.to_time(self.clock.now()), from)
    }

    /// Handles the updates in a `Gossip`, a `Sync` or a `Delta`.
    fn handle_updates(
        &mut self,
        instant: Instant,
        act: Act<'_>,
        from: SocketAddr,
        message: &MessageRef<'_>,
        updates: Updates<'_>,
    ) {
        let (mut newcomers, mut received) =
            (Newcomers::default(), std::mem::take(&mut self.received));
        let is_view = matches!(message, MessageRef::Sync { .. });
        let profiles = self.engine.profiles();
        incoming::translate(
            &mut self.directory,
            profiles,
            &mut newcomers,
            instant,
            updates,
            is_view,
            &mut received,
        );
        self.last_gossip.forget();
        let message = match message {
            MessageRef::Sync { .. } => Message::Sync(&mut received[..]),
            MessageRef::Delta { wanted, .. } => {
                Message::Delta { updates: &mut received[..], wanted }
            }
            _ => {
                self.last_gossip.set(from, &received);
                Message::Gossip(&mut received[..])
            }
        };
        self.handle_from_address(instant, act, from, message);
        self.directory.settle(self.engine.profiles(), &newcomers);
        received.clear();
        if received.capacity() <= KEPT_UPDATES {
            self.received = received;
        }
    }

    /// Passes a message of `member`, which may be unknown, to the engine.
    fn handle_from_member(
        &mut self,
        instant: Instant,
        act: Act<'_>,
        address: SocketAddr,
        member: Option<MemberIdx>,
        message: Incoming<'_, MemberProfile>,
    ) {
        let source = Source { member, address };
        self.drive_ref(instant, act, |engine, now, out| {
            engine.handle_message(now, source, message, out);
        });
    }

    /// Passes a message that does not name its sender to the engine.
    fn handle_from_address(
        &mut self,
        instant: Instant,
        act: Act<'_>,
        from: SocketAddr,
        message: Incoming<'_, MemberProfile>,
    ) {
        let member = self.directory.at(self.engine.profiles(), &from);
        self.handle_from_member(instant, act, from, member, message);
    }

    /// Passes a message about user events to the engine.
    fn handle_notices(
        &mut self,
        instant: Instant,
        act: Act<'_>,
        address: SocketAddr,
        member: Option<MemberIdx>,
        message: NoticeMessage<'_, UserNotice>,
    ) {
        let source = Source { member, address };
        self.drive_ref(instant, act, |engine, now, out| {
            engine.handle_notices(now, source, message, out);
        });
    }

    /// Passes ages and accusers to the engine if the preceding `Gossip` came from that address.
    fn handle_evidence(
        &mut self,
        instant: Instant,
        act: Act<'_>,
        from: SocketAddr,
        ages: &[u8],
        accusations: &[Accusation],
    ) {
        if !self.last_gossip.take_from(from) {
            return;
        }
        let profiles = self.engine.profiles();
        let source = Source { member: self.directory.at(profiles, &from), address: from };
        let last = std::mem::take(&mut self.last_gossip);
        let accused = last.accused(&self.directory, profiles, accusations).into_iter();
        self.drive_ref(instant, act, |engine, now, out| {
            engine.handle_evidence(now, source, last.ages(ages), accused, out);
        });
        self.last_gossip = last;
    }
}
