//! Refutation raises the incarnation (SWIM, section 4.2; docs/internals/protocol.md, Member records
//! and incarnations).
//!
//! A node may receive an update that calls it Suspect, Dead or Left at its incarnation or above. It
//! answers the sender at once with Alive, at an incarnation above its own and that of the update. A
//! node that has left does not answer.

use swim_core::{Incarnation, MemberIdx, MemberState};

use super::views::PerNode;
use super::{Invariant, Observed, Violations, packets};
use crate::node::Io;
use crate::nodes::swim::SwimPacket;
use crate::world::{Arrival, Moment, Observer};

/// Accusation that a node has just received about itself.
#[derive(Debug, Clone, Copy)]
struct Accusation {
    by: MemberIdx,
    state: MemberState,
    incarnation: Incarnation,
}

/// Limit from which incarnations are forged and cannot be exceeded (docs/internals/protocol.md,
/// Member records and incarnations).
const FORGED_FROM: Incarnation = u64::MAX - (1 << 33) + 1;

/// Invariant of this module.
#[derive(Debug, Default)]
pub struct Refutation {
    own: PerNode<Option<Incarnation>>,
    accusation: Option<Accusation>,
    violations: Violations,
}

impl Refutation {
    fn check(
        &mut self,
        moment: Moment<'_>,
        at: MemberIdx,
        accusation: Accusation,
        now: Option<Incarnation>,
        io: &Io<SwimPacket>,
    ) {
        let Accusation { by, state, incarnation } = accusation;
        let is_about_itself = |rumor: &&swim_core::Rumor| rumor.member == at;
        let answer = io
            .sent
            .iter()
            .filter(|sent| sent.to == by)
            .flat_map(|sent| packets::rumors(&sent.packet).filter(is_about_itself))
            .filter(|rumor| rumor.state == MemberState::Alive)
            .map(|rumor| rumor.incarnation)
            .max();
        if answer.is_none_or(|answer| answer <= incarnation) || now <= Some(incarnation) {
            self.violations.add(moment.now, at, at, || {
                let by = by.0;
                let (answer, now) = (format_incarnation(answer), format_incarnation(now));
                format!("called {state} at {incarnation:#x} by {by}, answers {answer}, is at {now}")
            });
        }
    }
}

fn format_incarnation(incarnation: Option<Incarnation>) -> String {
    incarnation.map_or_else(|| "nothing".to_owned(), |incarnation| format!("{incarnation:#x}"))
}

impl<N: Observed> Observer<N> for Refutation {
    fn packet_arrived(&mut self, _: Moment<'_>, arrival: Arrival<'_, SwimPacket>) {
        let own = *self.own.of(arrival.at);
        self.accusation = packets::rumors(arrival.packet)
            .filter(|rumor| rumor.member == arrival.at && rumor.state != MemberState::Alive)
            .filter(|rumor| Some(rumor.incarnation) >= own && rumor.incarnation < FORGED_FROM)
            .max_by_key(|rumor| rumor.incarnation)
            .filter(|_| own.is_some())
            .map(|rumor| {
                let (state, incarnation) = (rumor.state, rumor.incarnation);
                Accusation { by: arrival.from, state, incarnation }
            });
    }

    fn node_called(&mut self, moment: Moment<'_>, at: MemberIdx, node: &N, io: &Io<SwimPacket>) {
        let own = node.incarnation_of(at);
        if let Some(accusation) = self.accusation.take().filter(|_| !moment.truth.of(at).left) {
            self.check(moment, at, accusation, own, io);
        }
        *self.own.of(at) = own;
    }

    fn condition_changed(&mut self, moment: Moment<'_>, node: MemberIdx) {
        if !moment.truth.is_running(node) {
            self.own.reset(node);
        }
    }
}

impl<N: Observed> Invariant<N> for Refutation {
    fn name(&self) -> &'static str {
        "refutation"
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }
}
