//! Keeps the list of handlers, and waits for the inputs that concern them.
//!
//! [`routing`] passes each input to the queues of the handlers, and [`commands`] empties those.

mod commands;
mod routing;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use swim_cluster::internal::file::Readers;
use swim_cluster::internal::{BackgroundFile, DataDir};
use swim_cluster::kv::Copies;
use swim_cluster::{EventItem, QueryItem, QueryStream};
use swim_util::handler_status::HandlerStatus;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep_until};
use tracing::{info, warn};

use crate::List;
use crate::command::Surroundings;
use crate::filter::{Handler, Input};
use crate::missed::MissedEvents;
use crate::queue::Queue;
use crate::reaps::Reaps;
use crate::removals::{self, KnownItems};
use crate::restart::{self, KnownMembers, informed};
use crate::retries::Retries;
use crate::runner::Runner;
use crate::script;
use crate::stderr::{MAX_BACKGROUND, Quota};
use crate::subscription::Subscription;
use crate::trigger::{ServiceChange, Trigger};
use commands::Ended;

/// Pause between two writes of what handlers know.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// A removed runner whose ordered command still runs. Any newer runner may be a changed form of it,
/// and so waits for that command. Serf's ordered scripts wait only for other scripts for Serf.
struct Removed {
    id: u64,
    /// Runners with a higher ID were added at the removal or later.
    last_old: u64,
    input: Input,
}

/// The inputs of the dispatcher.
pub(super) struct Sources {
    pub(super) queries: QueryStream,
    pub(super) lists: watch::Receiver<List>,
}

/// Runs all handlers.
pub(super) struct Dispatcher {
    surroundings: Arc<Surroundings>,
    status: Arc<HandlerStatus>,
    /// Events that arrived faster than this task reads them.
    missed: MissedEvents,
    runners: Vec<Runner>,
    removed: Vec<Removed>,
    known: KnownMembers,
    reaps: Reaps,
    items: KnownItems,
    /// The keys as they were last sent to the runners.
    keys: Copies,
    subscriptions: mpsc::UnboundedSender<Subscription>,
    commands: JoinSet<Ended>,
    /// The last number of a runner or an event.
    last_number: u64,
    terminate: watch::Sender<bool>,
    /// A permit for each pipe that is read for background processes.
    background: Arc<Semaphore>,
}

/// Returns the next change of an instance, with the ID of a runner that has room for it.
fn poll_services(runners: &mut [Runner], cx: &mut Context<'_>) -> Poll<(u64, ServiceChange)> {
    for runner in runners.iter_mut().filter(|runner| runner.queue.has_room_for_service()) {
        if let Some(services) = &mut runner.services
            && let Poll::Ready(Some(change)) = services.poll_recv(cx)
        {
            return Poll::Ready((runner.id, change));
        }
    }
    Poll::Pending
}

impl Dispatcher {
    pub(super) fn new(
        surroundings: Surroundings,
        status: Arc<HandlerStatus>,
        subscriptions: mpsc::UnboundedSender<Subscription>,
    ) -> Self {
        let (runners, keys, commands, terminate) = Default::default();
        let file = |name, readers| {
            let path = surroundings.data_dir.as_ref()?.join(name);
            Some(BackgroundFile::new(DataDir::of(&surroundings.node), path, readers))
        };
        let known = KnownMembers::new(file(restart::FILE, Readers::OwnerInPlace));
        let items = KnownItems::new(file(removals::FILE, Readers::Owner));
        let surroundings = Arc::new(surroundings);
        Self {
            reaps: Reaps::new(surroundings.failed_retention),
            surroundings,
            missed: MissedEvents::new(Arc::clone(&status)),
            status,
            runners,
            removed: Vec::new(),
            known,
            items,
            keys,
            subscriptions,
            commands,
            last_number: 0,
            terminate,
            background: Arc::new(Semaphore::new(MAX_BACKGROUND)),
        }
    }

