//! Takes the copies of departed members out of comparisons, once their last versions have spread.
//!
//! A new member never learns of the members that departed before its join, so it cannot store their
//! keys. Each of its checks would differ until the others reap them.
//!
//! A *settled* copy stays readable, and is still listed among the heads of a bucket that differs.
//! So it is enough that one of two members counts a copy. A member that is behind gets a last
//! version in one of these ways:
//!
//! | the member | gets the version because |
//! |---|---|
//! | has lost a frame | all others count the copy for [`SETTLE_TIME`] |
//! | learns of the departure late | it counts its own copy for longer than the others |
//! | was paused or cut off | it refutes a suspicion, and then compares all copies for a while |
//! | could not fetch the version | it compares all copies for as long as the version is overdue |
//!
//! A version that arrives late counts anew, and so spreads from there.

use std::time::{Duration, Instant};

use swim_node::extension::Context;

use crate::deadlines::Deadlines;
use crate::frame::Scope;
use crate::store::{Store, has_departed};

/// Time in which an idle member sends and receives about six checks. A member that is unreachable
/// for as long is suspected.
const SETTLE_TIME: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct Settling {
    /// When the copy of each departed member settles.
    deadlines: Deadlines,
    /// Until when this node compares all copies, after an outage.
    recovery_end: Option<Instant>,
}

impl Settling {
    /// Counts a copy anew, because it or its owner has changed.
    pub(crate) fn follow_member(&mut self, cx: &Context<'_>, store: &mut Store, member: &str) {
        let has_copy = store.get(member).is_some();
        if has_copy {
            store.set_settled(member, false);
        }
        let will_settle = has_copy && has_departed(cx, member);
        self.deadlines.set(member, will_settle.then(|| cx.now() + SETTLE_TIME));
    }

    /// Notes that other members could not reach this node. Copies may have settled meanwhile, at
    /// different versions on both sides.
    pub(crate) fn handle_outage(&mut self, now: Instant) {
        self.recovery_end = Some(now + SETTLE_TIME);
    }

    /// Returns the copies that this node compares.
    pub(crate) fn scope(&self) -> Scope {
        if self.recovery_end.is_some() { Scope::All } else { Scope::Unsettled }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.deadlines.next_timeout().into_iter().chain(self.recovery_end).min()
    }

    pub(crate) fn run(&mut self, store: &mut Store, now: Instant) {
        self.recovery_end.take_if(|end| *end <= now);
        for member in self.deadlines.take_due(now) {
            store.set_settled(&member, true);
        }
    }
}
