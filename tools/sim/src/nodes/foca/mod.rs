//! The crate foca in the simulator, used as its documentation recommends: LAN configuration, real
//! encoded packets, identities that renew themselves.
//!
//! All packets are datagrams. A member that leaves is Dead in other views, because foca does not
//! distinguish the two, and foca does not report suspicions. No send blocks in foca, so a blocked
//! node behaves like a held one.
//!
//! Without names, an identity is an address and a counter, as in foca's own example. The counter
//! starts at 0, which saves 8 bytes a datagram. Names have 11 bytes, as swim's do here. foca's idle
//! traffic stops growing at 1,000 members: the growing part is one datagram with members every
//! 30 s, which is then full.

mod identity;
mod timers;
mod view;

use std::num::NonZeroU32;
use std::time::Duration;

use foca::{Config, Foca, Member, NoCustomBroadcast, Notification, PostcardCodec, Runtime, State};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use swim_core::engine::MemberIdx;
use swim_core::{MemberState, Time};

use crate::node::{Io, Node, Sent, Via};
use crate::rng::SimRng;
use identity::FocaId;
use timers::Timers;
use view::View;

type Engine = Foca<FocaId, PostcardCodec, SmallRng, NoCustomBroadcast>;

/// Interval between two attempts to join, until a seed answers.
const JOIN_AGAIN: Duration = Duration::from_secs(1);

/// One foca node.
pub struct FocaNode {
    foca: Engine,
    me: MemberIdx,
    timers: Timers,
    view: View,
    joining: Option<Joining>,
    /// Offset of a preloaded node within its protocol period.
    phase: Duration,
    left: bool,
    errors: u64,
}

/// Join that no seed has answered yet.
#[derive(Debug)]
struct Joining {
    seeds: Vec<MemberIdx>,
    again: Time,
}

/// Receiver of the effects of one call.
struct Sink<'a> {
    now: Time,
    /// Additional delay of timers.
    late: Duration,
    timers: &'a mut Timers,
    view: &'a mut View,
    io: &'a mut Io<Vec<u8>>,
}

impl Runtime<FocaId> for Sink<'_> {
    fn notify(&mut self, notification: Notification<'_, FocaId>) {
        self.io.changes.extend(self.view.notified(&notification));
    }

    fn send_to(&mut self, to: FocaId, data: &[u8]) {
        let mut packet = self.io.packet();
        packet.clear();
        packet.extend_from_slice(data);
        let (to, via, after) = (to.member(), Via::Datagram, Duration::ZERO);
        self.io.sent.push(Sent { to, via, bytes: data.len() as u32, after, packet });
    }

    fn submit_after(&mut self, timer: foca::Timer<FocaId>, after: Duration) {
        self.timers.set(self.now + after + self.late, timer);
    }
}

/// Returns the configuration that foca recommends for a LAN with `expected` members.
pub fn lan_config(expected: u32) -> Config {
    Config::new_lan(NonZeroU32::new(expected).unwrap_or(NonZeroU32::MIN))
}

impl FocaNode {
    /// Creates a node without members. Its identity is an address and a counter.
    pub fn new(config: &Config, me: MemberIdx, boot: u32, seed: u64) -> Self {
        Self::with_identity(config, FocaId::new(me, boot, false), seed)
    }

    /// Creates a node whose identity also has the name that a node of swim would have.
    pub fn named(config: &Config, me: MemberIdx, boot: u32, seed: u64) -> Self {
        Self::with_identity(config, FocaId::new(me, boot, true), seed)
    }

    fn with_identity(config: &Config, id: FocaId, seed: u64) -> Self {
        let (me, period) = (id.member(), config.probe_period);
        let view = View::new(&id);
        let rng = SmallRng::seed_from_u64(seed);
        Self {
            foca: Foca::new(id, config.clone(), rng, PostcardCodec),
            me,
            timers: Timers::default(),
            view,
            joining: None,
            phase: period.mul_f64(SimRng::new(seed ^ 0x666f_6361).unit()),
            left: false,
            errors: 0,
        }
    }

    /// Returns how often the node was declared down and came back with a new identity.
    pub fn rejoins(&self) -> u64 {
        self.view.rejoins
    }

    /// Returns how often the node was declared down and could not come back; a leave does not
    /// count.
    pub fn defunct(&self) -> u64 {
        self.view.defunct.saturating_sub(u64::from(self.left))
    }

