//! Reports the requests that this node has dropped, so that their members can reuse the places.
//!
//! Nothing confirms a report. So it goes out in several rounds, in case one is lost or overtakes
//! its request.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use swim_core::MemberId;

use super::frame::{self, Body, MAX_IDS};
use super::server::MAX_RUNNING;
use crate::extension::Context;
use crate::extension::parcel::send_note;

const ROUNDS: usize = 4;
const PAUSE: Duration = Duration::from_millis(250);
/// Maximum new IDs for one member in a round. It runs no more requests than that at once.
const MAX_PER_ROUND: usize = MAX_RUNNING;

#[derive(Default)]
pub(super) struct Drops {
    /// The IDs for each member, by the number of rounds that have reported them.
    ids: [BTreeMap<MemberId, Vec<[u8; 8]>>; ROUNDS],
    next_round: Option<Instant>,
}

impl Drops {
    pub(super) fn add(&mut self, cx: &mut Context<'_>, member: &MemberId, id: u64) {
        let ids = self.ids[0].entry(member.clone()).or_default();
        if ids.len() < MAX_PER_ROUND {
            ids.push(id.to_be_bytes());
        }
        let next_round = *self.next_round.get_or_insert(cx.now());
        cx.wake_at(next_round);
    }

    /// Sends the reports if a round is due. Returns the next round.
    pub(super) fn handle_timeout(&mut self, cx: &mut Context<'_>) -> Option<Instant> {
        let now = cx.now();
        if self.next_round.take_if(|due| *due <= now).is_some() {
            for (member, ids) in self.ids.iter().flatten() {
                let need = cx.path(member).need_of_answers();
                for ids in ids.chunks(MAX_IDS) {
                    send_note(cx, member, &frame::encode(0, Body::Dropped(ids)), need);
                }
            }
            self.ids.rotate_right(1);
            self.ids[0].clear();
            self.next_round = self.ids.iter().any(|it| !it.is_empty()).then(|| now + PAUSE);
        }
        self.next_round
    }
}
