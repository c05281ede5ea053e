//! The search for further failed members, while many may have failed at once.

use crate::engine::Engine;
use crate::engine::output::{Output, Profile};
use crate::member::MemberState;
use crate::time::Time;

/// Number of further members that are probed after each new failure, while many may have failed.
/// The search grows if more than half of the members are gone, and ends by itself otherwise.
const SEARCH_FANOUT: usize = 2;
/// The same number while this node hurries. The search then grows if over a quarter are gone.
const HURRIED_FANOUT: usize = 4;
/// Number of places in the probe order within which the search looks for them.
const SEARCH_PLACES: usize = 16;

impl<P: Profile> Engine<P> {
    /// Probes a few Alive members at once, the next ones of the probe order. At one probe a
    /// period, the last of many failed members would be found very late.
    pub(crate) fn search_for_failures<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        let hurries = self.detection.suspicions.needs_hurry(&self.cx);
        let fanout = if hurries { HURRIED_FANOUT } else { SEARCH_FANOUT };
        let mut started = 0;
        for _ in 0..SEARCH_PLACES {
            let Some(member) = self.cx.table.next_target(&mut self.cx.rng) else { return };
            let is_alive = self.cx.table.state(member) == Some(MemberState::Alive);
            if is_alive && !self.detection.probes.is_open(member) {
                self.probe(now, member, out);
                started += 1;
            }
            if started == fanout {
                return;
            }
        }
    }

    /// Searches on if a mass failure may have victims that this node has not found. The shared
    /// schedule gives each victim only one prober in a period, and that prober may have failed too.
    pub(super) fn resume_search<O: Output<P>>(&mut self, now: Time, out: &mut O) {
        // Silent relays suggest a mass failure, but an isolated node sees them too. Its suspects
        // have no accusers, so the last condition excludes such a node.
        let mut suspects = self.detection.suspicions.suspects.values();
        if self.cx.table.followed_schedule().is_some()
            && self.detection.contacts.suggests_mass_failure(now, self.cx.config.probe_interval)
            && suspects.any(|suspicion| !suspicion.confirmations.accusers.is_empty())
        {
            self.search_for_failures(now, out);
        }
    }
}
