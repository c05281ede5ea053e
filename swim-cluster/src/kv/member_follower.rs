//! Finds the items of a [`MemberWatch`](super::MemberWatch).
//!
//! It compares the present state with the one that it has reported, so a slow reader needs no
//! queue. Events and the differences of the copies name the members to compare.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use swim_core::{Incarnation, MemberState};
use swim_kv::Snapshot;
use swim_node::MemberView;
use tokio::sync::watch;
use tokio::time::Instant;

use super::member_change::{MemberChange, MemberChangeKind};
use crate::context::NodeContext;
use crate::context::tasks::sleep_until;
use crate::driver::kv_view::KvView;
use crate::node::Node;

/// Longest time after a leave for which a last write is awaited.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// A follower, and the changes that it has just found.
pub(super) type Step = (Follower, Vec<MemberChange>);

/// The departure of a member that has left, while its last keys are on their way.
struct Departure {
    item: MemberChange,
    deadline: Instant,
}

impl Departure {
    fn is_due(&self, view: &KvView, now: Instant) -> bool {
        let member = &self.item.member;
        member.state != MemberState::Left
            || !view.copies.is_awaited(&member.name)
            || self.deadline <= now
    }
}

/// A new process of a member, whose join or restart waits for its first keys.
#[derive(Clone, Copy)]
struct Arrival {
    incarnation: Incarnation,
    deadline: Instant,
}

pub(super) struct Follower {
    node: Arc<NodeContext>,
    views: watch::Receiver<KvView>,
    prefix: String,
    first_keys_timeout: Duration,
    /// The view of the last comparison.
    compared: Option<KvView>,
    reported: BTreeMap<String, (MemberView, Snapshot)>,
    arrivals: BTreeMap<String, Arrival>,
    departures: BTreeMap<String, Departure>,
    found: Vec<MemberChange>,
}

impl Follower {
    pub(super) fn new(node: &Node, prefix: String, first_keys_timeout: Duration) -> Self {
        let (compared, reported, arrivals, departures, found) = Default::default();
        let (views, node) = (node.outputs.kv_view.clone(), Arc::clone(&node.context));
        Self {
            node,
            views,
            prefix,
            first_keys_timeout,
            compared,
            reported,
            arrivals,
            departures,
            found,
        }
    }

    /// Waits until something may have changed. Returns `None` when the node has stopped.
    pub(super) async fn next(mut self) -> Option<Step> {
        if self.wait().await.is_ok() {
            self.compare_all();
        } else if self.departures.is_empty() {
            return None;
        } else {
            self.report_departures(|_| true);
        }
        let found = std::mem::take(&mut self.found);
        Some((self, found))
    }

    async fn wait(&mut self) -> Result<(), watch::error::RecvError> {
        if self.compared.is_none() {
            return Ok(());
        }
        let departures = self.departures.values().map(|departure| departure.deadline);
        let arrivals = self.arrivals.values().map(|arrival| arrival.deadline);
        let Some(due) = departures.chain(arrivals).min() else {
            return self.views.changed().await;
        };
        tokio::select! {
            biased;
            changed = self.views.changed() => changed,
            () = sleep_until(&self.node, due) => Ok(()),
        }
    }

    fn compare_all(&mut self) {
        let (view, now) = (self.views.borrow_and_update().clone(), Instant::now());
        let mut names = self.touched_members(&view).unwrap_or_else(|| self.all_members(&view));
        let overdue = self.arrivals.iter().filter(|(_, arrival)| arrival.deadline <= now);
        names.extend(overdue.map(|(name, _)| name.clone()));
        for name in names {
            match view.members.views().get(&name).filter(|it| it.state().is_live()) {
                Some(member) => self.compare_live(member, &view),
                None => self.compare_departed(&name, &view),
            }
        }
        self.report_departures(|departure| departure.is_due(&view, now));
        self.compared = Some(view);
    }