    /// Runs commands until the node has stopped. Cancel safe.
    pub(super) async fn run(&mut self, sources: Sources) {
        let Sources { mut queries, mut lists } = sources;
        let node = self.surroundings.node.clone();
        let mut former_members = pin!(self.known.read(node.clone()));
        let mut former_items = pin!(self.items.read());
        let mut members_known = pin!(informed(node.clone(), |it| !it.members.awaits_members()));
        let mut fetched = pin!(informed(node.clone(), |it| it.progress.is_settled));
        let (mut is_compared, mut is_fetched) = (false, false);
        let mut keys = node.kv().watch("");
        let mut saves = interval(SAVE_INTERVAL);
        let List { handlers, position } = lists.borrow_and_update().clone();
        let mut events = node.events_from(position);
        self.replace(handlers);
        self.announce_self();
        loop {
            self.start_commands();
            let due = self.next_due();
            tokio::select! {
                // A new list comes first, so that later events go to the new handlers.
                biased;
                Ok(()) = lists.changed() => {
                    let had_none = self.runners.is_empty();
                    let List { handlers, position } = lists.borrow_and_update().clone();
                    self.replace(handlers);
                    if had_none && !self.runners.is_empty() {
                        events = node.events_from(position);
                        self.catch_up_with_members();
                    }
                }
                Some(ended) = self.commands.join_next() => self.finish(ended.ok()),
                // Without handlers, no event wakes this thread.
                item = events.next(), if !self.runners.is_empty() => match item {
                    Some(EventItem::Event(event)) => self.handle_member_event(event),
                    Some(EventItem::User(event)) => self.dispatch(Trigger::User(event)),
                    Some(EventItem::Missed(missed)) => self.count_missed(missed),
                    // Queries for this agent come from the query stream.
                    Some(_) => {}
                    None => return,
                },
                item = queries.next() => match item {
                    Some(QueryItem::Query(query)) => self.dispatch_query(query),
                    Some(QueryItem::Missed(missed)) => self.count_missed(missed),
                    Some(_) => {}
                    None => return,
                },
                stored = &mut former_items, if !self.items.is_restored() => {
                    let runners = &self.runners;
                    self.items.restore(stored, |it| runners.iter().any(|r| r.handler.matches(it)));
                }
                () = &mut fetched, if !is_fetched => {
                    is_fetched = true;
                    saves.reset_immediately();
                }
                Some(_) = keys.next(), if self.wants("kv") => self.pass_keys(None),
                (id, change) = poll_fn(|cx| poll_services(&mut self.runners, cx)) => {
                    let trigger = Trigger::Service(Box::new(change));
                    if let Some(removal) = self.items.removal_before(&trigger) {
                        self.dispatch(removal);
                    }
                    self.dispatch_to(trigger, |it| it.id == id);
                }
                stored = &mut former_members, if !self.known.is_restored() => {
                    self.known.restore(stored);
                }
                () = &mut members_known, if self.known.is_restored() && !is_compared => {
                    is_compared = true;
                    self.known.departures(&node).await.into_iter().for_each(|it| self.dispatch(it));
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.dispatch_due();
                }
                _ = saves.tick(), if !self.runners.is_empty() => {
                    self.reap_pruned().await;
                    if is_fetched {
                        self.items.removals(&node).into_iter().for_each(|it| self.dispatch(it));
                    }
                    self.settle();
                    self.known.save();
                    self.items.save();
                }
            }
        }
    }

    fn wants(&self, kind: &str) -> bool {
        self.runners.iter().any(|runner| runner.handler.wants(kind))
    }

    fn subscribe(&self, handler: &Handler) -> mpsc::Receiver<ServiceChange> {
        let (sender, changes) = mpsc::channel(1);
        // Without a catalog, no change arrives.
        let _ = self.subscriptions.send(Subscription { handler: handler.clone(), changes: sender });
        changes
    }

    fn count_missed(&self, missed: u64) {
        // Without handlers, no query was missed.
        if !self.runners.is_empty()
            && let Some(missed) = self.missed.add(missed)
        {
            warn!("all event handlers missed {missed} events so far: too many at once");
        }
    }

    /// Replaces the list of handlers. A handler keeps its queue if at most its timeout changes.
    fn replace(&mut self, handlers: Vec<Handler>) {
        let mut previous = std::mem::take(&mut self.runners);
        let (mut added, last_old) = (0, self.last_number);
        for handler in handlers {
            let is_same = |runner: &Runner| {
                let mut old = Handler::clone(&runner.handler);
                old.timeout = handler.timeout;
                old == handler
            };
            let runner = match previous.iter().position(is_same) {
                Some(index) => Runner { handler: Arc::new(handler), ..previous.remove(index) },
                None => {
                    added += 1;
                    self.last_number += 1;
                    let (id, missed) = (self.last_number, self.missed.for_handler());
                    let (queue, quota) = (Queue::default(), Quota::new(&self.background));
                    let services = handler.wants("service").then(|| self.subscribe(&handler));
                    let (handler, retries) = (Arc::new(handler), Retries::default());
                    Runner { id, handler, queue, retries, missed, quota, services }
                }
            };
            self.runners.push(runner);
        }
        // A new handler gets all items that exist. It may be the repair of one that has failed, so
        // it first gets the removals that are still open.
        for removal in previous.iter().flat_map(|it| it.retries.removals()) {
            self.last_number += 1;
            let new = self.runners.iter_mut().filter(|it| it.id > last_old);
            for runner in new.filter(|it| it.handler.matches(removal)) {
                runner.repeat(self.last_number, removal);
            }
        }
        self.pass_keys(Some(last_old));
        self.publish_retries();
        if added + previous.len() > 0 {
            info!("event handlers: {added} added, {} removed", previous.len());
        }
        for Runner { id, handler, mut queue, missed, .. } in previous {
            missed.add(queue.drop_all());
            if !handler.is_parallel && queue.turn().is_some() {
                self.removed.push(Removed { id, last_old, input: handler.input });
            }
            let name = script::name(&handler.command);
            match missed.count() {
                0 => info!("event handler {name}: removed"),
                missed => warn!("event handler {name}: removed, it missed {missed} events"),
            }
        }
    }

    /// Notes that all member events are handled, if they are.
    fn settle(&mut self) {
        if self.runners.iter().all(|runner| runner.queue.turn().is_none()) {
            self.known.settle();
            self.items.settle(|name| self.runners.iter().any(|it| it.retries.has(name)));
        }
    }

    fn publish_retries(&self) {
        let mut retries = BTreeMap::new();
        for runner in self.runners.iter().filter(|it| it.retries.failing() > 0) {
            *retries.entry(runner.handler.label()).or_default() += runner.retries.failing();
        }
        self.status.set_retries(retries);
    }
}
