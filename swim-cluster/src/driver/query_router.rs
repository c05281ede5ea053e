//! Passes queries and their replies between the core and the tasks of users.
//!
//! Metadata patterns of the embedding program are matched on other threads, because they may take
//! long.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use swim_core::{Decline, EventError, UserQuery};
use swim_node::{IncomingQuery, NodeCore};
use swim_transport::Shortage;
use swim_transport::internal::{blocking, boxed};
use tokio::sync::{Semaphore, broadcast, mpsc};
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::calls::command::Command;
use crate::calls::queries::handlers::QueryHandlers;
use crate::calls::queries::open_query::OpenQuery;
use crate::calls::queries::received::{QueryStream, SharedQuery};
use crate::calls::queries::{Query, Reply, ReplySender};
use crate::context::NodeContext;
use crate::context::patterns::Patterns;
use crate::diagnostics::meter::Meter;
use crate::driver::input::Input;
use crate::driver::now;
use crate::error::RespondError;
use crate::util::lock;

/// Received queries about keys that are answered at a time.
#[cfg(feature = "seal")]
const MAX_KEY_QUERIES: usize = 16;
/// Received queries whose patterns are compiled at a time. Each may take megabytes.
const MAX_BACKGROUND_QUERIES: usize = 4;
/// Received queries whose patterns are matched or wait for that. Further ones are declined.
const MAX_MATCHING_QUERIES: usize = 256;

/// Queries that this node's users started, and received queries that they can answer.
pub(crate) struct QueryRouter {
    context: Arc<NodeContext>,
    meter: Arc<Meter>,
    inputs: mpsc::Sender<Input>,
    /// Queries of this node's users, by ID, until they end.
    started: BTreeMap<u64, ReplySender>,
    /// Passes received queries to the streams of users.
    pub(crate) received: broadcast::Sender<Arc<SharedQuery>>,
    /// Answers received queries by name.
    pub(crate) handlers: Arc<QueryHandlers>,
    /// Declines a received query when its last reader drops it.
    commands: mpsc::WeakSender<Command>,
    background: Arc<Semaphore>,
    #[cfg(feature = "seal")]
    key_queries: Arc<Semaphore>,
    /// Permits for queries whose patterns other threads match.
    matching: Arc<Semaphore>,
}

impl QueryRouter {
    pub(crate) fn new(
        context: &Arc<NodeContext>,
        commands: mpsc::WeakSender<Command>,
        inputs: mpsc::Sender<Input>,
        meter: &Arc<Meter>,
    ) -> Self {
        Self {
            context: Arc::clone(context),
            meter: Arc::clone(meter),
            inputs,
            started: BTreeMap::new(),
            received: broadcast::Sender::new(QueryStream::KEPT),
            handlers: Arc::default(),
            commands,
            background: Arc::new(Semaphore::new(MAX_BACKGROUND_QUERIES)),
            #[cfg(feature = "seal")]
            key_queries: Arc::new(Semaphore::new(MAX_KEY_QUERIES)),
            matching: Arc::new(Semaphore::new(MAX_MATCHING_QUERIES)),
        }
    }

    /// Wraps a received query for the users that may answer it.
    fn share(&self, query: IncomingQuery) -> Arc<SharedQuery> {
        Arc::new(SharedQuery::new(query, self.commands.clone(), self.context.runtime.clone()))
    }

    /// Returns the number of open queries of this node's users.
    pub(crate) fn count_open(&self) -> usize {
        let now = Instant::now();
        self.started.values().filter(|sender| sender.is_open(now)).count()
    }

    /// Sends a query to all members, and its replies to `sender`.
    pub(crate) fn start(
        &mut self,
        core: &mut NodeCore,
        query: Query,
        sender: ReplySender,
    ) -> Result<(), EventError> {
        self.started.insert(core.start_query(now(), query.into())?, sender);
        Ok(())
    }

    /// Closes the queries for which no user waits. Call it before each input, so that the core
    /// confirms no such query to a member that receives it late.
    pub(crate) fn close_ended(&mut self, core: &mut NodeCore, now: Instant) {
        self.started.retain(|&id, sender| {
            let is_open = sender.is_open(now);
            if !is_open {
                core.close_query(id);
            }
            is_open
        });
    }

    /// Passes a reply to the user that started the query.
    pub(crate) fn handle_reply(&mut self, id: u64, reply: Reply) {
        let Some(sender) = self.started.get(&id) else { return };
        if sender.is_unexpected(&reply) {
            return;
        }
        if let Err(mpsc::error::TrySendError::Full(_)) = sender.replies.try_send(reply) {
            sender.dropped.fetch_add(1, Relaxed);
            self.meter.replies_dropped.one();
        }
    }

