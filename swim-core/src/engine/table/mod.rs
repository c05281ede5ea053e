//! The member table: 24 bytes for each member, and its *profile* (name, address and metadata).

pub(crate) mod neighbours;
pub(crate) mod probe_order;
pub(crate) mod probe_schedule;
pub(crate) mod rtt;
pub(crate) mod sample;
pub(crate) mod tree_order;
pub(crate) mod unconfirmed;
pub(crate) mod view_hash;

use std::collections::BTreeSet;

use neighbours::Neighbours;
use probe_order::ProbeOrder;
use probe_schedule::ProbeSchedule;
use rtt::Rtt;
use tree_order::TreeOrder;
use unconfirmed::Unconfirmed;
use view_hash::{ViewHash, version};

use crate::engine::message::MemberIdx;
use crate::engine::output::Profile;
use crate::engine::vec_growth::make_room;
use crate::member::{Incarnation, MemberState};
use crate::time::Time;

/// The weight of one transmission in the retransmit limit.
pub(crate) const SENT: u32 = 2;

/// The record of one member. It has 16 bytes, because a simulation holds 10^8 of them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Record {
    pub(crate) incarnation: Incarnation,
    /// Place in the probe order, or [`NONE`].
    place: u32,
    /// Place in the broadcast queue, or [`NOT_QUEUED`].
    pub(crate) queued: u16,
    state: Option<MemberState>,
    /// How the member last answered this node.
    pub(crate) probed: Probed,
}

/// The way in which a member last answered a probe of this node. Unanswered probes do not change
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Probed {
    /// It was never probed.
    No,
    /// It was probed. Its last answer came by datagram, or it has not answered yet.
    Yes,
    /// It answered by stream, from its own address.
    ByStream,
}

const _: () = assert!(size_of::<Record>() == 16);

const NONE: u32 = u32::MAX;
/// The place of members that are not in the broadcast queue.
pub(crate) const NOT_QUEUED: u16 = u16::MAX;

impl Record {
    const VACANT: Self =
        Self { incarnation: 0, place: NONE, queued: NOT_QUEUED, state: None, probed: Probed::No };

    /// The state of a known member.
    pub(crate) fn state(&self) -> MemberState {
        self.state.unwrap_or(MemberState::Dead)
    }

    pub(crate) fn is_live(&self) -> bool {
        self.state.is_some_and(MemberState::is_live)
    }
}

/// All records, the probe order of the live ones, and the hash of the view.
#[derive(Debug, Clone)]
pub(crate) struct Table<P> {
    pub(crate) me: MemberIdx,
    records: Vec<Record>,
    rtts: Vec<Rtt>,
    pub(crate) profiles: Vec<P>,
    pub(crate) ring: ProbeOrder,
    /// `None` if this node does not know the system time.
    pub(crate) schedule: Option<Box<ProbeSchedule>>,
    /// `None` if this node talks to all members alike.
    pub(crate) neighbours: Option<Box<Neighbours>>,
    /// `None` until the first event travels along the tree.
    tree_order: Option<Box<TreeOrder>>,
    pub(crate) view: ViewHash,
    pub(crate) unconfirmed: Unconfirmed,
    /// Members that have died or left at a higher incarnation than that of their profile.
    outdated_profiles: BTreeSet<MemberIdx>,
    alive: usize,
    suspects: usize,
}

impl<P: Profile> Table<P> {
    pub(crate) fn new(me: MemberIdx, mut profile: P, incarnation: Incarnation) -> Self {
        let mut table = Self {
            me,
            records: Vec::new(),
            rtts: Vec::new(),
            profiles: Vec::new(),
            ring: ProbeOrder::default(),
            schedule: None,
            neighbours: None,
            tree_order: None,
            view: ViewHash::default(),
            unconfirmed: Unconfirmed::NONE,
            outdated_profiles: BTreeSet::new(),
            alive: 0,
            suspects: 0,
        };
        table.insert(me, &mut profile, incarnation);
        table
    }

    /// Makes room for so many members at once.
    pub(crate) fn reserve(&mut self, members: usize) {
        make_room(&mut self.records, members);
        make_room(&mut self.rtts, members);
        make_room(&mut self.profiles, members);
        self.ring.reserve(members);
    }