    /// Returns the members of the new events in their order, and then those with other keys or
    /// another standby. Returns `None` at first, and if events were missed.
    fn touched_members(&self, view: &KvView) -> Option<Vec<String>> {
        let older = self.compared.as_ref()?;
        let mut names = view.members_with_events(older)?;
        names.extend(view.copies.changed_since(&older.copies).map(str::to_owned));
        for (one, other) in [(older, view), (view, older)] {
            names.extend(
                one.copies.stale().filter(|it| !other.copies.is_stale(it)).map(str::to_owned),
            );
        }
        if older.members.standby_changes() != view.members.standby_changes() {
            let was_standby =
                |name| older.members.views().get(name).is_some_and(MemberView::is_standby);
            let live = view.members.views().live();
            let changed = live.filter(|it| it.is_standby() != was_standby(it.name()));
            names.extend(changed.map(|it| it.name().to_owned()));
        }
        Some(names)
    }

    /// Returns the reported members first, so that a departure precedes the join of its successor.
    fn all_members(&self, view: &KvView) -> Vec<String> {
        let live = view.members.views().live().map(|member| member.name().to_owned());
        self.reported.keys().cloned().chain(live).collect()
    }

    fn compare_live(&mut self, member: &MemberView, view: &KvView) {
        let name = member.name();
        // A departure precedes the join of its successor.
        self.report_departures(|Departure { item, .. }| {
            item.member.name == name || item.member.address == member.address()
        });
        let keys = view.copies.of(name).cloned().unwrap_or_default();
        if let Some(arrival) = self.take_arrival(member)
            && keys.prefix(&self.prefix).next().is_none()
        {
            self.arrivals.insert(name.to_owned(), arrival);
            return;
        }
        let before = self.reported.insert(name.to_owned(), (member.clone(), keys.clone()));
        let (former, former_keys) = before.unzip();
        let former_keys = former_keys.unwrap_or_default();
        let changes = keys.changes_since(&former_keys, &self.prefix);
        let kind = match former {
            None => MemberChangeKind::Joined,
            Some(former) if member.has_restarted_since(former.incarnation()) => {
                MemberChangeKind::Restarted
            }
            Some(former) => {
                let is_same = former.address() == member.address()
                    && former.is_standby() == member.is_standby()
                    && former.metadata().eq(member.metadata());
                if is_same && changes.is_empty() && keys.is_stale() == former_keys.is_stale() {
                    return;
                }
                MemberChangeKind::Changed
            }
        };
        self.found.push(MemberChange { kind, member: member.to_info(), keys, changes });
    }

    /// Takes or begins the wait for the first keys of a process. Returns `None` if that process is
    /// reported already, or its time is over.
    fn take_arrival(&mut self, member: &MemberView) -> Option<Arrival> {
        let waiting = self.arrivals.remove(member.name());
        let reported = self.reported.get(member.name());
        if reported.is_some_and(|(former, _)| !member.has_restarted_since(former.incarnation())) {
            return None;
        }
        let now = Instant::now();
        let mut deadline = now + self.first_keys_timeout.saturating_sub(member.live_for());
        if let Some(waiting) = waiting.filter(|it| !member.has_restarted_since(it.incarnation)) {
            deadline = deadline.min(waiting.deadline);
        }
        (now < deadline).then_some(Arrival { incarnation: member.incarnation(), deadline })
    }

    fn compare_departed(&mut self, name: &str, view: &KvView) {
        self.arrivals.remove(name);
        let Some((former, former_keys)) = self.reported.get(name) else { return };
        let listed = view
            .members
            .views()
            .get(name)
            .filter(|it| !it.has_restarted_since(former.incarnation()));
        let waiting = self.departures.remove(name);
        let last_keys = waiting.as_ref().map_or(former_keys, |it| &it.item.keys);
        let keys = listed.and(view.copies.of(name)).unwrap_or(last_keys).clone();
        let changes = keys.changes_since(former_keys, &self.prefix);
        let member = listed.unwrap_or(former).to_info();

        let now = Instant::now();
        let deadline = now + LAST_WRITE_TIMEOUT.saturating_sub(member.age());
        let item = MemberChange { kind: MemberChangeKind::Departed, member, keys, changes };
        let departure = Departure { item, deadline: waiting.map_or(deadline, |it| it.deadline) };
        if departure.is_due(view, now) {
            self.reported.remove(name);
            self.found.push(departure.item);
        } else {
            self.departures.insert(name.to_owned(), departure);
        }
    }

    fn report_departures(&mut self, is_due: impl Fn(&Departure) -> bool) {
        self.departures.retain(|name, departure| {
            let is_due = is_due(departure);
            if is_due {
                self.reported.remove(name);
                self.found.push(departure.item.clone());
            }
            !is_due
        });
    }
}
