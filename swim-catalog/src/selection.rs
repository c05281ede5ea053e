//! Decides which instances of a service a client of DNS or of Consul's API gets.

use crate::listing::Listing;

/// The instances that a client asks for.
#[derive(Debug, Clone, Default)]
pub(crate) struct Selection {
    pub(crate) only_healthy: bool,
    /// An instance must have all of them, in any case.
    pub(crate) tags: Vec<String>,
}

impl Selection {
    pub(crate) fn selects(&self, listing: &Listing) -> bool {
        (listing.is_healthy() || !self.only_healthy)
            && self.tags.iter().all(|tag| listing.labels.has_tag(tag))
    }
}
