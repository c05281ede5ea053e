//! Publishes the snapshot of members and the events.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use swim_core::{
    EventKind, GossipProtocol, Member, MemberEvent as ProtocolEvent, MemberId, MemberState,
    MessageRef, UpdateRef, has_restarted,
};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::diagnostics::history::{FailedProbe, Incident};
use crate::diagnostics::info::{Standstill, StateCounts};
use crate::driver::ingress::member_hosts::Hosts;
use crate::driver::ingress::message_rules::updates;
use crate::driver::publish::failed_members::FailedMembers;
use crate::driver::publish::history::History;
use crate::events::ring_buffer::{EventLog, Writer};
use crate::events::{EventItem, MemberEvent};
use crate::members::{MemberInfo, Members, Version, version};
use crate::state::{Keeper, Place, Standing};

/// The data that users see. It follows the protocol after each input.
pub(crate) struct View {
    members: Members,
    /// The version of this node's own record in `members`.
    own_version: Version,
    /// The order of the dead members that `members` lists after they were reaped.
    failed: FailedMembers,
    /// Whether that list has changed since the last [`publish`](Self::publish).
    has_new_failed: bool,
    sender: watch::Sender<Members>,
    /// The hosts of other live members.
    hosts: Arc<Hosts>,
    events: Writer,
    /// Members whose records may have changed since the last [`publish`](Self::publish).
    changed_members: Vec<MemberId>,
    /// Events since then.
    pending_events: Vec<EventItem>,
    history: History,
    /// When the last standstill of this node ended, and how long it was.
    standstill: Option<(Instant, Duration)>,
}

impl View {
    /// Starts with the local member alone. `dead` members are from before the start, and are listed
    /// as long as those that die later.
    pub(crate) fn new(local: &Member, dead: Vec<MemberInfo>, failed_retention: Duration) -> Self {
        let now = (Instant::now().into_std(), SystemTime::now());
        let mut members = Members::single_node(MemberInfo::new(local, now));
        let mut failed = FailedMembers::new(failed_retention);
        for member in dead {
            failed.add(member, &mut members);
        }
        Self {
            own_version: members.local().version(),
            failed,
            has_new_failed: false,
            sender: watch::Sender::new(members.clone()),
            members,
            hosts: Arc::default(),
            events: Writer::new(),
            changed_members: Vec::new(),
            pending_events: Vec::new(),
            history: History::default(),
            standstill: None,
        }
    }

