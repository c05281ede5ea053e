//! Asks unknown agents who they are, before this node uses their updates and events.
//!
//! An address can change hands. A packet from an unknown agent may be meant for a former member at
//! this node's address, and an agent at the address of a former member may be another one. Both may
//! belong to other clusters, which must not merge with this one by accident.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use swim_core::{GossipProtocol, MemberId, MessageRef};
use swim_wire::Messages;

use crate::driver::Driver;
use crate::driver::ingress::address_validation::Validation;
use crate::driver::ingress::address_validation::pending_updates::{ReceivedBy, validating_ping};
use crate::driver::ingress::message_rules::{all_updates, needs_known_sender, sender};
use crate::driver::ingress::request_cost::PacketQuota;
use crate::driver::send::Origin;

/// Maximum open questions. The oldest one is dropped first.
const MAX_OPEN: usize = 256;
/// Time after which an answer no longer counts.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Time before the same question is sent again.
const PAUSE: Duration = Duration::from_millis(300);
/// Number of repeats of a question that no packet caused.
const MAX_REPEATS: u32 = 2;

/// A question to the agent at an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Question {
    /// Asks for the name of the member at this address.
    Name,
    /// Asks whether the agent knows this node as a member. Otherwise there is no answer.
    Membership,
}

#[derive(Debug)]
struct OpenQuestion {
    address: SocketAddr,
    question: Question,
    /// Name under which the agent sent a packet; `?` if it is not known.
    name: MemberId,
    cookie: u64,
    asked: Instant,
    /// Repeats that are left without a further packet from the address.
    repeats_left: u32,
    is_answered: bool,
}

/// The questions that wait for an answer.
#[derive(Debug)]
pub(crate) struct Questions {
    secret: RandomState,
    next_number: u64,
    /// The oldest first.
    open: VecDeque<OpenQuestion>,
}

impl Questions {
    pub(crate) fn new() -> Self {
        Self { secret: RandomState::new(), next_number: 0, open: VecDeque::new() }
    }

    /// Returns the cookie to ask with. `None` if the same question was asked a moment ago. O(256).
    fn ask(
        &mut self,
        address: SocketAddr,
        (question, name): (Question, MemberId),
        repeats: u32,
        now: Instant,
    ) -> Option<u64> {
        self.open.retain(|open| now.duration_since(open.asked) < TIMEOUT);
        let is_same =
            |open: &&mut OpenQuestion| open.address == address && open.question == question;
        if let Some(open) = self.open.iter_mut().find(is_same) {
            // Each answer can cause further packets, so an answered question has a longer pause.
            if open.is_answered || now.duration_since(open.asked) < PAUSE {
                return None;
            }
            open.asked = now;
            open.name = name;
            open.repeats_left = open.repeats_left.max(repeats);
            return Some(open.cookie);
        }
        if self.open.len() == MAX_OPEN {
            self.open.pop_front();
        }
        let cookie = self.secret.hash_one(self.next_number) | Validation::COOKIE;
        self.next_number += 1;
        self.open.push_back(OpenQuestion {
            address,
            question,
            name,
            cookie,
            asked: now,
            repeats_left: repeats,
            is_answered: false,
        });
        Some(cookie)
    }

    /// Returns the address, the question and the name that belong to an answer. The question is not
    /// asked again until it times out. `is_own_name` is true if the ack names this node; no other
    /// name answers a question about membership.
    fn handle_answer(
        &mut self,
        cookie: u64,
        is_own_name: bool,
    ) -> Option<(SocketAddr, Question, MemberId)> {
        let mut unanswered = self.open.iter_mut().filter(|open| !open.is_answered);
        let open = unanswered.find(|open| open.cookie == cookie)?;
        if open.question == Question::Membership && !is_own_name {
            return None;
        }
        open.is_answered = true;
        open.repeats_left = 0;
        Some((open.address, open.question, open.name.clone()))
    }

