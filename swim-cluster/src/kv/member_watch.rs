//! One stream of the live members and their keys.
//!
//! The stream compares the present state with the one that it has reported, so a slow reader needs
//! no queue. Events and the differences of the copies name the members to compare.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use swim_kv::{Change, Snapshot};
use swim_node::MemberInfo;
use tokio::sync::watch;

use crate::driver::dyn_transport::BoxFuture;
use crate::driver::kv_view::KvView;
use crate::node::Node;

/// One item of a [`MemberWatch`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberChange {
    /// The kind of the change.
    pub kind: MemberChangeKind,
    /// The member, with its address and metadata.
    pub member: MemberInfo,
    /// All of its keys. They can arrive a moment after a join or a restart, and are empty until then.
    pub keys: Snapshot,
    /// The keys with the prefix that differ from the member's previous item, sorted. After a join,
    /// these are all keys with the prefix.
    pub changes: Vec<Change>,
}

/// The kind of a [`MemberChange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MemberChangeKind {
    /// The member is live. This is its first item, and the first one after a departure.
    Joined,
    /// Its keys, its metadata or its address have changed.
    Changed,
    /// A new process has replaced it, and no departure was reported. The former keys are gone.
    Restarted,
    /// It has left or died. The item has the keys that had arrived by then. A write just before a
    /// leave can arrive later, and only [`Kv::watch`](crate::kv::Kv::watch) reports it.
    Departed,
}

/// The live members with their keys, this node included; from
/// [`Kv::watch_members`](crate::kv::Kv::watch_members). It does not keep the node running.
///
/// The items of a member come in the order of its changes, and never mix two of its processes. A
/// suspected member counts as live.
///
/// A slow reader misses no final state, and costs at most two items of memory for each member. The
/// changes of a member that it has not read are merged, so a join and a departure can cancel out.
pub struct MemberWatch {
    ready: VecDeque<MemberChange>,
    /// `None` when the node has stopped.
    next: Option<BoxFuture<'static, Option<Step>>>,
}

impl MemberWatch {
    pub(super) fn new(node: &Node, prefix: String) -> Self {
        let follower = Follower {
            views: node.outputs.kv_view.clone(),
            prefix,
            compared: None,
            reported: BTreeMap::new(),
        };
        Self { ready: VecDeque::new(), next: Some(Box::pin(follower.next())) }
    }

    /// Returns the next change, or `None` when the node has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<MemberChange> {
        std::future::poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for MemberWatch {
    type Item = MemberChange;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while self.ready.is_empty()
            && let Some(next) = &mut self.next
        {
            let found = ready!(next.as_mut().poll(context));
            self.next = None;
            if let Some((follower, changes)) = found {
                self.next = Some(Box::pin(follower.next()));
                self.ready = changes.into();
            }
        }
        Poll::Ready(self.ready.pop_front())
    }
}

impl fmt::Debug for MemberWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberWatch").field("ready", &self.ready).finish_non_exhaustive()
    }
}

/// A follower, and the changes that it has just found.
type Step = (Follower, Vec<MemberChange>);

/// Finds the differences from the state that was reported.
struct Follower {
    views: watch::Receiver<KvView>,
    prefix: String,
    /// The view of the last comparison.
    compared: Option<KvView>,
    reported: BTreeMap<String, (MemberInfo, Snapshot)>,
}

impl Follower {
    /// Waits until something may have changed. Returns `None` when the node has stopped.
    async fn next(mut self) -> Option<Step> {
        if self.compared.is_some() {
            self.views.changed().await.ok()?;
        }
        let view = self.views.borrow_and_update().clone();
        let names = self.touched_members(&view).unwrap_or_else(|| self.all_members(&view));
        let changes = names.iter().filter_map(|name| self.compare(name, &view)).collect();
        self.compared = Some(view);
        Some((self, changes))
    }

    /// Returns the members of the new events in their order, and then those with other keys.
    /// Returns `None` at first, and if events were missed.
    fn touched_members(&self, view: &KvView) -> Option<Vec<String>> {
        let older = self.compared.as_ref()?;
        let mut names = view.members_with_events(older)?;
        names.extend(view.copies.changed_since(&older.copies).map(str::to_owned));
        Some(names)
    }

    /// Returns the reported members first, so that a departure precedes the join of its successor.
    fn all_members(&self, view: &KvView) -> Vec<String> {
        let live = view.members.live().map(|member| &member.name);
        self.reported.keys().chain(live).cloned().collect()
    }

    /// Returns the change of a member since its last item, and notes it as reported.
    fn compare(&mut self, name: &str, view: &KvView) -> Option<MemberChange> {
        let (listed, copy) = (view.members.get(name), view.copies.of(name));
        let before = self.reported.remove(name);
        let Some(member) = listed.filter(|it| it.state.is_live()) else {
            let (former, former_keys) = before?;
            let listed = listed.filter(|it| !it.has_restarted_since(former.incarnation));
            let keys = listed.and(copy).unwrap_or(&former_keys).clone();
            let changes = keys.changes_since(&former_keys, &self.prefix);
            let member = listed.cloned().unwrap_or(former);
            return Some(MemberChange { kind: MemberChangeKind::Departed, member, keys, changes });
        };
        let keys = copy.cloned().unwrap_or_default();
        self.reported.insert(name.to_owned(), (member.clone(), keys.clone()));
        let (former, former_keys) = before.unzip();
        let changes = keys.changes_since(&former_keys.unwrap_or_default(), &self.prefix);
        let kind = match former {
            None => MemberChangeKind::Joined,
            Some(former) if member.has_restarted_since(former.incarnation) => {
                MemberChangeKind::Restarted
            }
            Some(former) => {
                let is_same =
                    former.address == member.address && former.metadata == member.metadata;
                if is_same && changes.is_empty() {
                    return None;
                }
                MemberChangeKind::Changed
            }
        };
        Some(MemberChange { kind, member: member.clone(), keys, changes })
    }
}