    /// Returns the number of errors from foca.
    pub fn errors(&self) -> u64 {
        self.errors
    }

    /// Calls foca.
    fn call_foca(
        &mut self,
        now: Time,
        io: &mut Io<Vec<u8>>,
        call: impl FnOnce(&mut Engine, &mut Sink<'_>) -> Result<(), foca::Error>,
    ) {
        let (timers, view) = (&mut self.timers, &mut self.view);
        let mut sink = Sink { now, late: Duration::ZERO, timers, view, io };
        let result = call(&mut self.foca, &mut sink);
        self.errors += u64::from(result.is_err());
    }

    fn announce(&mut self, now: Time, seeds: &[MemberIdx], io: &mut Io<Vec<u8>>) {
        let me = self.me;
        for &seed in seeds.iter().filter(|seed| **seed != me) {
            // The seed answers at this address, whatever its identity is now.
            let id = FocaId::new(seed, 1, self.foca.identity().has_name());
            self.call_foca(now, io, |foca, sink| foca.announce(id, sink));
        }
    }

    /// Repeats the join if it is due and no seed has answered.
    fn join_again(&mut self, now: Time, io: &mut Io<Vec<u8>>) {
        let Some(joining) = self.joining.take_if(|joining| joining.again <= now) else { return };
        self.join(now, &joining.seeds, io);
    }
}

impl Node for FocaNode {
    type Packet = Vec<u8>;

    fn next_timeout(&self) -> Option<Time> {
        let join = self.joining.as_ref().map(|joining| joining.again);
        self.timers.next().into_iter().chain(join).min()
    }

    fn handle_timeout(&mut self, now: Time, io: &mut Io<Vec<u8>>) {
        while let Some(timer) = self.timers.due(now) {
            self.call_foca(now, io, |foca, sink| foca.handle_timer(timer, sink));
        }
        self.join_again(now, io);
    }

    fn handle_packet(
        &mut self,
        now: Time,
        _: MemberIdx,
        _: Via,
        packet: &mut Vec<u8>,
        io: &mut Io<Vec<u8>>,
    ) {
        if self.left {
            return; // A left node is stopped; foca itself would rejoin with a new identity.
        }
        self.call_foca(now, io, |foca, sink| foca.handle_data(packet, sink));
        if self.foca.num_members() > 0 {
            self.joining = None;
        }
    }

    /// Adds the members. Cost: O(n^2) in foca.
    fn preload(&mut self, now: Time, members: &[(MemberIdx, u32)], io: &mut Io<Vec<u8>>) {
        let me = self.me;
        let others = members.iter().filter(|(member, _)| *member != me);
        let has_name = self.foca.identity().has_name();
        let alive =
            others.map(|&(member, boot)| Member::alive(FocaId::new(member, boot, has_name)));
        let phase = self.phase;
        self.call_foca(now, io, |foca, sink| {
            sink.late = phase;
            foca.apply_many(alive, false, sink)
        });
        // These members have been known for long, so they are no changes.
        io.changes.clear();
    }

    fn join(&mut self, now: Time, seeds: &[MemberIdx], io: &mut Io<Vec<u8>>) {
        self.announce(now, seeds, io);
        self.joining = Some(Joining { seeds: seeds.to_vec(), again: now + JOIN_AGAIN });
    }

    fn leave(&mut self, now: Time, io: &mut Io<Vec<u8>>) {
        if self.left {
            return;
        }
        self.call_foca(now, io, |foca, sink| foca.leave_cluster(sink));
        self.view.left(self.foca.identity());
        self.timers.clear();
        self.joining = None;
        self.left = true;
    }

    /// Returns the state of a member. Cost: O(n), because foca has no index.
    fn state(&self, member: MemberIdx) -> Option<MemberState> {
        if member == self.me {
            return Some(if self.left { MemberState::Left } else { MemberState::Alive });
        }
        let held = self.foca.iter_membership_state().find(|held| held.id().member() == member);
        held.map(|held| match held.state() {
            State::Alive => MemberState::Alive,
            State::Suspect => MemberState::Suspect,
            State::Down => MemberState::Dead,
        })
    }

    fn live_count(&self) -> usize {
        self.foca.num_members() + usize::from(!self.left)
    }

    fn view_hash(&self) -> u64 {
        self.view.hash
    }
}
