//! Push-pull, memberlist's anti-entropy: two nodes send each other their whole views from time to
//! time. Only baselines use it, because `swim` exchanges digests.

use std::time::Duration;

use swim_core::engine::{MemberIdx, Message, Source, Update};
use swim_core::{MemberState, Time};

use super::{Mark, SwimNode, SwimPacket};
use crate::node::{Io, Via};
use crate::rng::SimRng;

/// Schedule of the exchanges.
#[derive(Debug, Clone)]
pub(super) struct PushPull {
    every: Duration,
    next: Time,
    rng: SimRng,
}

/// Number of members from which memberlist doubles its interval, and again for each doubling of the
/// cluster.
const MIN_SCALED_SIZE: usize = 32;

impl PushPull {
    pub(super) fn new(every: Duration, seed: u64) -> Self {
        let mut rng = SimRng::new(seed ^ 0x7075_6c6c);
        let next = Time::ZERO + every.mul_f64(rng.unit());
        Self { every, next, rng }
    }

    pub(super) fn next(&self) -> Time {
        self.next
    }

    fn interval(&self, n: usize) -> Duration {
        #[expect(clippy::cast_precision_loss, reason = "a number of members")]
        let doublings = (n.max(MIN_SCALED_SIZE) as f64 / MIN_SCALED_SIZE as f64).log2().ceil();
        self.every.mul_f64(1.0 + doublings)
    }
}

/// Turns deaths in another node's view into suspicions, and drops those of unknown members
/// (memberlist's `mergeState` and `suspectNode`).
pub(super) fn deaths_to_suspicions(
    updates: &mut Vec<Update<Mark>>,
    is_known: impl Fn(MemberIdx) -> bool,
) {
    updates.retain(|update| update.rumor.state.is_live() || is_known(update.rumor.member));
    for update in updates {
        if update.rumor.state == MemberState::Dead {
            update.rumor.state = MemberState::Suspect;
        }
    }
}

impl SwimNode {
    /// Exchanges views with a random live member, if that is due.
    pub(super) fn start_push_pull(&mut self, now: Time, io: &mut Io<SwimPacket>) {
        let n = self.engine.live_count();
        let known = self.engine.profiles().len() as u64;
        let Some(push_pull) = self.push_pull.as_mut().filter(|it| it.next <= now) else { return };
        push_pull.next = now + push_pull.interval(n);
        let target =
            (0..64).map(|_| MemberIdx(push_pull.rng.below(known) as u32)).find(|&member| {
                let live = |state: MemberState| state.is_live();
                member != self.me && self.engine.state(member).is_some_and(live)
            });
        if let Some(member) = target {
            self.push_pull_with(now, member, io);
        }
    }

    /// Sends this node's view to a member, and requests the member's view.
    fn push_pull_with(&mut self, now: Time, member: MemberIdx, io: &mut Io<SwimPacket>) {
        let first = io.sent.len();
        self.call_engine(None, io, |engine, out| {
            let source = Source { member: Some(member), address: member };
            // The answer to a request is this node's view.
            engine.handle_message(now, source, Message::SyncRequest, out);
        });
        if let Some(sent) = io.sent.get_mut(first) {
            sent.packet.items.push(super::Item::SyncRequest);
            debug_assert_eq!(sent.via, Via::Stream);
        }
    }
}
