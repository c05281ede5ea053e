//! Delivers the last results of a node that leaves.
//!
//! Nothing confirms a result, and the leave message ends all requests to the node. So the node asks
//! each member with a stored result for the requests that it awaits, until none of them has run.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_core::MemberId;

use super::frame::{self, Body};
use crate::extension::{Context, Need};

const ASK_INTERVAL: Duration = Duration::from_millis(75);
/// Time after which a member without a reply is given up, unless a stream to it is open. It may be
/// frozen.
const SILENCE: Duration = Duration::from_secs(1);

/// The members that may lack a result, each with the time of its last reply or result.
#[derive(Default)]
pub(super) struct Delivery {
    members: BTreeMap<MemberId, Instant>,
    next_round: Option<Instant>,
}

impl Delivery {
    pub(super) fn is_done(&self) -> bool {
        self.members.is_empty()
    }

    /// Notes that a member may lack a result, so that the next round asks it.
    pub(super) fn add(&mut self, cx: &mut Context<'_>, member: &MemberId) {
        self.members.insert(member.clone(), cx.now());
        let next_round = *self.next_round.get_or_insert(cx.now());
        cx.wake_at(next_round);
    }

    /// Notes that a member has all of its results.
    pub(super) fn remove(&mut self, member: &MemberId) {
        self.members.remove(member);
    }

    /// Asks the members if a round is due, and gives up the silent ones. Returns the next round.
    pub(super) fn handle_timeout(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        let now = cx.now();
        if self.next_round.take_if(|due| *due <= now).is_some() {
            self.members.retain(|member, last| {
                let is_silent = now - *last >= SILENCE;
                if !is_silent {
                    send(cx, member, Body::Leaving);
                }
                let is_given_up = || is_silent && !cx.is_sending_to(member);
                cx.is_peer(member.as_str()) && !is_given_up()
            });
            self.next_round = (!self.is_done()).then(|| now + ASK_INTERVAL);
        }
        self.next_round
    }
}

/// Sends a question or its reply. After an error, the question is asked again.
pub(super) fn send(cx: &mut Context<'_>, to: &MemberId, body: Body<'_>) {
    let _ = cx.deliver(to, &frame::encode(0, body), Need::BestEffort);
}
