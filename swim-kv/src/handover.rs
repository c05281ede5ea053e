//! Finds out whether other members have the last version of this node, so that it can leave.
//!
//! The question is a frame of `repair`: this node's head, and the wish for the receiver's heads in
//! the bucket of this node. The receivers reply, and fetch the version if they lack it.
//! `repair` later brings it from these members to all others.

mod race;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use swim_node::extension::{Context, Need};
use swim_node::swim_core::MemberId;

use crate::answers::{Answers, Sent};
use crate::frame::{Frame, Heads, MAX_BUCKETS, Request};
use crate::replica::{Replica, Stamp};
use crate::send::{Datagrams, send, send_reliably};
use crate::store::Store;
use crate::table::bucket;
use crate::tree::Tree;
use race::Race;

/// Number of members that should have the version.
const COPIES: usize = 3;
/// Time for which further copies are awaited after the first. The other members may be frozen.
const FURTHER_COPIES_WAIT: Duration = Duration::from_millis(500);
/// Number of buckets in a question. No comparison has as many, so it shows that the sender leaves.
const BUCKETS: usize = MAX_BUCKETS + 1;
const ROUND: Duration = Duration::from_millis(50);
/// The same while a slow link carries the version itself.
const SLOW_ROUND: Duration = Duration::from_millis(250);
/// Number of rounds after which one more member is asked, if all are silent and if some are not.
/// Each further member takes a share of a slow link.
const ROUNDS_PER_MEMBER: usize = 4;
const ROUNDS_PER_MEMBER_WITH_CONTACT: usize = 32;
/// Number of rounds after which one member is asked reliably too, because UDP may be blocked.
const ROUNDS_PER_RELIABLE: usize = 8;

/// The members that have this node's version, and the questions to further ones.
#[derive(Debug, Default)]
pub(crate) struct Handover {
    /// The version that `holders` have.
    stamp: Stamp,
    holders: BTreeSet<MemberId>,
    /// `None` until this node leaves.
    asking: Option<Asking>,
    /// Members whose copy is of no use, because they leave too.
    leaving: BTreeSet<MemberId>,
    race: Race,
}

#[derive(Debug, Default)]
struct Asking {
    /// The members that are asked, and whether each has sent a frame since.
    asked: BTreeMap<MemberId, bool>,
    /// Number of members that are asked in addition, because the first ones do not confirm.
    further: usize,
    rounds: usize,
    /// `None` if the version is safe.
    next_round: Option<Instant>,
    first_copy: Option<Instant>,
}

/// Returns true if these heads are the question of a member that leaves.
fn is_question(heads: &Heads<'_>) -> bool {
    heads.wanted.len() == BUCKETS
}

impl Handover {
    pub(crate) fn start(&mut self) {
        self.asking = Some(Asking::default());
    }

    pub(crate) fn has_started(&self) -> bool {
        self.asking.is_some()
    }

    /// Lets one of several slow answers with this node's last version go on alone.
    pub(crate) fn run_race(&mut self, cx: &Context<'_>, store: &Store, answers: &mut Answers) {
        if cx.is_closing()
            && let Some(own) = store.get(cx.name().as_str())
        {
            let is_useful = |it: &Sent| it.own == Some(own.stamp) && !self.leaving.contains(&it.to);
            self.race.run(answers, is_useful, cx.now());
        }
    }

    pub(crate) fn has_lost_race(&self, peer: &MemberId) -> bool {
        self.race.has_lost(peer)
    }

    /// Returns true if enough members have this node's present version, or if no other can get it.
    pub(crate) fn is_done(&self, cx: &Context<'_>, store: &Store) -> bool {
        let first_copy = self.asking.as_ref().and_then(|it| it.first_copy);
        store.get(cx.name().as_str()).is_none()
            || self.holders.difference(&self.leaving).count() >= COPIES
            || first_copy.is_some_and(|at| cx.now() - at >= FURTHER_COPIES_WAIT)
            || cx.peers().iter().all(|it| self.holders.contains(it) || self.leaving.contains(it))
    }