    /// Notes that the ack of a member has come through a relay.
    pub(crate) fn handle_relayed_ack(&self, id: u64, member: String) {
        if let Some(sender) = self.started.get(&id) {
            lock(&sender.relayed).insert(member);
        }
    }

    /// Passes a query to the users that may answer it.
    pub(crate) fn dispatch(&self, core: &mut NodeCore, query: IncomingQuery) {
        let shared = self.share(query);
        let handled = self.handlers.dispatch(&shared.open.incoming.query.name, &shared);
        shared.open.set_streams(self.received.receiver_count());
        let is_streamed = self.received.send(Arc::clone(&shared)).is_ok();
        match handled {
            Ok(()) => {}
            // A stream may still answer.
            Err(why) if is_streamed => shared.open.give_up(why),
            Err(why) => {
                shared.open.set_settled(true);
                core.decline_query(now(), &shared.open.incoming, why);
            }
        }
    }

    /// Compares a query's patterns with this node's metadata on another thread. The result comes
    /// back as [`Input::Matched`].
    pub(crate) fn match_patterns(&self, core: &mut NodeCore, incoming: IncomingQuery) {
        let Ok(waiting) = Arc::clone(&self.matching).try_acquire_owned() else {
            return self.decline_as_busy(core, &incoming);
        };
        let metadata = core.protocol().local_member().metadata.clone();
        let (patterns, runtime) = (self.context.patterns.clone(), self.context.runtime.clone());
        let (inputs, background) = (self.inputs.clone(), Arc::clone(&self.background));
        let shortages = self.context.shortages.clone();
        let match_later = async move {
            // Both permits are released when the driver has received the result.
            let _waiting = waiting;
            let Ok(_permit) = background.acquire_owned().await else { return };
            let query = Arc::clone(&incoming.query);
            let comparison = move || compare(&patterns, &query, &metadata);
            let result = match blocking::try_spawn(&runtime, comparison) {
                Ok(task) => task.await,
                // The patterns of others may be slow, so they must not run on this thread.
                Err(_) => {
                    shortages.note(Shortage::Threads);
                    Ok(Err(Decline::Busy))
                }
            };
            // An error of the task, or of `send`, means that the runtime or the driver has ended.
            if let Ok(result) = result {
                let _ = inputs.send(Input::Matched(incoming.into(), result)).await;
            }
        };
        self.context.runtime.spawn(boxed(match_later.in_current_span()));
    }

    /// Answers a query that reads or changes the keys. This may write a file, so a task does it.
    #[cfg(feature = "seal")]
    pub(crate) fn answer_key_query(&self, core: &mut NodeCore, incoming: IncomingQuery) {
        let Some(keys) = &self.context.keys else { return };
        let Ok(permit) = Arc::clone(&self.key_queries).try_acquire_owned() else {
            return self.decline_as_busy(core, &incoming);
        };
        let query = crate::ReceivedQuery { shared: self.share(incoming) };
        // The reason that the asking node gets if this task ends without an answer.
        query.shared.open.give_up(Decline::Failed);
        let holder = Arc::clone(keys);
        let is_own = query.origin() == core.protocol().local_member().id.as_str();
        let client = if is_own { keys.client_of(query.payload()) } else { None };
        let answer = async move {
            let _permit = permit;
            let answer = holder.answer(query.payload(), query.origin(), client.as_deref()).await;
            // After an error the asking node sees that the answer is missing.
            let _ = query.respond(answer).await;
        };
        keys.in_order(&self.context.runtime, answer.in_current_span());
    }

    /// Declines a query. The asking node ignores that if it expects no answer of this node.
    fn decline_as_busy(&self, core: &mut NodeCore, query: &IncomingQuery) {
        self.meter.queries_dropped.one();
        core.decline_query(now(), query, Decline::Busy);
    }
}

/// Sends the answer of a user. After an error, the user may try a smaller answer.
pub(crate) fn respond(
    core: &mut NodeCore,
    open: &OpenQuery,
    payload: &[u8],
) -> Result<(), RespondError> {
    let answered = core.answer_query(now(), &open.incoming, payload);
    if answered.is_err() {
        open.set_settled(false);
        // The user may have dropped the query without waiting for this result.
        if open.is_abandoned() && answered != Err(RespondError::Gone) {
            core.decline_query(now(), &open.incoming, open.reason());
        }
    }
    answered
}

/// Returns whether metadata matches all patterns of a query.
///
/// # Errors
/// A pattern is invalid or panics. The error is the reason to decline the query.
fn compare(
    patterns: &Patterns,
    query: &UserQuery,
    metadata: &HashMap<String, String>,
) -> Result<bool, Decline> {
    let compiled = patterns.compile(&query.metadata);
    let is_match =
        compiled.and_then(|all| all.match_all(|key| metadata.get(key).map(String::as_str)));
    is_match.map_err(|error| {
        tracing::debug!("a query was declined: {error}");
        Decline::Failed
    })
}
