//! Waits for the inputs that concern the handlers.
//!
//! [`routing`] passes each input to the queues of the handlers, and [`commands`] empties those.
//! [`reload`] replaces the handlers, [`stored_events`] keeps the journal, and [`stop`] ends it all.

mod commands;
mod reload;
mod routing;
pub(super) mod stop;
mod stored_events;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use swim_cluster::internal::file::Readers;
use swim_cluster::internal::{BackgroundFile, DataDir, LastingKeys};
use swim_cluster::kv::Copies;
use swim_cluster::{EventItem, EventStream, QueryItem, QueryStream};
use swim_util::handler_status::HandlerStatus;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep_until, timeout};
use tracing::warn;

use crate::List;
use crate::command::Surroundings;
use crate::filter::Input;
use crate::journal::Journal;
use crate::missed::MissedEvents;
use crate::reaps::{self, Reaps};
use crate::removals::{self, KnownItems};
use crate::restart::{self, KnownMembers, informed};
use crate::runner::Runner;
use crate::stderr::MAX_BACKGROUND;
use crate::subscription::Subscription;
use crate::trigger::{ServiceChange, Trigger};
use commands::{Command, Ended};

/// Pause between two writes of what handlers know.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);
/// Longest time after the start for which late events wait for the join and the first keys.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// A longer time between two turns shows a pause, in which the members may have given this agent
/// up.
const PAUSE: Duration = Duration::from_secs(5);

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
    pub(super) events: EventStream,
    pub(super) queries: QueryStream,
    pub(super) lists: watch::Receiver<List>,
    /// Gets a value when all parts of the agent have started.
    pub(super) started: watch::Receiver<()>,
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
    /// `None` without a data directory.
    journal: Option<Journal>,
    /// The commands that wait for a write of the journal, with its number.
    unwritten: VecDeque<(u64, Command)>,
    /// Whether the node has joined and has the keys, or the time for that is over.
    has_joined: bool,
    /// `None` while no handler wants keys.
    lasting_keys: Option<LastingKeys>,
    /// The keys as they were last sent to the runners.
    keys: Copies,
    subscriptions: mpsc::UnboundedSender<Subscription>,
    commands: JoinSet<Ended>,
    running: Vec<Command>,
    /// The last number of a runner or an event.
    last_number: u64,
    /// Becomes true when the stop begins.
    stopping: watch::Sender<bool>,
    /// These become true when the commands for member events must end, and the others.
    terminate: [watch::Sender<bool>; 2],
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
        let (runners, keys, commands, stopping, terminate) = Default::default();
        let file = |name, readers| {
            let path = surroundings.data_dir.as_ref()?.join(name);
            Some(BackgroundFile::new(DataDir::of(&surroundings.node), path, readers))
        };
        let known = KnownMembers::new(file(restart::FILE, Readers::OwnerInPlace));
        let items = KnownItems::new(file(removals::FILE, Readers::Owner));
        let reaps = Reaps::new(surroundings.failed_retention, file(reaps::FILE, Readers::Owner));
        let journal = Journal::new(&surroundings.node, surroundings.data_dir.as_deref());
        let surroundings = Arc::new(surroundings);
        Self {
            lasting_keys: None,
            reaps,
            surroundings,
            missed: MissedEvents::new(Arc::clone(&status)),
            status,
            runners,
            removed: Vec::new(),
            known,
            items,
            journal,
            unwritten: VecDeque::new(),
            has_joined: false,
            keys,
            subscriptions,
            commands,
            running: Vec::new(),
            last_number: 0,
            stopping,
            terminate,
            background: Arc::new(Semaphore::new(MAX_BACKGROUND)),
        }
    }

    /// Runs commands until the node has stopped. Cancel safe.
    pub(super) async fn run(&mut self, sources: &mut Sources) {
        let Sources { events, queries, lists, started } = sources;
        let node = self.surroundings.node.clone();
        let mut former_members = pin!(self.known.read(node.clone()));
        let mut former_items = pin!(self.items.read());
        let mut former_reaps = pin!(self.reaps.read());
        let mut members_known = pin!(informed(node.clone(), |it| !it.members.awaits_members()));
        let mut fetched = pin!(informed(node.clone(), |it| it.progress.is_settled));
        let mut views = node.kv().views();
        let synced = async { drop(views.wait_for(|it| it.progress.is_synced).await) };
        let mut joined = pin!(timeout(JOIN_TIMEOUT, synced));
        let (mut is_compared, mut is_fetched) = (false, false);
        let mut saves = interval(SAVE_INTERVAL);
        let List { handlers, position } = lists.borrow_and_update().clone();
        *events = node.events_from(position);
        self.replace(handlers);
        self.announce_self();
        let (mut last_turn, mut had_runners) = (Instant::now(), false);
        loop {
            // Without handlers, no tick causes a turn.
            if last_turn.elapsed() > PAUSE && had_runners {
                self.decline_waiting_queries();
            }
            (last_turn, had_runners) = (Instant::now(), !self.runners.is_empty());
            self.drop_refuted_events();
            self.start_commands();
            self.write_journal();
            let due = self.next_due();
            let advance = async { Some(self.journal.as_mut()?.advance(&self.missed).await) };
            tokio::select! {
                // A new list comes first, so that later events go to the new handlers.
                biased;
                Ok(()) = lists.changed() => {
                    let had_none = self.runners.is_empty();
                    let List { handlers, position } = lists.borrow_and_update().clone();
                    self.replace(handlers);
                    if had_none && !self.runners.is_empty() {
                        *events = node.events_from(position);
                        self.catch_up_with_members();
                    }
                }
                Some(ended) = self.commands.join_next() => self.finish(ended.ok()),
                Ok(()) = started.changed() => self.journal.iter_mut().for_each(Journal::open),
                Some(backlogs) = advance => self.restore_events(backlogs.unwrap_or_default()),
                _ = &mut joined, if !self.has_joined => self.has_joined = true,
                // Without handlers, no event wakes this thread.
                item = events.next(), if !self.runners.is_empty() => match item {
                    Some(EventItem::Event(event)) => self.handle_member_event(event),
                    Some(EventItem::User(event)) => self.dispatch_event(event),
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
                stored = &mut former_reaps, if !self.reaps.is_restored() => {
                    self.reaps.restore(stored);
                }
                () = &mut fetched, if !is_fetched => {
                    is_fetched = true;
                    saves.reset_immediately();
                }
                Some(_) = async { self.lasting_keys.as_mut()?.changed().await } => {
                    self.pass_keys(None);
                }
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
                    if is_fetched && is_compared {
                        self.reaps.resume(&node.members());
                    }
                    self.reap_pruned().await;
                    if is_fetched {
                        self.items.removals(&node).into_iter().for_each(|it| self.dispatch(it));
                    }
                    self.settle();
                    self.known.save();
                    self.items.save();
                    self.reaps.save();
                    let has_waiting = self.runners.iter().any(|it| it.queue.others.has_events());
                    self.journal.iter_mut().for_each(|it| it.tick(has_waiting));
                    // A full queue can add retries without the end of a command.
                    self.publish_retries();
                }
            }
        }
    }

    fn wants(&self, kind: &str) -> bool {
        self.runners.iter().any(|runner| runner.handler.wants(kind))
    }

    fn count_missed(&self, missed: u64) {
        // Without handlers, no query was missed.
        if !self.runners.is_empty()
            && let Some(missed) = self.missed.add(missed)
        {
            warn!("all event handlers missed {missed} events so far: too many at once");
        }
    }

    /// Notes that all member events are handled, if they are.
    fn settle(&mut self) {
        if self.runners.iter().all(|runner| runner.queue.turn().is_none()) {
            self.known.settle();
            self.reaps.settle();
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
