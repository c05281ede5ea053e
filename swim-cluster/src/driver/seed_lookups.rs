//! Shares the lookups of the join with the address watch, which so needs none of its own.

use std::collections::HashMap;

use tokio::sync::watch;

use crate::discovery::Lookup;

/// The last known addresses of each seed, in the order of the seeds.
pub(super) struct SeedLookups(watch::Sender<Vec<Lookup>>);

impl SeedLookups {
    pub(super) fn new(at_start: Vec<Lookup>) -> Self {
        Self(watch::Sender::new(at_start))
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Vec<Lookup>> {
        self.0.subscribe()
    }

    /// Returns whether the address of the node still follows the seeds.
    pub(super) fn is_followed(&self) -> bool {
        !self.0.is_closed()
    }

    /// Adds the results for some of the `seeds`. A failed lookup keeps the former addresses, so
    /// that an outage of the DNS moves no node. Multicast DNS searches only at the present address,
    /// so it cannot lead to a better one.
    pub(super) fn publish(&self, seeds: &[String], found: &[Lookup]) {
        if !self.is_followed() {
            return;
        }
        self.0.send_modify(|known| {
            let mut latest = HashMap::<&str, &Lookup>::new();
            for lookup in found.iter().chain(&*known) {
                let kept = latest.entry(&lookup.seed).or_insert(lookup);
                if kept.addresses.is_err() && lookup.addresses.is_ok() {
                    *kept = lookup;
                }
            }
            let seeds = seeds.iter().filter(|it| !it.starts_with("mdns:"));
            *known = seeds.filter_map(|seed| latest.get(seed.as_str()).copied()).cloned().collect();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_keep_their_last_known_addresses() {
        let at = |seed, host| Lookup::new(seed, Ok(vec![([10, 0, 0, host], 1).into()]));
        let lookups = SeedLookups::new(vec![at("a:1", 1), at("b:1", 2), at("removed:1", 3)]);
        let known = lookups.subscribe();
        let found = [at("mdns:c", 5), at("b:1", 4), Lookup::new("a:1", Err("timeout".into()))];
        lookups.publish(&["a:1", "b:1", "mdns:c"].map(String::from), &found);
        assert_eq!(*known.borrow(), [at("a:1", 1), at("b:1", 4)]);
    }
}
