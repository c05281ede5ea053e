//! Sends the batches of each link, repeats them, and handles their confirmations.

use std::time::Duration;

use super::layout::Role;
use super::link::{Batch, Link, Pace, SENDS};
use super::{LABEL_LEN, Notifier, token};
use crate::engine::message::{Dest, MemberIdx, NoticeMessage};
use crate::engine::output::{Output, Profile};
use crate::event_envelope::{Label, Leg, Stamp};
use crate::time::Time;

/// A *step* is `1 / STEPS` of the gossip interval. A link sends at once, and then pauses for a
/// step. A head pauses for two, so that the batches which it forms need not wait further down.
const STEPS: u32 = 40;
/// Maximum number of batches on one link for each step. A batch fills at most a datagram.
const BATCHES_PER_STEP: u32 = 4;
/// Least number of steps after which gossip takes over. It is higher while the network is lossy, or
/// one of many links would fail for most events.
const GIVE_UP: u32 = 8;
const GIVE_UP_IF_LOSSY: u32 = 20;
/// Number of gossip intervals after a slow confirmation for which the network counts as lossy.
const LOSSY: u32 = 50;
/// Copies of an own event that go up a step apart, whatever the round trip. The origin may fail
/// soon, and no other member may have the event yet. The second one goes to the deputy, in case the
/// ancestor has failed too.
const EARLY_SENDS: u32 = SENDS;
/// Copies of other batches that go in that way while the network is lossy. On a long path, each
/// loss would otherwise delay an event and its successors by a round trip.
const EARLY_SENDS_IF_LOSSY: u32 = 2;
/// The unit of [`Label::sent`].
const TICK_MICROS: u64 = 128;

fn ticks(now: Time) -> u16 {
    (now.0 / TICK_MICROS) as u16
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    fn step(&self) -> Duration {
        self.cx.config.gossip_interval / STEPS
    }

    /// Returns the time in which repeats usually bring a lost event, or gossip takes over. It
    /// leaves time for a fetch before a successor is delivered out of order.
    pub(in super::super) fn time_for_repeats(&self) -> Duration {
        let round_trip = self.detection.probes.typical.smoothed().unwrap_or_default();
        let config = &self.cx.config;
        (2 * SENDS * round_trip).min(2 * config.probe_timeout).max(config.gossip_interval)
    }

    fn pace(&mut self, now: Time, link: &Link) -> Pace {
        // Before the first confirmation, the round trip follows from the probes.
        let known = [link.rtt, *self.cx.table.rtt(link.member), self.detection.probes.typical];
        let (step, cap) = (self.step(), self.cx.config.probe_timeout);
        // The first samples overstate the deviation.
        let longest = known.into_iter().find_map(|it| Some(it.longest().min(2 * it.smoothed()?)));
        let is_lossy = now < self.user_events.tree.lossy_until;
        Pace {
            timeout: longest.map_or(cap, |longest| longest + step).min(cap),
            step,
            give_up: if is_lossy {
                (step * GIVE_UP_IF_LOSSY, SENDS + 2)
            } else {
                (step * GIVE_UP, SENDS)
            },
        }
    }

    /// Sends what is due on all links, and arms the timer for the rest. That is the timer of
    /// fetches, because the public `Timer` can get no further variant.
    pub(crate) fn run_links(&mut self, now: Time) {
        if self.user_events.tree.links.iter().all(Link::is_idle) || !self.update_layout(now) {
            return;
        }
        let mut links = std::mem::take(&mut self.user_events.tree.links);
        for link in links.iter_mut().filter(|link| !link.is_idle()) {
            let pace = self.pace(now, link);
            if link.paused_until <= now {
                self.run_link(now, link, pace);
            }
            if let Some(due) = link.due(pace) {
                self.arm_fetch(now, due.max(now));
            }
        }
        self.user_events.tree.links = links;
    }

    /// Gives up or repeats the overdue batches of a link, and sends new ones.
    fn run_link(&mut self, now: Time, link: &mut Link, pace: Pace) {
        for stamp in link.take_overdue(now, pace) {
            self.fall_back(now, stamp, true);
        }
        let layout = &self.user_events.tree.layout;
        let (steps, hash, deputy) = (1 + u32::from(layout.is_head), layout.hash, layout.deputy);
        let (to, role, mut sent) = (link.member, link.role, 0);
        let due = link.batches.iter_mut().filter(|batch| batch.due(pace) <= now);
        for batch in due.take((steps * BATCHES_PER_STEP) as usize) {
            let deputy = deputy.filter(|_| batch.early_sends == EARLY_SENDS && batch.sends == 1);
            self.send_labelled(now, deputy.unwrap_or(to), role, &batch.stamps, batch.token);
            batch.record_send(now);
            sent += 1;
        }
        // A signature with its certificate leaves no room for a second event.
        let is_signed = self.cx.table.neighbours.is_some();
        let room = if is_signed { 0 } else { self.max_gossiped_len().saturating_sub(LABEL_LEN) };
        while sent < steps * BATCHES_PER_STEP && link.has_next_batch() {
            let stamps = link.take_waiting(room);
            let token = token(hash, stamps.iter().copied());
            self.send_labelled(now, to, role, &stamps, token);
            let has_own = stamps.iter().any(|stamp| self.user_events.unspread.contains(*stamp));
            let early_sends = match role {
                Role::Ancestor if has_own => EARLY_SENDS,
                _ if now < self.user_events.tree.lossy_until => EARLY_SENDS_IF_LOSSY,
                _ => 1,
            };
            link.batches.push_mut(Batch::new(now, stamps, token, early_sends)).record_send(now);
            sent += 1;
        }
        if sent > 0 {
            link.paused_until = now + steps * self.step();
        }
    }

    /// Sends a batch. If the archive has dropped one of its events, the receiver gossips the rest.
    pub(super) fn send_labelled(
        &mut self,
        now: Time,
        to: MemberIdx,
        role: Role,
        stamps: &[Stamp],
        token: u32,
    ) {
        let mut events = Vec::from_iter(stamps.iter().filter_map(|it| self.to_pass_on(now, *it)));
        let Some(last) = events.last_mut() else { return };
        let leg = if role == Role::Ancestor { Leg::Up } else { Leg::Down };
        last.hop.label = Some(Label { token, sent: ticks(now), leg });
        self.transmit_notices(Dest::Member(to), NoticeMessage::Tell(&events));
    }

    /// Ends the repeats of a batch. The label has the time of its own copy, so each confirmation
    /// measures a round trip, even one that comes after gossip has taken over.
    pub(in super::super) fn handle_batch_confirmation(
        &mut self,
        now: Time,
        from: MemberIdx,
        label: Label,
    ) {
        let mut links = std::mem::take(&mut self.user_events.tree.links);
        for link in links.iter_mut().filter(|link| link.member == from) {
            let timeout = self.pace(now, link).timeout;
            let ticks = ticks(now).wrapping_sub(label.sent);
            let round_trip = Duration::from_micros(u64::from(ticks) * TICK_MICROS);
            link.rtt.sample(round_trip.min(self.cx.config.probe_timeout));
            let was_full = !link.has_next_batch();
            let (stamps, is_slow) = link.confirm(now, label.token, timeout);
            stamps.into_iter().for_each(|stamp| self.user_events.unspread.remove(stamp));
            if is_slow {
                self.user_events.tree.lossy_until = now + LOSSY * self.cx.config.gossip_interval;
            }
            if was_full && link.has_next_batch() {
                self.arm_fetch(now, link.paused_until.max(now));
            }
        }
        self.user_events.tree.links = links;
    }
}