    /// Returns true if the agent at this address has just shown that it belongs to the cluster.
    fn is_confirmed(&self, address: &SocketAddr) -> bool {
        let mut answered = self.open.iter().filter(|open| open.is_answered);
        answered.any(|open| open.address == *address && open.question == Question::Membership)
    }

    /// Allows the next question to an address at once.
    fn forget(&mut self, address: &SocketAddr) {
        self.open.retain(|open| open.address != *address);
    }

    /// Returns when [`take_repeat`](Self::take_repeat) is due next.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let repeated = self.open.iter().filter(|open| open.repeats_left > 0);
        repeated.map(|open| open.asked + PAUSE).min()
    }

    /// Returns the address and cookie of a question that is due again.
    fn take_repeat(&mut self, now: Instant) -> Option<(SocketAddr, u64)> {
        let is_due = |open: &&mut OpenQuestion| open.repeats_left > 0 && open.asked + PAUSE <= now;
        let open = self.open.iter_mut().find(is_due)?;
        open.repeats_left -= 1;
        open.asked = now;
        Some((open.address, open.cookie))
    }
}

/// Creates a question. `name` is that of the agent, if it is known: a long name makes a long ack,
/// and an unvalidated address gets a short answer.
fn question_message<'a>(
    protocol: &'a GossipProtocol,
    question: Question,
    name: &MemberId,
    cookie: u64,
) -> MessageRef<'a> {
    match question {
        Question::Name => validating_ping(cookie, name.as_str().len() / 3),
        // An older agent pings this node before it answers. It does so only if it knows it.
        Question::Membership => {
            let own_name = protocol.local_member().id.as_str();
            MessageRef::PingReq { seq: cookie, from: own_name, target: own_name }
        }
    }
}

impl Driver {
    /// Returns the question to the unknown sender of a datagram, and the name in the datagram.
    /// `None` if it does not matter who the sender is.
    pub(crate) fn question_to_sender(
        &self,
        from: &SocketAddr,
        messages: &Messages<'_>,
    ) -> Option<(Question, MemberId)> {
        let mut named = messages.iter().filter(|message| !Validation::is_ping(*message));
        let needs_sender = messages.iter().any(needs_known_sender)
            || self.ingress.member_sources.has_waiting(from);
        match named.find_map(sender) {
            // A single-node cluster may have restarted before the others noticed. They will not
            // reconnect to it then.
            Some(name) if needs_sender || self.is_live(name) || self.view.is_single_node() => {
                Some((Question::Membership, name.into()))
            }
            None if needs_sender => Some((Question::Name, MemberId::from("?"))),
            _ => None,
        }
    }

    /// Asks the sender of a datagram, if the datagram's budget covers the question.
    pub(crate) fn ask_sender(
        &mut self,
        from: SocketAddr,
        (question, name): (Question, MemberId),
        budget: &mut usize,
    ) {
        let len = self.sender.datagram_len(question_message(
            &self.protocol,
            question,
            &name,
            Validation::COOKIE,
        ));
        if *budget < len {
            return;
        }
        let now = tokio::time::Instant::now().into_std();
        let asked = (question, name.clone());
        if let Some(cookie) = self.ingress.questions.ask(from, asked, 0, now) {
            *budget -= len;
            self.meter.addresses_asked.one();
            let message = question_message(&self.protocol, question, &name, cookie);
            self.sender.send(from, message, &mut Origin::Validated);
        }
    }

    /// Asks which agent has the address of a former member.
    pub(crate) fn ask_who_is_at(&mut self, address: SocketAddr) {
        let now = tokio::time::Instant::now().into_std();
        let question = (Question::Name, MemberId::from("?"));
        if let Some(cookie) = self.ingress.own_questions.ask(address, question, MAX_REPEATS, now) {
            self.meter.addresses_asked.one();
            self.sender.send(address, validating_ping(cookie, 0), &mut Origin::Validated);
        }
    }

