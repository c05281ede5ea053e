//! Leaves the slow uplink of a node that leaves to one copy of its data.
//!
//! Several copies might all be incomplete when the node has left. So they race for a moment, and
//! the one that is nearest to its end goes on alone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use swim_node::swim_core::MemberId;

use crate::answers::{Answers, Sent};

/// Time after which the progress of an answer shows the speed of its path.
const RACE_TIME: Duration = Duration::from_millis(500);
/// Time without progress after which an answer counts as stalled.
const STALL_TIME: Duration = Duration::from_secs(1);

/// The progress of one answer in the race.
#[derive(Debug)]
struct Progress {
    start: Instant,
    acknowledged: usize,
    last_growth: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Race {
    /// By the numbers of the answers.
    progress: BTreeMap<u64, Progress>,
    pub(super) has_winner: bool,
    /// The peers whose answers were cancelled. Any other may have a faster path than the winner.
    losers: BTreeSet<MemberId>,
}

impl Race {
    /// Returns true if this peer gets no answer until that of the winner has ended.
    pub(super) fn has_lost(&self, peer: &MemberId) -> bool {
        self.has_winner && self.losers.contains(peer)
    }

    /// Picks the winner among the slow answers that `is_useful` accepts, and cancels the other slow
    /// ones.
    pub(super) fn run(
        &mut self,
        answers: &mut Answers,
        is_useful: impl Fn(&Sent) -> bool,
        now: Instant,
    ) {
        for sent in answers.under_way() {
            let new = Progress { start: now, acknowledged: 0, last_growth: now };
            let progress = self.progress.entry(sent.number).or_insert(new);
            if sent.transfer.acknowledged() > progress.acknowledged {
                progress.acknowledged = sent.transfer.acknowledged();
                progress.last_growth = now;
            }
        }
        let progress = |sent: &Sent| self.progress.get(&sent.number);
        let is_slow = |sent: &Sent| progress(sent).is_some_and(|it| now - it.start >= RACE_TIME);
        let advances = |sent: &Sent| {
            progress(sent)
                .is_some_and(|it| it.acknowledged > 0 && now - it.last_growth < STALL_TIME)
        };
        let candidates =
            answers.under_way().filter(|it| is_useful(it) && is_slow(it) && advances(it));
        let best = candidates.min_by_key(|it| it.len.saturating_sub(it.transfer.acknowledged()));
        self.has_winner = best.is_some();
        if let Some(winner) = best.map(|it| it.to.clone()) {
            self.losers.extend(answers.cancel_if(|it| is_slow(it) && it.to != winner));
        }
    }
}
