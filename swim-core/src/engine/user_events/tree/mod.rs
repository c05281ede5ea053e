//! The tree: events travel along a [tree](layout) of the members, so that each gets one copy.
//! A `Notice` is an event, and a `Stamp` is its ID.
//!
//! **A node that has accepted an event gossips it, unless each member below it confirms it.** So
//! gossip is the remedy for all trouble: a silent or suspected member, another view, a full queue.
//! A member that gets an event by gossip gossips it too, even if the tree has brought it before. So
//! the gossip of one member reaches the whole cluster.
//!
//! A suspect is not bypassed. It must get the event too, and only gossip finds another path to it.
//!
//! The last event of a batch has a [`Label`]. Releases before 0.13.0 skip it, and gossip the batch.

mod layout;
mod link;
mod sending;

use super::{CHECKS, Notifier};
use crate::engine::membership::incarnation::has_restarted;
use crate::engine::message::{Dest, MemberIdx, NoticeMessage};
use crate::engine::output::{Output, Profile};
use crate::engine::table::tree_order::Entry;
use crate::event_envelope::{Hop, Label, Leg, Notice, Said, Stamp};
use crate::hash::mix;
use crate::member::{Incarnation, MemberState};
use crate::time::Time;
use crate::wire_size;
use layout::{LEVELS, Layout, Role};
use link::Link;

/// Number of gossip intervals in which a gossiped copy makes this node gossip an event too.
const JOINS_GOSSIP: u32 = 15;
/// Number of gossip intervals for which this node gossips its own events if the tree fails. It is
/// also the longest pause between two probes of a failed link.
const AVOIDED: u32 = 5;
/// About the number of latest events by which this node judges the tree.
const JUDGED: u32 = 16;
/// Maximum bytes that a label adds to an event, and that its age grows by on a link.
const LABEL_LEN: usize = 13;
const AGE_GROWTH: usize = 2;

/// The way in which a new event has reached this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    /// This node has sent it.
    Own,
    /// In a batch of the tree, from this member.
    Tree(MemberIdx, Leg),
    /// In a batch of another tree. Nobody gossips it yet.
    OtherTree,
    /// By gossip, or by a repair.
    Gossip,
}

/// This node's part of the tree, and the events that it still has to pass on.
#[derive(Debug, Clone, Default)]
pub(super) struct Tree {
    layout: Layout,
    /// One for each target of the layout.
    links: Vec<Link>,
    lossy_until: Time,
    /// Rises to `JUDGED * JUDGED` if all events of the tree end in gossip.
    failures: u32,
    avoided_until: Time,
    /// A member that reads no labels, with its incarnation.
    outsider: Option<(MemberIdx, Incarnation)>,
}

impl Tree {
    /// Returns how many events wait for the slowest link.
    pub(super) fn waiting(&self) -> usize {
        self.links.iter().map(Link::waiting).max().unwrap_or(0)
    }

    #[cfg(feature = "model")]
    pub(super) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        let most = |of: fn(&Link) -> usize| self.links.iter().map(of).max().unwrap_or(0);
        visit("tree links", self.links.len(), layout::MAX_TARGETS);
        visit("event bytes on a tree link", most(Link::waiting_bytes), link::MAX_WAITING);
        visit("batches on a tree link", most(|it| it.batches.len()), link::MAX_BATCHES);
    }
}

/// Identifies a batch. It matches only if the receiver has the same tree, and the whole batch.
fn token(layout: u64, stamps: impl Iterator<Item = Stamp>) -> u32 {
    stamps.fold(layout, |hash, stamp| mix(hash ^ stamp.id ^ mix(stamp.ltime))) as u32
}