    /// Repeats the questions about former members that are due, by stream too.
    pub(crate) fn repeat_questions(&mut self) {
        let now = tokio::time::Instant::now().into_std();
        while let Some((address, cookie)) = self.ingress.own_questions.take_repeat(now) {
            let message = validating_ping(cookie, 0);
            self.sender.send(address, message, &mut Origin::Validated);
            self.sender.ping_by_stream(address, message);
        }
    }

    /// Answers an agent that asks whether it belongs to this node's cluster. Returns false for
    /// other messages.
    ///
    /// The answer goes to the address at which this node knows the member. An agent of another
    /// cluster may have the same name, but it has another address.
    pub(crate) fn answer_membership_question(&mut self, message: MessageRef<'_>) -> bool {
        let MessageRef::PingReq { seq, from: name, target } = message else { return false };
        if name != target {
            return false;
        }
        let held = self.protocol.held_named(name).map(|member| member.address);
        match held.or(self.joins.expected.address_of(name)) {
            Some(address) if name != self.protocol.local_member().id.as_str() => {
                let ack = MessageRef::Ack { seq, from: name };
                self.sender.send(address, ack, &mut Origin::Validated);
            }
            _ => self.meter.relays_refused.one(),
        }
        true
    }

    /// Handles the answer to a question. Returns false if the cookie belongs to none.
    pub(crate) fn handle_identification(&mut self, cookie: u64, name: &str) -> bool {
        let is_own_name = name == self.protocol.local_member().id.as_str();
        let ingress = &mut self.ingress;
        let answered = match ingress.questions.handle_answer(cookie, is_own_name) {
            Some(answered) => Some(answered),
            None => ingress.own_questions.handle_answer(cookie, is_own_name),
        };
        let Some((address, question, sender)) = answered else { return false };
        ingress.own_questions.forget(&address);
        match question {
            Question::Membership => self.handle_cluster_member(address, sender.as_str()),
            Question::Name => {
                let was_there = self.was_member_at(name, &address);
                // With messages of this node on their way, the member answers for itself.
                if self.release_messages(address, name, was_there) || is_own_name {
                    return true;
                }
                if was_there {
                    self.handle_cluster_member(address, name);
                } else if self.ingress.member_sources.has_waiting(&address) {
                    // Another cluster may have a member of the same name.
                    let mut budget = usize::MAX;
                    self.ask_sender(address, (Question::Membership, name.into()), &mut budget);
                }
            }
        }
        true
    }

    /// Handles what an agent sent that belongs to this node's cluster.
    fn handle_cluster_member(&mut self, address: SocketAddr, name: &str) {
        if self.view.is_single_node() {
            // The agent knows all other members, and the logical clock of user events.
            self.join_through(address);
        } else if self.is_live(name) {
            self.add_member_source(address, &name.into());
            let member_address = self.member_at_source(&address).unwrap_or(address);
            self.handle_waiting(address, member_address, ReceivedBy::Datagram);
        } else {
            // Like a stream, the answer shows that the sender has this address.
            self.handle_waiting(address, address, ReceivedBy::Stream);
        }
    }

    /// Handles the messages that waited until their sender was identified. `from` is the address of
    /// the member.
    fn handle_waiting(&mut self, source: SocketAddr, from: SocketAddr, received_by: ReceivedBy) {
        let waiting = self.ingress.member_sources.take_waiting(&source);
        let mut messages = Messages::from(&waiting[..]);
        let mut budget = self.stream_budget();
        self.hold_back_updates(&mut messages, (from, received_by), &mut budget);
        self.admit(from, &mut messages);
        for message in messages.iter() {
            let mut quota = PacketQuota::default();
            self.handle_message(from, message, &mut Origin::Validated, &mut quota);
        }
    }

    /// Returns true if this member is or was at this address.
    pub(crate) fn was_member_at(&self, name: &str, address: &SocketAddr) -> bool {
        self.protocol.held_named(name).is_some_and(|member| member.address == *address)
            || self.joins.has_remembered(name, address)
    }

