//! Keeps the JSON of instances that blocking queries follow.
//!
//! After each change, Consul's API sends all instances of the service again. Nearly all rows are
//! then the same as before, and a copy is several times cheaper than writing one.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use super::bodies::View;
use crate::view::listing::Listing;

/// Enough for about 10,000 usual instances. Outdated rows stay until this limit clears all.
const MAX_BYTES: usize = 16 << 20;

/// A text, and all that it was made from.
struct Row {
    listing: Listing,
    metadata_version: u64,
    text: Box<[u8]>,
}

impl Row {
    fn size(&self) -> usize {
        // The row may be the last owner of the value, and a hash table can be half empty.
        self.text.len() + self.listing.value().len() + 2 * size_of::<Self>()
    }
}

#[derive(Default)]
struct Kept {
    /// By the address of the listing's value.
    rows: HashMap<usize, Row>,
    bytes: usize,
}

/// The rows of `health/service`.
#[derive(Default)]
pub(super) struct HealthRows(Mutex<Kept>);

impl HealthRows {
    /// Returns the same as [`View::health_entry`].
    pub(super) fn get(&self, view: &View, listing: Listing) -> Vec<u8> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (key, metadata_version) = (listing.value().as_ptr().addr(), view.metadata_version);
        if let Some(row) = kept.rows.get(&key)
            && row.listing.is_clone_of(&listing)
            && row.metadata_version == metadata_version
        {
            return row.text.to_vec();
        }
        let text = view.health_entry(&listing.info());
        let row = Row { listing, metadata_version, text: text.as_slice().into() };
        if kept.bytes + row.size() > MAX_BYTES {
            *kept = Kept::default();
        }
        kept.bytes += row.size();
        if let Some(replaced) = kept.rows.insert(key, row) {
            kept.bytes -= replaced.size();
        }
        text
    }
}
