//! Pings and acks with the gossip that shares their datagrams: first updates, then user events.
//!
//! While many members may have failed, a node that follows the schedule also searches for them at
//! the start of each period.

use super::Engine;
use super::message::{Accusers, Dest, MemberIdx, Source};
use super::output::{Output, Profile};
use crate::member::MemberState;
use crate::time::Time;
use crate::wire_size;

/// Number of further members that are probed after each new failure, while many may have failed.
/// The search grows if more than half of the members are gone, and ends by itself otherwise.
const SEARCH_FANOUT: usize = 2;
/// Number of places in the probe order within which the search looks for them.
const SEARCH_PLACES: usize = 16;

impl<P: Profile> Engine<P> {
    /// Probes up to [`SEARCH_FANOUT`] Alive members at once, the next ones of the probe order. At
    /// one probe a period, the last of many failed members would be found very late.
    pub(super) fn search_for_failures<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let mut started = 0;
        for _ in 0..SEARCH_PLACES {
            let Some(member) = self.cx.table.next_target(&mut self.cx.rng) else { return };
            let is_alive = self.cx.table.state(member) == Some(MemberState::Alive);
            if is_alive && !self.detection.probes.is_open(member) {
                self.probe(now, member, out);
                started += 1;
            }
            if started == SEARCH_FANOUT {
                return;
            }
        }
    }

    /// Probes a live member, unless this node has left. Returns true if the ping carried updates.
    pub(crate) fn probe<O: Output<P>>(
        &mut self,
        now: Time,
        member: MemberIdx,
        out: &mut O,
    ) -> bool {
        let Some(ping) = self.prober(out).start_probe(now, member) else { return false };
        let carried_updates = self.gossip_with_ping(member, out);
        self.prober(out).finish_ping(ping);
        carried_updates
    }

    /// Adds waiting gossip to a ping. If the member is not Alive here, the first update is its own
    /// record, so that it can refute it (Lifeguard, section 4.3). Returns true if it sent updates.
    fn gossip_with_ping<O: Output<P>>(&mut self, member: MemberIdx, out: &mut O) -> bool {
        // A period sends at most `fanout` messages, and the ping is one of them.
        let messages_left = self.cx.config.fanout.saturating_sub(1);
        if messages_left == 0 {
            return false;
        }
        self.user_events.clear_batch();
        if !self.has_gossip() && self.cx.table.state(member) == Some(MemberState::Alive) {
            return false;
        }
        // Updates take one message, and user events another. The evidence (the ages and accusers
        // of the updates) is sent only if a further message is left.
        let event_messages = usize::from(self.user_events.has_waiting());
        let evidence = messages_left > 1 + event_messages;
        let mut accusation = self.gossiper(out).accusation_of(member);
        if let Some(rumor) = &mut accusation
            && !evidence
        {
            // The suspect can refute it without the names of its accusers.
            rumor.accusers = Accusers::default();
        }
        let to = Dest::Member(member);
        let mut room = self.room_beside(wire_size::PROBE);
        room.evidence = evidence;
        let filled = self.gossiper(out).piggyback(accusation, room, to);
        let has_message_for_events = messages_left > 1 || filled.updates == 0;
        if has_message_for_events {
            self.gossip_events(to, filled.bytes_left, out);
        }
        filled.updates > 0
    }

    /// Answers a ping, and adds waiting gossip to the ack.
    pub(super) fn handle_ping<O: Output<P>>(
        &mut self,
        source: &Source<P::Address>,
        seq: u64,
        out: &mut O,
    ) {
        let coordinate = self.coordinates.as_mut().and_then(|own| own.for_ack(&self.cx, source));
        let Some(member) = self.prober(out).answer_ping(source, seq, coordinate) else {
            return;
        };
        // Another host could use the member's name to divert updates, so they go only to the
        // member's own address.
        if self.has_gossip() && source.address == self.cx.table.address(member) {
            let back = Dest::Address(source.address);
            let used = wire_size::PROBE + coordinate.map_or(0, |_| wire_size::COORDINATE);
            let room = self.room_beside(used);
            let filled = self.gossiper(out).piggyback(None, room, back);
            self.gossip_events(back, filled.bytes_left, out);
        }
    }
}
