//! With certificates, the owner signs each version, and every receiver checks it.
//!
//! The signature covers the whole map. So it holds for any way in which a member has arrived at the
//! version: by single changes, by merged ones, or by a snapshot.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};
use swim_node::extension::Context;
use swim_node::swim_core::MemberId;

use crate::replica::Stamp;
use crate::snapshot::Snapshot;

/// The cost of a check apart from its hash, in bytes that could be hashed in that time.
const CHECK_COST: usize = 32 << 10;
/// The cost of the checks that one sender can cause in a second: about a quarter of a second.
const MAX_COST: usize = 64 << 20;

/// Returns the text that the owner signs.
pub(crate) fn text(stamp: Stamp, snapshot: &Snapshot) -> [u8; 32] {
    let mut hash = Sha256::new();
    for number in [stamp.incarnation, stamp.version, stamp.history] {
        hash.update(number.to_be_bytes());
    }
    for (key, value) in snapshot.iter() {
        hash.update([key.len() as u8]);
        hash.update(key);
        hash.update((value.len() as u32).to_be_bytes());
        hash.update(value);
    }
    hash.finalize().into()
}

/// Limits the checks of each sender, because they run on the thread that answers probes.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    costs: BTreeMap<MemberId, usize>,
    since: Option<Instant>,
}

impl Checks {
    /// Returns whether the signature is valid, or `None` if the sender has used up its checks.
    pub(crate) fn verify(
        &mut self,
        cx: &Context<'_>,
        from: &MemberId,
        owner: &str,
        stamp: Stamp,
        snapshot: &Snapshot,
        signature: &[u8],
    ) -> Option<bool> {
        if self.since.is_none_or(|since| cx.now() - since >= Duration::from_secs(1)) {
            *self = Self { costs: BTreeMap::new(), since: Some(cx.now()) };
        }
        let cost = self.costs.entry(from.clone()).or_default();
        if *cost >= MAX_COST {
            return None;
        }
        *cost += CHECK_COST + snapshot.size();
        Some(cx.verify(&owner.into(), &text(stamp, snapshot), signature))
    }
}