    /// Returns when the next question is due, or `None` if none is needed.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.asking.as_ref()?.next_round
    }

    /// Notes that a member has this node's present version. That is often known before a leave.
    pub(crate) fn add_holder(&mut self, cx: &Context<'_>, store: &Store, member: &MemberId) {
        if self.follow_version(cx, store).is_some() && !self.holders.contains(member) {
            if self.holders.len() >= 2 * COPIES {
                self.holders.pop_first();
            }
            self.holders.insert(member.clone());
        }
    }

    /// Notes that a member has sent a frame.
    pub(crate) fn record_contact(&mut self, member: &MemberId) {
        if let Some(has_contact) = self.asking.as_mut().and_then(|it| it.asked.get_mut(member)) {
            *has_contact = true;
        }
    }

    /// Notes the sender of these heads as leaving, if they are a question. If this node leaves too,
    /// it replies with an empty question.
    pub(crate) fn handle_heads(
        &mut self,
        cx: &mut Context<'_>,
        from: &MemberId,
        heads: &Heads<'_>,
    ) {
        if !is_question(heads) {
            return;
        }
        self.leaving.insert(from.clone());
        if self.has_started() && !heads.items.is_empty() {
            let empty = Heads { wanted: &[0; BUCKETS], ..Heads::default() };
            send(cx, from, &Frame::Heads(empty).encode());
        }
    }

    /// Returns false if an answer would confirm a copy that leaves with this node.
    pub(crate) fn can_answer(&self, heads: &Heads<'_>) -> bool {
        !is_question(heads) || !self.has_started()
    }

    /// Forgets a member that is gone, or has restarted without its copies.
    pub(crate) fn forget(&mut self, member: &MemberId) {
        self.holders.remove(member);
        self.leaving.remove(member);
        if let Some(asking) = &mut self.asking {
            asking.asked.remove(member);
        }
    }

    /// Starts anew if this node has written since. Returns its data, if it has any.
    fn follow_version<'a>(&mut self, cx: &Context<'_>, store: &'a Store) -> Option<&'a Replica> {
        let own = store.get(cx.name().as_str())?;
        if self.stamp != own.stamp {
            self.stamp = own.stamp;
            self.holders.clear();
            if let Some(asking) = &mut self.asking {
                asking.first_copy = None;
            }
        }
        Some(own)
    }

    /// Sends the questions that are due.
    pub(crate) fn run(&mut self, cx: &mut Context<'_>, store: &Store, tree: &Tree) {
        if !self.has_started() {
            return;
        }
        let Some(own) = self.follow_version(cx, store) else { return };
        let (now, is_done) = (cx.now(), self.is_done(cx, store));
        let Self { holders, leaving, race, asking: Some(asking), .. } = self else { return };
        let may_ask = |member: &MemberId| !holders.contains(member) && !leaving.contains(member);
        let copies = holders.difference(leaving).count();
        asking.first_copy = (copies > 0).then(|| asking.first_copy.unwrap_or(now));
        if is_done {
            asking.next_round = None;
            return;
        }
        if asking.next_round.is_some_and(|due| now < due) {
            return;
        }
        asking.next_round = Some(now + if race.has_winner { SLOW_ROUND } else { ROUND });
        asking.asked.retain(|member, _| may_ask(member));
        // The children in the tree come first, because they fetch a large version anyway.
        let candidates = tree.neighbours().into_iter().chain(cx.peers());
        asking.start_round(COPIES - copies, candidates.filter(|it| may_ask(it)));
        let reliably = asking.reliable_receiver();
        for member in asking.asked.keys() {
            ask(cx, member, own, Some(member) == reliably);
        }
    }
}

impl Asking {
    fn has_contact(&self) -> bool {
        self.asked.values().any(|has_contact| *has_contact)
    }

    /// Adds candidates until enough are asked for the copies that are missing.
    fn start_round<'a>(
        &mut self,
        missing: usize,
        mut candidates: impl Iterator<Item = &'a MemberId>,
    ) {
        self.rounds += 1;
        let pause =
            if self.has_contact() { ROUNDS_PER_MEMBER_WITH_CONTACT } else { ROUNDS_PER_MEMBER };
        self.further += usize::from(self.rounds.is_multiple_of(pause));
        while self.asked.len() < missing + self.further
            && let Some(member) = candidates.next()
        {
            self.asked.entry(member.clone()).or_default();
        }
    }

    /// Returns the member whose turn it is to be asked reliably. Those with contact come first,
    /// because a stream to a frozen member stays open.
    fn reliable_receiver(&self) -> Option<&MemberId> {
        if !self.rounds.is_multiple_of(ROUNDS_PER_RELIABLE) {
            return None;
        }
        let are_all_silent = !self.has_contact();
        let members = self.asked.iter().filter(|(_, has_contact)| **has_contact || are_all_silent);
        members.cycle().nth(self.rounds / ROUNDS_PER_RELIABLE).map(|(member, _)| member)
    }
}

/// Asks a member for its version of this node's data. After an error, a later round asks again.
fn ask(cx: &mut Context<'_>, member: &MemberId, own: &Replica, reliably: bool) {
    let name = cx.name().0.clone();
    let mut wanted = [0; BUCKETS];
    wanted[bucket(&name, BUCKETS)] = 1;
    let heads = Heads { wanted: &wanted, items: vec![own.head(&name)], ..Heads::default() };
    let question = Frame::Heads(heads).encode();
    send(cx, member, &question);
    if !reliably {
        return;
    }
    send_reliably(cx, member, &question);
    // Only a fetch can demand a reliable reply. The reply repeats the last change.
    let (history, version) = (own.stamp.history, own.stamp.version - 1);
    if Datagrams::fits(cx, &own.item_since(&name, version)) {
        let requests = vec![Request { member: &name, history, version }];
        send_reliably(cx, member, &Frame::Fetch { need: Need::Reliable, requests }.encode());
    }
}
