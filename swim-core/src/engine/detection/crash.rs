//! Evidence of a crash: the host of a member refuses connections that the member used to accept.
//!
//! The host of a paused member accepts connections, and a failed host is silent. So a refusal ends
//! a suspicion early, if a relay is refused too and no ping is answered meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Prober;
use super::open_probes::Probe;
use crate::engine::dissemination::piggyback::Room;
use crate::engine::message::{Dest, MemberIdx, Message};
use crate::engine::output::{Output, Profile};
use crate::member::MemberState;
use crate::time::Time;

/// The result of a stream to a member, as evidence about the member's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Connection {
    /// The member has answered on a stream.
    Accepted,
    /// The member's host has refused the connection, because nothing listens at the address. A
    /// timeout, an unreachable host and a full backlog are no refusals.
    Refused,
    /// An idle connection has ended. That only starts a probe.
    Closed,
}

/// Evidence of a crash in a failed probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    None,
    /// The member had accepted streams, and its host has refused one.
    Unconfirmed,
    /// It has refused a relay too, but other relays were silent. The network may be split, and a
    /// relay that was not asked may reach the member.
    PartlyConfirmed,
    /// It has refused a relay too and all relays answered, or there is no relay to ask.
    Confirmed,
}

/// Age up to which an accepted stream counts by itself. A firewall may have changed since an older
/// one, so that counts only while other members crash too.
const ACCEPTANCE_LIFETIME: Duration = Duration::from_secs(240);
/// Time after a sign of a crash in which further crashes are likely.
const CRASH_WINDOW: Duration = Duration::from_secs(30);

/// The way in which the present run of a member has treated this node's streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Listener {
    AcceptedAt(Time),
    /// The member has answered although its host refused a connection.
    BehindFirewall,
}

/// The facts that give a refused connection its meaning.
#[derive(Debug, Default, Clone)]
pub(crate) struct Listeners {
    members: BTreeMap<MemberIdx, Listener>,
    /// True once any member has accepted a stream. Until then, refusals may all come from this
    /// node's own firewall.
    has_connected: bool,
    /// When an idle connection last ended, or a crash was confirmed.
    last_sign: Option<Time>,
}

impl Listeners {
    /// Returns true if a refusal by this member's host is evidence of a crash.
    pub(crate) fn is_expected(&self, now: Time, member: MemberIdx) -> bool {
        let Some(&Listener::AcceptedAt(at)) = self.members.get(&member) else { return false };
        now.since(at) < ACCEPTANCE_LIFETIME || self.has_recent_sign(now)
    }

    /// Returns true if a process has recently ended. A firewall of this node's own host causes
    /// refusals too, but it closes no idle connection.
    pub(crate) fn has_recent_sign(&self, now: Time) -> bool {
        self.last_sign.is_some_and(|at| now.since(at) < CRASH_WINDOW)
    }

    pub(crate) fn record_sign(&mut self, now: Time) {
        self.last_sign = Some(now);
    }

    /// Records that a member has answered although its host refuses connections.
    pub(crate) fn record_firewall(&mut self, member: MemberIdx) {
        self.members.insert(member, Listener::BehindFirewall);
    }

    /// Returns true if refusals by this member's host can mean anything.
    fn can_refuse(&self, member: MemberIdx) -> bool {
        self.has_connected && self.members.get(&member) != Some(&Listener::BehindFirewall)
    }

    /// Removes a member that has restarted, has moved or was reaped.
    pub(crate) fn remove(&mut self, member: MemberIdx) {
        self.members.remove(&member);
    }
}

impl<P: Profile, O: Output<P>> Prober<'_, P, O> {
    /// Records the result of a stream. Returns true if the caller must start a probe, and then call
    /// [`follow_connection`](Self::follow_connection).
    #[must_use]
    pub(crate) fn record_connection(
        &mut self,
        now: Time,
        member: MemberIdx,
        connection: Connection,
    ) -> bool {
        if connection == Connection::Refused {
            self.detection.relays.record_refusal(member);
        }
        if member == self.cx.table.me || !self.cx.table.is_live(member) {
            return false;
        }
        let listeners = &mut self.detection.listeners;
        match connection {
            Connection::Accepted => {
                listeners.members.insert(member, Listener::AcceptedAt(now));
                listeners.has_connected = true;
            }
            // A host that refuses is reachable, so this node is not isolated.
            Connection::Refused if listeners.has_connected => {
                self.detection.receive_clock.record_message(now, self.cx.config.probe_interval);
            }
            Connection::Refused => {}
            Connection::Closed => listeners.record_sign(now),
        }
        // Without evidence, an early probe still starts the tolerated pause sooner.
        let is_alive = self.cx.table.state(member) == Some(MemberState::Alive);
        connection != Connection::Accepted
            && (listeners.is_expected(now, member) || listeners.can_refuse(member) && is_alive)
            && !self.detection.probes.is_open(member)
            && self.cx.budget.take_check()
    }

    /// Returns the evidence of a crash in a failed probe.
    pub(super) fn refusal_in(&self, now: Time, probe: &Probe) -> Refusal {
        let listeners = &self.detection.listeners;
        if !probe.refused || !listeners.is_expected(now, probe.member) {
            return Refusal::None;
        }
        let has_no_relay = probe.asked == 0 && listeners.has_recent_sign(now);
        match (probe.relay_refused, probe.silent_relays().next()) {
            (true, None) => Refusal::Confirmed,
            (true, Some(_)) => Refusal::PartlyConfirmed,
            (false, _) if has_no_relay => Refusal::Confirmed,
            (false, _) => Refusal::Unconfirmed,
        }
    }

    /// Takes the next step of a member's open probe after the result of a stream.
    pub(crate) fn follow_connection(
        &mut self,
        now: Time,
        member: MemberIdx,
        connection: Connection,
        room: Room,
    ) {
        let Some(place) = self.detection.probes.of(member) else { return };
        let probe = &mut self.detection.probes[place];
        match connection {
            Connection::Closed if !probe.by_stream => {
                probe.by_stream = true;
                let ping = Message::Ping { seq: probe.stream_seq() };
                self.cx.send_by_stream(Dest::Member(member), ping, self.out);
            }
            Connection::Refused
                if !probe.refused && self.detection.listeners.can_refuse(member) =>
            {
                probe.refused = true;
                if self.suspector().confirm_report(now, member) {
                    // Others have asked relays already.
                } else if self.detection.listeners.is_expected(now, member) {
                    self.probe_indirectly(now, place, room);
                }
            }
            _ => {}
        }
    }
}