    /// The record of a known member.
    pub(crate) fn get(&self, member: MemberIdx) -> Option<&Record> {
        self.records.get(member.0 as usize).filter(|record| record.state.is_some())
    }

    /// The record of a known member, mutable. Do not change its state here.
    pub(crate) fn get_mut(&mut self, member: MemberIdx) -> Option<&mut Record> {
        self.records.get_mut(member.0 as usize).filter(|record| record.state.is_some())
    }

    pub(crate) fn state(&self, member: MemberIdx) -> Option<MemberState> {
        self.get(member).and_then(|record| record.state)
    }

    pub(crate) fn own_incarnation(&self) -> Incarnation {
        self.get(self.me).map_or(0, |record| record.incarnation)
    }

    pub(crate) fn is_live(&self, member: MemberIdx) -> bool {
        self.get(member).is_some_and(Record::is_live)
    }

    /// Returns true for another live member that this node [does not pass on](super::absence).
    #[inline]
    pub(crate) fn is_unconfirmed(&self, member: MemberIdx) -> bool {
        self.unconfirmed.contains(member) && member != self.me && self.is_live(member)
    }

    /// Returns true for a member that has left, if this node may have missed its last profile. The
    /// known one must not travel with the leave, or it would replace a later one at the receiver.
    pub(crate) fn lacks_last_profile(&self, member: MemberIdx) -> bool {
        self.state(member) == Some(MemberState::Left) && self.outdated_profiles.contains(&member)
    }

    /// Number of live members, this node included: the `n` of every formula.
    pub(crate) fn n(&self) -> usize {
        self.alive + self.suspects
    }

    pub(crate) fn alive(&self) -> usize {
        self.alive
    }

    /// Number of live members without this node.
    pub(crate) fn others(&self) -> usize {
        self.ring.len()
    }

    pub(crate) fn profile(&self, member: MemberIdx) -> &P {
        &self.profiles[member.0 as usize]
    }

    pub(crate) fn address(&self, member: MemberIdx) -> P::Address {
        self.profile(member).address(member)
    }

    /// Returns true if a member is known, in any state, and has this address.
    pub(crate) fn lives_at(&self, member: MemberIdx, address: P::Address) -> bool {
        self.get(member).is_some() && self.address(member) == address
    }

    /// Returns true if a member reports that its own network paths are bad.
    pub(crate) fn is_degraded(&self, member: MemberIdx) -> bool {
        self.get(member).is_some() && self.profile(member).is_degraded()
    }

    /// Records whether a member answers by stream or by datagram.
    pub(crate) fn record_path(&mut self, member: MemberIdx, by_stream: bool) {
        if let Some(record) = self.get_mut(member) {
            record.probed = if by_stream { Probed::ByStream } else { Probed::Yes };
        }
    }

    pub(crate) fn rtt(&mut self, member: MemberIdx) -> &mut Rtt {
        &mut self.rtts[member.0 as usize]
    }

    /// Round trips of a known member.
    #[cfg(feature = "model")]
    pub(crate) fn measured(&self, member: MemberIdx) -> Rtt {
        self.rtts[member.0 as usize]
    }

    /// Every known member. O(n).
    pub(crate) fn known(&self) -> impl Iterator<Item = (MemberIdx, &Record)> {
        let known = |(i, record): (usize, _)| (MemberIdx(i as u32), record);
        self.records.iter().enumerate().map(known).filter(|(_, record)| record.state.is_some())
    }

    /// Adds a new member as Alive. Moves the profile out of `profile`, which saves a copy.
    #[inline]
    pub(crate) fn insert(&mut self, member: MemberIdx, profile: &mut P, incarnation: Incarnation) {
        debug_assert!(self.get(member).is_none(), "the member is new");
        let at = member.0 as usize;
        if at >= self.records.len() {
            self.reserve(at + 1);
        }
        while at >= self.records.len() {
            self.records.push(Record::VACANT);
            self.rtts.push(Rtt::default());
            self.profiles.push(P::default());
        }
        std::mem::swap(&mut self.profiles[at], profile);
        self.write(member, Some(MemberState::Alive), incarnation);
    }

