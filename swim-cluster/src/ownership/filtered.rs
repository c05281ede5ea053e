//! Follows the snapshots of a node, with a filter applied.

use std::sync::Arc;
use std::time::Duration;

use swim_node::{MemberInfo, Members};
use tokio::sync::watch;
use tokio::time::Instant;

/// Age at which the results of a filter are checked, because it may read more than the member.
const FILTER_LIFETIME: Duration = Duration::from_millis(900);

pub(super) type Filter = Arc<dyn Fn(&MemberInfo) -> bool + Send + Sync>;

/// The members of a node that a filter accepts. It does not keep the node running.
#[derive(Clone)]
pub(super) struct FilteredMembers {
    source: watch::Receiver<Members>,
    all: Members,
    filter: Option<Filter>,
    /// Kept, because the filter is too slow for each refresh.
    selection: Option<Selection>,
}

impl FilteredMembers {
    /// Call [`refresh`](Self::refresh) before the first use.
    pub(super) fn new(mut source: watch::Receiver<Members>, filter: Option<Filter>) -> Self {
        let all = source.borrow_and_update().clone();
        Self { source, all, filter, selection: None }
    }

    /// Reads the latest snapshot. Returns true if the members may have changed.
    pub(super) fn refresh(&mut self) -> bool {
        let latest = self.source.borrow_and_update();
        let has_changed = latest.has_changed();
        if has_changed {
            self.all = latest.clone();
        }
        // The node must not wait for the filter.
        drop(latest);
        let Some(keep) = &self.filter else { return has_changed };
        self.selection.take_if(|it| has_changed || !it.confirm(&self.all, keep));
        let is_outdated = self.selection.is_none();
        self.selection.get_or_insert_with(|| Selection::new(&self.all, keep));
        is_outdated
    }

    /// Returns the members that the filter has accepted.
    pub(super) fn kept(&self) -> &Members {
        self.selection.as_ref().map_or(&self.all, |it| &it.kept)
    }

    pub(super) fn all(&self) -> &Members {
        &self.all
    }
}

/// The results of a filter for one snapshot.
#[derive(Clone)]
struct Selection {
    kept: Members,
    /// The result for each member, and when the filter was called.
    results: Vec<bool>,
    asked: Instant,
}

impl Selection {
    fn new(all: &Members, keep: &Filter) -> Self {
        let (asked, mut results) = (Instant::now(), Vec::new());
        let kept = all.filter(|member| {
            let is_kept = keep(member);
            results.push(is_kept);
            is_kept
        });
        Self { kept, results, asked }
    }

    /// Returns false if the results are old, and the filter now gives other ones.
    fn confirm(&mut self, all: &Members, keep: &Filter) -> bool {
        if self.asked.elapsed() < FILTER_LIFETIME {
            return true;
        }
        self.asked = Instant::now();
        all.iter().chain(all.failed()).map(&**keep).eq(self.results.iter().copied())
    }
}