    /// Returns a receiver of the snapshots.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Members> {
        self.sender.subscribe()
    }

    /// Returns a reader of the events.
    pub(crate) fn event_log(&self) -> EventLog {
        self.events.log()
    }

    /// Returns the hosts of other live members, as of the last [`publish`](Self::publish).
    pub(crate) fn hosts(&self) -> &Arc<Hosts> {
        &self.hosts
    }

    /// Records that this node stood still until now.
    pub(crate) fn record_standstill(&mut self, lasted: Duration) {
        self.standstill = Some((Instant::now(), lasted));
    }

    /// Returns the last standstill.
    pub(crate) fn standstill(&self) -> Option<Standstill> {
        self.standstill.map(|(until, lasted)| Standstill { lasted, ago: until.elapsed() })
    }

    /// Returns when the last standstill ended.
    pub(crate) fn resumed_at(&self) -> Option<std::time::Instant> {
        self.standstill.map(|(until, _)| until.into_std())
    }

    /// Publishes that this node receives nothing from other members.
    pub(crate) fn begin_isolation(&mut self) {
        self.members.begin_isolation();
        self.sender.send_replace(self.members.clone());
    }

    /// Publishes that this node receives messages again and may have missed changes.
    pub(crate) fn resume(&mut self) {
        self.members.resume(Instant::now().into_std());
        self.sender.send_replace(self.members.clone());
    }

    /// Restarts the time for which this node has been live, if a message reports that it died or
    /// left: the other members do the same when it returns.
    pub(crate) fn note_own_death(&mut self, message: MessageRef<'_>, protocol: &GossipProtocol) {
        let own = protocol.local_member();
        // This node may have refuted a suspicion meanwhile, so a lower incarnation counts too.
        let is_own_death = |update: UpdateRef<'_>| {
            update.id == own.id.as_str()
                && !update.state.is_live()
                && !has_restarted(update.incarnation, own.incarnation)
        };
        if updates(message).any(is_own_death) {
            self.resume();
        }
    }

    /// Returns a member, also if it died and was reaped.
    pub(crate) fn find(&self, name: &str) -> Option<&MemberInfo> {
        self.members.get(name).or_else(|| self.members.get_failed(name))
    }

    /// Returns whether the snapshot lists members that died and were reaped.
    pub(crate) fn has_failed(&self) -> bool {
        self.members.failed_count() > 0
    }

    /// Removes a member from the list of those that died and were reaped. Returns its last record.
    pub(crate) fn remove_failed(&mut self, name: &str) -> Option<MemberInfo> {
        let removed = self.failed.remove(name, &mut self.members);
        self.has_new_failed |= removed.is_some();
        removed
    }

    /// Returns the number of members in each state. Dead members count as long as they are listed.
    pub(crate) fn counts(&self) -> StateCounts {
        let count = |state| self.members.count(state);
        StateCounts {
            alive: count(MemberState::Alive),
            suspect: count(MemberState::Suspect),
            dead: count(MemberState::Dead) + self.members.failed_count(),
            left: count(MemberState::Left),
        }
    }

    /// Returns the number of members in any state.
    pub(crate) fn members(&self) -> usize {
        self.members.len()
    }

    /// Returns whether this is a single-node cluster: no other live member is known.
    pub(crate) fn is_single_node(&self) -> bool {
        let live =
            self.members.count(MemberState::Alive) + self.members.count(MemberState::Suspect);
        // A node that has left is not live itself.
        let (_, _, own_state) = self.own_version;
        live <= usize::from(own_state.is_live())
    }

    /// Notes the members of a message whose incarnation differs from the published one. A new
    /// incarnation alone causes no event.
    pub(crate) fn note_incarnations(&mut self, message: MessageRef<'_>, protocol: &GossipProtocol) {
        for update in updates(message) {
            if let Some(published) = self.members.get(update.id)
                && let Some(held) = protocol.member_named(update.id)
                && held.incarnation != published.incarnation
            {
                self.changed_members.push(update.id.into());
            }
        }
    }

    /// Adds an event of a member.
    pub(crate) fn handle_event(&mut self, event: ProtocolEvent) {
        self.changed_members.push(event.member.clone());
        self.update_failed(&event);
        let event = MemberEvent::new(event, SystemTime::now());
        self.history.add_event(&event);
        self.add_event(EventItem::Event(event));
    }

    /// Lists a dead member that was reaped, until it returns or is removed.
    fn update_failed(&mut self, event: &ProtocolEvent) {
        let name = event.member.as_str();
        let is_reaped = event.kind == EventKind::Forgotten && !event.reason.is_removal();
        if !is_reaped {
            self.remove_failed(name);
        } else if event.old_state == Some(MemberState::Dead)
            && let Some(member) = self.members.get(name).cloned()
        {
            self.failed.add(member, &mut self.members);
            self.has_new_failed = true;
        }
    }

    /// Adds a failed probe to the history.
    pub(crate) fn record_failed_probe(&mut self, probe: FailedProbe) {
        tracing::debug!(member = %probe.name.escape_debug(), "a probe failed");
        self.history.push(Incident::ProbeFailed(probe));
    }

    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    /// Adds an event that users see after the next [`publish`](Self::publish).
    pub(crate) fn add_event(&mut self, item: EventItem) {
        self.pending_events.push(item);
    }

    /// Updates the snapshot and then publishes the events, so that a reader of an event sees its
    /// result. Saves changes for the next restart. O(log n) per changed member.
    pub(crate) fn publish(&mut self, protocol: &GossipProtocol, keeper: Option<&Keeper>) {
        let has_expired = self.failed.expire(&mut self.members);
        let mut changed = std::mem::take(&mut self.has_new_failed) || has_expired;
        let own_version = version(protocol.local_member());
        if !changed
            && own_version == self.own_version
            && self.changed_members.is_empty()
            && self.pending_events.is_empty()
        {
            return;
        }
        self.own_version = own_version;
        let now = (Instant::now().into_std(), SystemTime::now());
        let mut events = std::mem::take(&mut self.pending_events);
        let mut updated = BTreeSet::new();
        for item in events.iter_mut().rev() {
            // If a member was updated more than once, the last event has all its changes.
            if let EventItem::Event(event) = item
                && event.kind == EventKind::Updated
                && updated.insert(event.name.clone())
            {
                event.changed = self.metadata_changes(protocol, event);
            }
        }
        changed |= self.update_member(protocol.local_member(), now);
        for name in std::mem::take(&mut self.changed_members) {
            changed |= match protocol.member(&name) {
                Some(member) => {
                    self.save_member(protocol, member, now.1, keeper);
                    self.update_member(member, now)
                }
                None => self.remove(name.as_str()),
            };
        }
        if let Some(keeper) = keeper {
            let own = protocol.local_member().id.as_str();
            self.save_removed(&events, own, now.1, keeper);
        }
        if changed {
            self.sender.send_replace(self.members.clone());
        }
        self.events.extend(events.drain(..));
        // Kept to reuse its memory.
        self.pending_events = events;
    }

    /// Returns the metadata that an update changes, compared with the last snapshot.
    fn metadata_changes(
        &self,
        protocol: &GossipProtocol,
        event: &MemberEvent,
    ) -> BTreeMap<String, Option<String>> {
        let last = self.members.get(&event.name);
        let current = protocol.member(&MemberId::from(event.name.as_str()));
        let (Some(last), Some(current)) = (last, current) else { return BTreeMap::new() };
        let mut changes = BTreeMap::new();
        for key in last.metadata.keys() {
            if !current.metadata.contains_key(key) {
                changes.insert(key.clone(), None);
            }
        }
        for (key, value) in &current.metadata {
            if last.metadata.get(key) != Some(value) {
                changes.insert(key.clone(), Some(value.clone()));
            }
        }
        changes
    }

    /// Saves the address and state of another member, if they have changed.
    fn save_member(
        &self,
        protocol: &GossipProtocol,
        member: &Member,
        time: SystemTime,
        keeper: Option<&Keeper>,
    ) {
        let Some(keeper) = keeper else { return };
        if member.id == protocol.local_member().id {
            return;
        }
        let held = self.members.get(member.id.as_str());
        let place = Place::new(member, time);
        if held.is_none_or(|held| place.has_changed_from(held.address, held.state)) {
            keeper.member(member.id.as_str(), place);
        }
    }

    /// Saves which members were removed from the cluster, so that they are not asked after a
    /// restart.
    fn save_removed(&self, events: &[EventItem], own: &str, time: SystemTime, keeper: &Keeper) {
        for item in events {
            if let EventItem::Event(event) = item
                && event.reason.is_removal()
                && event.name != own
            {
                keeper.member(&event.name, Place::gone(event.address, Standing::Removed, time));
            }
        }
    }

    fn update_member(&mut self, member: &Member, now: (std::time::Instant, SystemTime)) -> bool {
        let held = self.members.get(member.id.as_str());
        let same = held.is_some_and(|held| held.is_current(member));
        if !same {
            let mut info = MemberInfo::new(member, now);
            if let Some(held) = held {
                info.continue_from(held);
            }
            if info.name != self.members.local().name {
                self.hosts.move_member(held.and_then(host), host(&info));
            }
            self.members.put(info);
        }
        !same
    }

    /// Removes a member from the snapshot. Returns whether it was there.
    fn remove(&mut self, name: &str) -> bool {
        let before = self.members.get(name).and_then(host);
        let removed = self.members.remove(name);
        if removed {
            self.hosts.move_member(before, None);
        }
        removed
    }
}

/// Returns the host of a member, if it is live.
fn host(member: &MemberInfo) -> Option<IpAddr> {
    member.state.is_live().then(|| member.address.ip())
}