impl<P: Profile, O: Output<P>> Notifier<'_, P, O> {
    /// Returns true if this node takes part in the tree, and brings its layout up to date. If that
    /// changes, gossip gets the unconfirmed events.
    fn update_layout(&mut self, now: Time) -> bool {
        let takes_part = self.cx.config.mechanisms.gossip_rounds
            && self.membership.leave.is_none()
            && !self.membership.is_excluded;
        if !takes_part {
            self.abandon_links(now);
            return false;
        }
        let table = &mut self.cx.table;
        if table.tree_order().version() != self.user_events.tree.layout.version {
            // Each further sender would cost an ancestor a handshake.
            let levels = if table.neighbours.is_some() { 1 } else { LEVELS };
            let own = Entry::of(table.me, table.profile(table.me));
            let order = table.tree_order();
            let layout = Layout::new(order, order.place_of(own), levels);
            self.abandon_links(now);
            let tree = &mut self.user_events.tree;
            let mut former = std::mem::take(&mut tree.links);
            let link = |&(member, role): &(MemberIdx, Role)| {
                let index = former.iter().position(|it| (it.member, it.role) == (member, role));
                index.map_or_else(|| Link::new(member, role), |index| former.swap_remove(index))
            };
            tree.links = layout.targets.iter().map(link).collect();
            tree.layout = layout;
        }
        true
    }

    /// Gossips all events that a member has not confirmed.
    pub(crate) fn abandon_links(&mut self, now: Time) {
        let links = self.user_events.tree.links.iter_mut();
        let mut stamps = Vec::from_iter(links.flat_map(Link::take_all));
        stamps.sort_unstable();
        stamps.into_iter().for_each(|stamp| self.fall_back(now, stamp, true));
    }

    /// Returns the way in which the `events` of one message have come.
    pub(super) fn route_of(
        &mut self,
        now: Time,
        from: MemberIdx,
        events: &[Notice<P::Body>],
    ) -> Route {
        let Some(last) = events.last() else { return Route::Gossip };
        // A release or a codec that passes on no age passes on no label either.
        if last.hop.age_ms.is_none() && matches!(last.said, Said::Whole(_)) {
            self.user_events.tree.outsider =
                self.cx.table.get(from).map(|it| (from, it.incarnation));
        }
        let Some(label) = last.hop.label else { return Route::Gossip };
        let stamps = events.iter().map(|event| event.stamp);
        let is_same_tree = self.cx.table.is_live(from)
            && self.update_layout(now)
            && label.token == token(self.user_events.tree.layout.hash, stamps);
        if is_same_tree { Route::Tree(from, label.leg) } else { Route::OtherTree }
    }

    /// Returns true if this node's own events should try the tree.
    fn starts_on_tree(&mut self, now: Time) -> bool {
        let (tree, table) = (&mut self.user_events.tree, &self.cx.table);
        tree.outsider.take_if(|(member, incarnation)| {
            table
                .get(*member)
                .is_none_or(|it| !it.is_live() || has_restarted(*incarnation, it.incarnation))
        });
        // A driver without the schedule may fire its timers on a coarse tick. Where CPU time is
        // short, confirmations are late, and the repeats would swamp the head.
        table.schedule.is_some()
            && !self.detection.throttle.has_woken_late(now, &self.cx.config)
            && tree.outsider.is_none()
            && tree.avoided_until <= now
            && !self.detection.stream_fallback.only_streams_pass(&self.cx.config)
            && self.update_layout(now)
    }

    /// Passes on an event that was just archived: along the tree if possible, and else by gossip.
    pub(super) fn pass_on(&mut self, now: Time, stamp: Stamp, route: Route) {
        let (from, is_going_up) = match route {
            _ if self.cx.table.others() == 0 => return,
            Route::Tree(from, leg) => (from, leg == Leg::Up),
            Route::Own if self.starts_on_tree(now) => (self.cx.table.me, true),
            _ => return self.queue_event(now, stamp, route != Route::Gossip),
        };
        let len = self.user_events.archive.notice(stamp).map_or(0, wire_size::notice) + AGE_GROWTH;
        if len + LABEL_LEN > self.max_gossiped_len() {
            return self.queue_event(now, stamp, true);
        }
        let (table, tree) = (&self.cx.table, &mut self.user_events.tree);
        let is_needed =
            |link: &Link| link.member != from && (is_going_up || link.role == Role::Child);
        let is_usable = |link: &Link| {
            link.is_usable(len) && table.state(link.member) == Some(MemberState::Alive)
        };
        let works = tree.links.iter().filter(|link| is_needed(link)).all(is_usable);
        let (max_pause, mut probes) = (AVOIDED * self.cx.config.gossip_interval, Vec::new());
        for link in tree.links.iter_mut().filter(|link| is_needed(link)) {
            if works {
                link.push(stamp, len);
            } else if link.take_probe(now, max_pause) {
                probes.push((link.member, link.role));
            }
        }
        tree.failures -= tree.failures.div_ceil(JUDGED);
        let token = token(tree.layout.hash, [stamp].into_iter());
        for (member, role) in probes {
            self.send_labelled(now, member, role, &[stamp], token);
        }
        if let Some(entry) = self.user_events.archive.get_mut(stamp) {
            entry.only_by_tree = now + JOINS_GOSSIP * self.cx.config.gossip_interval;
        }
        self.cx.stats.events_by_tree += 1;
        // A member can fail between its confirmation and its own sends.
        self.user_events.checks = CHECKS;
        if !works {
            self.fall_back(now, stamp, true);
        } else if route == Route::Own {
            self.run_links(now);
        }
    }

    /// Gossips an event that has gone only along the tree so far. If this node `is_first`, its
    /// gossip is as fast as that of an origin. Otherwise it ignores an event that is long past.
    pub(super) fn fall_back(&mut self, now: Time, stamp: Stamp, is_first: bool) {
        let Some(entry) = self.user_events.archive.get_mut(stamp) else { return };
        if entry.only_by_tree == Time::ZERO || !is_first && entry.only_by_tree <= now {
            return;
        }
        entry.only_by_tree = Time::ZERO;
        self.cx.stats.events_fallen_back += 1;
        self.queue_event(now, stamp, is_first);
        // If most events need both ways, the tree only adds to the load.
        let tree = &mut self.user_events.tree;
        tree.failures = (tree.failures + JUDGED).min(JUDGED * JUDGED);
        if tree.failures > JUDGED * JUDGED / 2 {
            tree.avoided_until = now + AVOIDED * self.cx.config.gossip_interval;
        }
    }

    /// Passes the events of a batch on, and confirms it if this node has accepted all of them. The
    /// confirmation is about as long as an announcement, and goes only to a live member.
    pub(super) fn finish_batch(&mut self, now: Time, from: MemberIdx, batch: &[Notice<P::Body>]) {
        let Some((stamp, Some(label))) = batch.last().map(|it| (it.stamp, it.hop.label)) else {
            return;
        };
        self.run_links(now);
        let is_accepted =
            |event: &Notice<P::Body>| self.user_events.archive.get(event.stamp).is_some();
        if self.cx.table.is_live(from) && batch.iter().all(is_accepted) {
            let hop = Hop { age_ms: None, label: Some(Label { leg: Leg::Confirmation, ..label }) };
            let confirmation = Notice { stamp, after: [].into(), said: Said::Announced(0), hop };
            self.transmit_notices(Dest::Member(from), NoticeMessage::Tell(&[confirmation]));
        }
    }
}