    /// Changes state and incarnation of a known member.
    pub(crate) fn set(&mut self, member: MemberIdx, state: MemberState, incarnation: Incarnation) {
        debug_assert!(self.get(member).is_some(), "the member is known");
        self.write(member, Some(state), incarnation);
    }

    /// Changes the profile and the incarnation of a known member. Returns the former profile.
    pub(crate) fn set_profile(
        &mut self,
        member: MemberIdx,
        profile: P,
        incarnation: Incarnation,
    ) -> P {
        // The place in the probe order stays. Otherwise members that change often would be probed
        // more often.
        let at = member.0 as usize;
        let moves = profile.address(member) != self.address(member);
        let before = self.profiles[at].content();
        let replaced = std::mem::replace(&mut self.profiles[at], profile);
        let old = self.records[at];
        self.records[at].incarnation = incarnation;
        if moves {
            // `ByStream` becomes `Yes`, because only the former address is known to need streams.
            self.records[at].probed = old.probed.min(Probed::Yes);
        }
        if old.is_live() {
            let (identity, content) = self.fingerprint(member);
            self.view.remove(identity, version(identity, before, old.incarnation));
            self.view.add(identity, version(identity, content, incarnation));
            if let Some(order) = &mut self.tree_order
                && replaced.zone() != self.profiles[at].zone()
            {
                order.remove(tree_order::Entry::of(member, &replaced));
                order.insert(tree_order::Entry::of(member, &self.profiles[at]));
            }
        }
        replaced
    }

    pub(crate) fn remove(&mut self, member: MemberIdx) {
        debug_assert_eq!(self.get(member).map(|record| record.queued), Some(NOT_QUEUED));
        self.write(member, None, 0);
        let at = member.0 as usize;
        self.records[at] = Record::VACANT;
        self.rtts[at] = Rtt::default();
        self.profiles[at] = P::default();
    }

    /// Changes state and incarnation of a record, with the counts, the probe order and the view
    /// hash. No other function may change a state, so that these always match the records.
    fn write(&mut self, member: MemberIdx, state: Option<MemberState>, incarnation: Incarnation) {
        let at = member.0 as usize;
        let old = self.records[at];
        self.move_count(old.state, state);
        let record = &mut self.records[at];
        record.state = state;
        record.incarnation = incarnation;
        let live = record.is_live();
        // The view hash is updated only if it changes, because hashing takes most of the time here.
        if old.is_live() != live || old.incarnation != incarnation {
            let (identity, content) = self.fingerprint(member);
            if old.is_live() {
                self.view.remove(identity, version(identity, content, old.incarnation));
            }
            if live {
                self.view.add(identity, version(identity, content, incarnation));
            }
        }
        if live || state.is_none() {
            if !old.is_live() {
                self.outdated_profiles.remove(&member);
            }
        } else if incarnation > old.incarnation {
            self.outdated_profiles.insert(member);
        }
        if let Some(order) = self.tree_order.as_mut().filter(|_| live != old.is_live()) {
            let entry = tree_order::Entry::of(member, &self.profiles[at]);
            if live { order.insert(entry) } else { order.remove(entry) }
        }
        if member != self.me && live != old.is_live() {
            self.move_in_probe_order(member, live);
        }
        debug_assert_eq!(self.others() + usize::from(self.is_live(self.me)), self.n());
    }

    /// Checks the counts, the probe order and the view hash against the records. O(n).
    #[cfg(debug_assertions)]
    pub(crate) fn assert_consistent(&self) {
        let (mut alive, mut live, mut hash) = (0, 0, 0u64);
        for (member, record) in self.known().filter(|(_, record)| record.is_live()) {
            let listed = self.ring.members().get(record.place as usize);
            assert_eq!(listed, (member != self.me).then_some(&member), "the probe order");
            alive += usize::from(record.state() == MemberState::Alive);
            live += 1;
            hash = hash.wrapping_add(self.version(member));
        }
        assert_eq!((alive, live, hash), (self.alive, self.n(), self.view.whole()));
    }

