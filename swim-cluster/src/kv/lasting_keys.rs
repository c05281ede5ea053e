//! Follows the keys of all members, and bridges the gap that a restart without a leave causes.
//!
//! A node drops the keys of a member at its restart, and gets those of the new process a moment
//! later. An agent restores its keys from disk, so their removal in between would be wrong. The
//! catalog bridges the same gap for instances.

use std::collections::BTreeMap;
use std::time::Duration;

use swim_kv::{Copies, Snapshot};
use swim_node::MemberView;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::driver::kv_view::KvView;
use crate::node::Node;

/// Time for which the former keys stay, unless new ones are known to be on their way. A process
/// without keys publishes nothing. The announcement of the new keys may be lost, so this outlasts
/// the 12 s in which an idle node compares its keys.
const RESTART_TIME: Duration = Duration::from_secs(15);
/// Begins the keys of an agent's services. It publishes these a moment after its stored keys.
const RESERVED: &str = "swim.";

/// The keys of all members. A member that restarts while it is live keeps its former keys until the
/// new ones arrive, or until it leaves or dies. It does not keep the node running.
#[derive(Debug)]
pub struct LastingKeys {
    views: watch::Receiver<KvView>,
    /// The view from which `shown` was made.
    view: KvView,
    shown: Copies,
    /// The members that have the keys of their former process, each with the end of that.
    restarts: BTreeMap<String, Instant>,
}

fn live<'a>(view: &'a KvView, member: &str) -> Option<&'a MemberView> {
    view.members.views().get(member).filter(|it| it.state().is_live())
}

/// Returns true if the `new` keys are all that a process publishes at its start. A new value shows
/// that too, and must not wait for services that the process may no longer have.
fn is_complete(new: Option<&Snapshot>, former: Option<&Snapshot>) -> bool {
    let (Some(new), Some(former)) = (new, former) else { return new.is_some() };
    let has_services = |keys: &Snapshot| keys.prefix(RESERVED).next().is_some();
    let has_new_value = || new.iter().any(|(key, value)| former.get(key) != Some(value));
    has_services(new) || !has_services(former) || has_new_value()
}

impl LastingKeys {
    /// Begins with the keys that the node has now.
    pub fn new(node: &Node) -> Self {
        let mut views = node.outputs.kv_view.clone();
        let view = views.borrow_and_update().clone();
        Self { views, shown: view.copies.clone(), view, restarts: BTreeMap::new() }
    }

    /// Returns the keys of this moment. Its time depends on the changes since the last call.
    pub fn current(&mut self) -> Copies {
        let (view, now) = (self.views.borrow_and_update().clone(), Instant::now());
        for member in view.copies.changed_since(&self.view.copies) {
            if let (Some(old), Some(new)) = (live(&self.view, member), live(&view, member))
                && new.has_restarted_since(old.incarnation())
            {
                self.restarts.entry(member.to_owned()).or_insert(now + RESTART_TIME);
            }
        }
        self.restarts.retain(|member, end| {
            if *end <= now && (view.copies.is_awaited(member) || view.copies.is_stale(member)) {
                *end = now + RESTART_TIME;
            }
            let has_new_keys = is_complete(view.copies.of(member), self.shown.of(member));
            now < *end && live(&view, member).is_some() && !has_new_keys
        });
        let keep = |copies: Copies, member: &String| copies.with_older(member, &self.shown);
        self.shown = self.restarts.keys().fold(view.copies.clone(), keep);
        self.view = view;
        self.shown.clone()
    }

    /// Waits until the keys may have changed. Returns `None` after the node stops. Cancel safe.
    pub async fn changed(&mut self) -> Option<Copies> {
        match self.restarts.values().min() {
            Some(end) => timeout_at(*end, self.views.changed()).await.unwrap_or(Ok(())).ok()?,
            None => self.views.changed().await.ok()?,
        }
        Some(self.current())
    }
}