    /// Returns true if a datagram comes from the address of a former member, and names no other
    /// agent as its sender. An agent that was just found to belong to the cluster counts too.
    pub(crate) fn is_from_former_member(&self, from: &SocketAddr, messages: &Messages<'_>) -> bool {
        if self.ingress.questions.is_confirmed(from) {
            return true;
        }
        if !self.protocol.remembers(from) && !self.joins.expected.has_address(from) {
            return false;
        }
        if let Some(names) = self.transport.authenticated_names(*from) {
            return names.iter().any(|name| self.was_member_at(name, from));
        }
        let own_record = all_updates(messages).find(|it| it.address == Some(*from));
        let answer = messages.iter().find_map(Validation::parse_ack).map(|(_, name)| name);
        let name = messages.iter().find_map(sender).or(answer).or(own_record.map(|it| it.id));
        name.is_none_or(|name| name.starts_with('?') || self.was_member_at(name, from))
    }

    /// Returns true if a packet from the address of a live member comes from an agent that this
    /// node does not know. The member is gone, and the agent may belong to another cluster.
    pub(crate) fn acks_unknown_member(&self, messages: &Messages<'_>) -> bool {
        messages.iter().any(|message| match message {
            MessageRef::Ack { seq, from } | MessageRef::LocatedAck { seq, from, .. } => {
                seq & Validation::COOKIE == 0 && self.protocol.held_named(from).is_none()
            }
            _ => false,
        })
    }

    pub(crate) fn is_live(&self, name: &str) -> bool {
        self.protocol.member_named(name).is_some_and(|member| member.state.is_live())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(port: u16) -> SocketAddr {
        ([10, 0, 0, 1], port).into()
    }

    fn who() -> (Question, MemberId) {
        (Question::Name, "?".into())
    }

    #[test]
    fn same_question_is_asked_after_a_pause() {
        let mut questions = Questions::new();
        let now = Instant::now();
        let cookie = questions.ask(addr(1), who(), 0, now).unwrap();
        assert_eq!(questions.ask(addr(1), who(), 0, now), None);
        assert_ne!(
            questions.ask(addr(1), (Question::Membership, "a".into()), 0, now),
            Some(cookie)
        );
        let later = now + PAUSE;
        assert_eq!(questions.ask(addr(1), who(), 0, later), Some(cookie));
        let (question, name) = who();
        assert_eq!(questions.handle_answer(cookie, false), Some((addr(1), question, name)));
        assert_eq!(questions.handle_answer(cookie, false), None);
        assert_eq!(questions.ask(addr(1), who(), 0, later + PAUSE), None, "it was answered");
        assert!(questions.ask(addr(1), who(), 0, later + TIMEOUT).is_some());
        assert_eq!(questions.next_timeout(), None);
        let membership = (Question::Membership, MemberId::from("a"));
        let cookie = questions.ask(addr(2), membership, 0, later).unwrap();
        assert_eq!(questions.handle_answer(cookie, false), None, "another name");
        assert!(!questions.is_confirmed(&addr(2)));
        assert!(questions.handle_answer(cookie, true).is_some());
        assert!(questions.is_confirmed(&addr(2)));
    }

    #[test]
    fn question_to_former_member_is_repeated_twice() {
        let mut questions = Questions::new();
        let mut now = Instant::now();
        let cookie = questions.ask(addr(1), who(), MAX_REPEATS, now).unwrap();
        for _ in 0..MAX_REPEATS {
            assert_eq!(questions.take_repeat(now), None);
            now = questions.next_timeout().unwrap();
            assert_eq!(questions.take_repeat(now), Some((addr(1), cookie)));
        }
        assert_eq!(questions.next_timeout(), None);
    }

    #[test]
    fn open_questions_are_bounded() {
        let mut questions = Questions::new();
        let now = Instant::now();
        for port in 0..1_000 {
            questions.ask(addr(port), who(), 0, now).unwrap();
        }
        assert_eq!(questions.open.len(), MAX_OPEN);
        questions.ask(addr(1), who(), 0, now + TIMEOUT).unwrap();
        assert_eq!(questions.open.len(), 1);
    }
}
