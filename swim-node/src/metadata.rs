//! This node's metadata: the configured values, and the changes made at run time.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use swim_core::{GossipAction, Member, MetadataError};
use tokio::time::Instant;

use crate::driver::Driver;
use crate::driver::send::Origin;
use crate::state::{Keeper, Overlay};

/// This node's metadata, by where it comes from.
#[derive(Debug)]
pub(crate) struct LocalMetadata {
    configured: BTreeMap<String, String>,
    /// Changes at run time, which take precedence over the configuration.
    pub(crate) overlay: Overlay,
    changes: RecentChanges,
}

/// The keys that have changed recently, each with the time of its last change.
#[derive(Debug, Default)]
struct RecentChanges(HashMap<String, Instant>);

/// Time in which a change of metadata reaches the other members.
const SPREAD_TIME: Duration = Duration::from_secs(10);
/// Maximum number of recent changes. The metadata of a member has fewer keys, but a program can
/// replace them within seconds.
const MAX_CHANGES: usize = 1_024;

impl RecentChanges {
    /// Records the keys whose values differ between `before` and `after`.
    fn record(&mut self, before: &HashMap<String, String>, after: &HashMap<String, String>) {
        let now = Instant::now();
        self.0.retain(|_, changed_at| now.duration_since(*changed_at) < SPREAD_TIME);
        for key in before.keys().chain(after.keys()) {
            let has_room = self.0.len() < MAX_CHANGES || self.0.contains_key(key);
            if has_room && before.get(key) != after.get(key) {
                self.0.insert(key.clone(), now);
            }
        }
    }

    fn contains(&self, key: &str) -> bool {
        self.0.get(key).is_some_and(|changed_at| changed_at.elapsed() < SPREAD_TIME)
    }
}

impl LocalMetadata {
    /// Combines the configuration with the changes from before the restart.
    pub(crate) fn new(configured: BTreeMap<String, String>, mut overlay: Overlay) -> Self {
        overlay.configured(&configured);
        Self { configured, overlay, changes: RecentChanges::default() }
    }

    /// Returns whether other members may still know a former value of a key in `filter`.
    pub(crate) fn has_changed_recently(&self, filter: &[(String, String)]) -> bool {
        filter.iter().any(|(key, _)| self.changes.contains(key))
    }

    /// Returns the metadata to start with.
    pub(crate) fn merged(&self) -> BTreeMap<String, String> {
        self.overlay.over(&self.configured)
    }

    /// Saves the overlay, which a new configuration may have changed. Logs the keys that differ
    /// from the configuration, because a reader of the configuration would not expect them.
    pub(crate) fn save_at_start(&self, keeper: Option<&Keeper>) {
        if let Some(keeper) = keeper {
            keeper.overlay(self.overlay.clone());
        }
        let (set, removed) = self.overlay.keys();
        if !set.is_empty() || !removed.is_empty() {
            tracing::info!(?set, ?removed, "metadata changed at run time before the restart");
        }
    }
}

impl Driver {
    /// Changes metadata at run time.
    pub(crate) fn change_metadata(
        &mut self,
        set: BTreeMap<String, String>,
        remove: &[String],
    ) -> Result<bool, MetadataError> {
        let mut overlay = self.local_metadata.overlay.clone();
        overlay.change(&set, remove, &self.local_metadata.configured);
        let actions = self.try_change(set, remove)?;
        self.act(actions, &mut Origin::Validated);
        Ok(self.replace_overlay(overlay))
    }

    /// Applies a new configuration under the changes at run time; see [`Overlay`].
    pub(crate) fn configure_metadata(
        &mut self,
        configured: BTreeMap<String, String>,
    ) -> Result<bool, MetadataError> {
        let mut overlay = self.local_metadata.overlay.clone();
        overlay.configured(&configured);
        let mut changed = overlay.over(&configured);
        let current = &self.protocol.local_member().metadata;
        let is_removed = |key: &&String| !changed.contains_key(*key) && !Member::is_reserved(key);
        let removed: Vec<String> = current.keys().filter(is_removed).cloned().collect();
        changed.retain(|key, value| current.get(key) != Some(value));
        let actions = self.try_change(changed, &removed)?;
        self.act(actions, &mut Origin::Validated);
        self.local_metadata.configured = configured;
        Ok(self.replace_overlay(overlay))
    }

    /// Changes the metadata in the protocol, and records which keys have other values now.
    fn try_change(
        &mut self,
        set: BTreeMap<String, String>,
        remove: &[String],
    ) -> Result<Vec<GossipAction>, MetadataError> {
        let before = self.protocol.local_member().metadata.clone();
        let actions = self.protocol.try_change_metadata(set, remove)?;
        self.local_metadata.changes.record(&before, &self.protocol.local_member().metadata);
        Ok(actions)
    }

    /// Saves the logical clock of user events, so that events after a restart are newer.
    pub(crate) fn save_event_clock(&mut self) {
        if let Some(keeper) = &mut self.keeper {
            keeper.clock(self.protocol.event_clock());
        }
    }

    /// Queues the changes at run time to be saved. Returns `false` if they equal the last ones.
    fn replace_overlay(&mut self, overlay: Overlay) -> bool {
        if overlay == self.local_metadata.overlay {
            return false;
        }
        if let Some(keeper) = &self.keeper {
            keeper.overlay(overlay.clone());
        }
        self.local_metadata.overlay = overlay;
        true
    }
}
