//! Turns events, queries, keys and deadlines into triggers, and queues them for their handlers.

use std::sync::Arc;

use swim_cluster::internal::LastingKeys;
use swim_cluster::kv::Copies;
use swim_cluster::{MemberEvent, MemberState, Reason, ReceivedQuery, UserEvent};
use tokio::time::Instant;

use super::Dispatcher;
use crate::answer::Answer;
use crate::filter::Input;
use crate::queue::max_commands;
use crate::runner::Runner;
use crate::trigger::{MemberChange, Trigger};

impl Dispatcher {
    /// Passes the changed keys to the runners. Those with an ID above `last_old` get all keys.
    pub(super) fn pass_keys(&mut self, last_old: Option<u64>) {
        let is_new = |id| last_old.is_some_and(|last| id > last);
        let now = if self.wants("kv") {
            let node = &self.surroundings.node;
            self.lasting_keys.get_or_insert_with(|| LastingKeys::new(node)).current()
        } else {
            self.lasting_keys = None;
            Copies::default()
        };
        let before = std::mem::replace(&mut self.keys, now.clone());
        for (base, for_new) in
            [(before, false)].into_iter().chain(last_old.map(|_| (Copies::default(), true)))
        {
            for trigger in now.updates_since(&base, "").into_iter().flat_map(Trigger::of_update) {
                self.dispatch_to(trigger, |runner| is_new(runner.id) == for_new);
            }
        }
    }

    /// Passes the join of this agent to Serf's scripts, which expect it.
    pub(super) fn announce_self(&mut self) {
        let own = self.surroundings.node.members().local().clone();
        let join = Trigger::before_start(own.name, own.address, MemberState::Alive, own.metadata);
        self.dispatch_to(join, |it| it.handler.input == Input::Serf);
    }

    /// Notes the listed members, because events are not followed while there are no handlers.
    pub(super) fn catch_up_with_members(&mut self) {
        self.reaps.clear();
        let members = self.surroundings.node.members();
        let listed = members.views().iter().chain(members.views().failed());
        for member in listed.filter(|it| it.name() != members.local().name) {
            let info = member.to_info();
            let change =
                MemberChange::before_start(info.name, info.address, info.state, info.metadata);
            if change.is_live() {
                self.known.add(&change);
            } else {
                self.reaps.add_departure(&change, member.age());
            }
        }
    }

    pub(super) fn handle_member_event(&mut self, event: MemberEvent) {
        let (members, last) = (self.surroundings.node.members(), self.known.metadata(&event.name));
        let is_pruned = event.reason == Reason::Pruned;
        let Some(mut change) = MemberChange::of_event(event, &members, last) else { return };
        if change.kind != "member-reap" {
            return self.dispatch(Trigger::Member(Box::new(change)));
        }
        if let Some(leave) = change.as_skipped_leave() {
            self.dispatch(Trigger::Member(Box::new(leave)));
        }
        // The end of a tombstone is no reap for handlers.
        if is_pruned && let Some(departure) = self.reaps.take(&change.body.name) {
            change.metadata = departure.metadata;
            self.dispatch_to(Trigger::Member(Box::new(change)), |_| true);
        }
    }

    /// Reaps the members that were pruned after the end of their tombstones.
    pub(super) async fn reap_pruned(&mut self) {
        if self.reaps.next_due().is_none() {
            return;
        }
        // A node that has stopped has none.
        for name in self.surroundings.node.pruned().await.unwrap_or_default() {
            if let Some(departure) = self.reaps.take(&name) {
                self.dispatch_to(departure.into_reap(Reason::Pruned), |_| true);
            }
        }
    }

    /// Returns the time of the next retry or reap.
    pub(super) fn next_due(&self) -> Option<Instant> {
        let max = max_commands(self.surroundings.descriptors, self.runners.len());
        let retries = self.runners.iter().filter_map(|it| it.retries.next_due(it.max_retries(max)));
        retries.chain(self.reaps.next_due()).min()
    }

    pub(super) fn dispatch_due(&mut self) {
        let max = max_commands(self.surroundings.descriptors, self.runners.len());
        for runner in &mut self.runners {
            while let Some(trigger) = runner.retries.pop_due(runner.max_retries(max)) {
                self.last_number += 1;
                runner.repeat(self.last_number, &trigger);
            }
        }
        let members = self.surroundings.node.members();
        while let Some(departure) = self.reaps.pop_due() {
            // The event of a return may have been missed.
            if members.views().get(&departure.body.name).is_none_or(|it| !it.state().is_live()) {
                self.dispatch_to(departure.into_reap(Reason::Reaped), |_| true);
            }
        }
    }

    pub(super) fn dispatch(&mut self, trigger: Trigger) {
        let mut for_serf = None;
        if let Trigger::Member(change) = &trigger
            && !self.runners.is_empty()
        {
            for_serf = change.as_serf_events(self.known.metadata(&change.body.name));
            self.known.add(change);
            if !self.reaps.add(change) {
                self.count_missed(1);
            }
        }
        self.dispatch_to(trigger, |it| for_serf.is_none() || it.handler.input != Input::Serf);
        for trigger in for_serf.into_iter().flatten() {
            self.dispatch_to(trigger, |it| it.handler.input == Input::Serf);
        }
    }

    pub(super) fn dispatch_event(&mut self, event: UserEvent) {
        let trigger = Arc::new(Trigger::User(event));
        if self.journal.as_ref().is_some_and(|it| it.is_former(&trigger)) {
            return;
        }
        let matching = self.runners.iter_mut().filter(|it| it.handler.matches(&trigger));
        let handlers = matching.filter_map(|it| it.push(0, &trigger).then_some(it.id)).collect();
        if let Some(journal) = &mut self.journal {
            journal.note_arrival(&trigger, handlers);
        }
    }

    pub(super) fn dispatch_query(&mut self, query: ReceivedQuery) {
        #[cfg(feature = "catalog")]
        if query.name() == swim_catalog::internal::deploy::DeployOrder::QUERY {
            let step = crate::deploy::orders::handle(query, &self.runners, &self.surroundings);
            if let Some((runner, step)) = step {
                self.dispatch_to(step, |it| it.id == runner);
            }
            return;
        }
        let bare = Trigger::Query(query.clone(), None);
        let matching = self.runners.iter().filter(|it| it.handler.matches(&bare));
        let naming = matching.clone().filter(|it| it.handler.names_query(query.name()));
        let is_deploy = naming.clone().any(|it| it.handler.drain.is_some());
        let answer = Answer::new(matching.count(), naming.count(), is_deploy);
        self.dispatch(Trigger::Query(query, Some(Box::new(answer))));
    }

    /// Passes a trigger to the handlers that match it. A query without a matching handler is
    /// declined when the trigger is dropped.
    pub(super) fn dispatch_to(&mut self, trigger: Trigger, is_wanted: impl Fn(&Runner) -> bool) {
        let is_handled =
            self.runners.iter().any(|it| is_wanted(it) && it.handler.matches(&trigger));
        if is_handled || trigger.is_removal() {
            self.items.add(&trigger);
        }
        let trigger = Arc::new(trigger);
        self.last_number += 1;
        for runner in &mut self.runners {
            if is_wanted(runner) && runner.handler.matches(&trigger) {
                runner.push(self.last_number, &trigger);
            }
        }
    }
}