    /// The hash of a member in a digest: of its identity, its profile and its incarnation. It is
    /// the same for Alive and Suspect.
    pub(crate) fn version(&self, member: MemberIdx) -> u64 {
        let (identity, content) = self.fingerprint(member);
        version(identity, content, self.records[member.0 as usize].incarnation)
    }

    /// Hashes of the identity and of the profile of a member.
    fn fingerprint(&self, member: MemberIdx) -> (u64, u64) {
        let profile = self.profile(member);
        (profile.identity(member), profile.content())
    }

    /// Counts a member in the state `new` instead of `old`.
    fn move_count(&mut self, old: Option<MemberState>, new: Option<MemberState>) {
        self.alive -= usize::from(old == Some(MemberState::Alive));
        self.suspects -= usize::from(old == Some(MemberState::Suspect));
        self.alive += usize::from(new == Some(MemberState::Alive));
        self.suspects += usize::from(new == Some(MemberState::Suspect));
    }

    /// Adds a member that has become `live` to the schedule and the probe order. Otherwise removes
    /// it from all lists of live members.
    fn move_in_probe_order(&mut self, member: MemberIdx, live: bool) {
        if let Some(schedule) = &mut self.schedule {
            let identity = self.profiles[member.0 as usize].identity(member);
            if live { schedule.insert(member, identity) } else { schedule.remove(member, identity) }
        }
        let Self { records, ring, .. } = self;
        let place = records[member.0 as usize].place;
        let moved = &mut |member: MemberIdx, place| records[member.0 as usize].place = place;
        if live {
            ring.insert(member, moved);
        } else {
            debug_assert_eq!(ring.members()[place as usize], member);
            ring.remove(place, moved);
            records[member.0 as usize].place = NONE;
            self.unconfirmed.remove(member);
            if let Some(neighbours) = &mut self.neighbours {
                neighbours.remove(member);
            }
        }
    }

    /// Returns the live members in the order of the tree. Only the first call takes O(n log n), so
    /// that a cluster without events pays nothing.
    pub(crate) fn tree_order(&mut self) -> &TreeOrder {
        let Self { records, profiles, tree_order, .. } = self;
        tree_order.get_or_insert_with(|| {
            let mut order = Box::<TreeOrder>::default();
            for (at, (record, profile)) in (0..).zip(records.iter().zip(profiles)) {
                if record.is_live() {
                    order.insert(tree_order::Entry::of(MemberIdx(at), profile));
                }
            }
            order
        })
    }

    /// The next member to probe.
    pub(crate) fn next_target(&mut self, rng: &mut crate::rng::SwimRng) -> Option<MemberIdx> {
        let Self { records, ring, .. } = self;
        ring.next(rng, &mut |member, place| records[member.0 as usize].place = place)
    }

    /// The schedule, if this node follows one. A node that cannot keep all members as neighbours
    /// does not, because each probe would cost a handshake.
    pub(crate) fn followed_schedule(&self) -> Option<&ProbeSchedule> {
        let is_affordable = self.neighbours.is_none() || Neighbours::can_hold(self.others());
        self.schedule.as_deref().filter(|_| is_affordable)
    }

    /// Takes the member to probe by the schedule, and counts it as probed in the probe order.
    /// `None` if there is no schedule to follow, or the probe order rejects that member.
    #[inline]
    pub(crate) fn scheduled_target(&mut self, now: Time) -> Option<MemberIdx> {
        let member = self.followed_schedule()?.target(now)?;
        let place = self.get(member)?.place;
        let Self { records, ring, .. } = self;
        let moved = &mut |member: MemberIdx, place| records[member.0 as usize].place = place;
        ring.propose(place, moved).then_some(member)
    }

    /// Returns the members that cost least as targets: the neighbours, or else all live ones.
    pub(crate) fn nearest(&self) -> &[MemberIdx] {
        self.neighbours.as_ref().map_or(self.ring.members(), |neighbours| neighbours.members())
    }

    /// Moves a live member to the front of the probe order, unless this pass has probed it already.
    pub(crate) fn probe_soon(&mut self, member: MemberIdx) {
        let Some(place) = self.get(member).map(|record| record.place) else { return };
        let Self { records, ring, .. } = self;
        ring.promote(place, &mut |member, place| records[member.0 as usize].place = place);
    }
}
