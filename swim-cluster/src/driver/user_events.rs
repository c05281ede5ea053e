//! Passes user events and queries between the protocol and the streams that users read.
//!
//! Metadata patterns of the embedding program are matched on other threads, because they may take
//! long.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use swim_core::{Decline, EventError, UserEvent as ReceivedEvent, UserQuery};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, broadcast, mpsc};
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::driver::send::Origin;
use crate::driver::streams::exchange::Input;
use crate::driver::{Command, Driver};
use crate::error::RespondError;
use crate::events::{EventItem, UserEvent};
use crate::queries::handlers::QueryHandlers;
use crate::queries::open_query::{Incoming, OpenQuery};
use crate::queries::received::{QueryStream, SharedQuery};
use crate::queries::{Patterns, Query, Reply, ReplySender};

/// Received queries that other threads work on at a time.
const MAX_BACKGROUND_QUERIES: usize = 16;
/// Received queries whose patterns are matched or wait for that. Further ones are declined.
const MAX_MATCHING_QUERIES: usize = 256;

/// Queries that this node's users started, and received queries that they can answer.
pub(crate) struct QueryRouter {
    /// Queries of this node's users, by ID, until they end.
    started: BTreeMap<u64, ReplySender>,
    /// Passes received queries to the streams of users.
    pub(crate) received: broadcast::Sender<Arc<SharedQuery>>,
    /// Answers received queries by name.
    pub(crate) handlers: Arc<QueryHandlers>,
    /// Declines a received query when its last reader drops it.
    commands: mpsc::WeakSender<Command>,
    pub(crate) background: Arc<Semaphore>,
    /// Places for queries whose patterns other threads match.
    matching: Arc<Semaphore>,
}

impl QueryRouter {
    pub(crate) fn new(commands: mpsc::WeakSender<Command>) -> Self {
        Self {
            started: BTreeMap::new(),
            received: broadcast::Sender::new(QueryStream::KEPT),
            handlers: Arc::default(),
            commands,
            background: Arc::new(Semaphore::new(MAX_BACKGROUND_QUERIES)),
            matching: Arc::new(Semaphore::new(MAX_MATCHING_QUERIES)),
        }
    }

    /// Wraps a received query for the users that may answer it.
    pub(crate) fn share(&self, incoming: Incoming, runtime: &Handle) -> Arc<SharedQuery> {
        let event = query_event(&incoming);
        Arc::new(SharedQuery::new(incoming, event, self.commands.clone(), runtime.clone()))
    }

    /// Returns the number of open queries of this node's users.
    pub(crate) fn count_open(&self) -> usize {
        let now = Instant::now();
        self.started.values().filter(|sender| sender.is_open(now)).count()
    }
}

impl Driver {
    /// Sends a user event to all members.
    pub(crate) fn send_event(&mut self, name: String, payload: Vec<u8>) -> Result<(), EventError> {
        let actions = self.protocol.send_event(name, payload)?;
        self.act(actions, &mut Origin::Validated);
        Ok(())
    }

    /// Sends a query to all members, and its answers to `sender`.
    pub(crate) fn start_query(
        &mut self,
        query: Query,
        sender: ReplySender,
    ) -> Result<(), EventError> {
        let now = Instant::now();
        let Self { queries, protocol, .. } = self;
        queries.started.retain(|&id, sender| {
            let is_open = sender.is_open(now);
            if !is_open {
                protocol.close_query(id);
            }
            is_open
        });
        let (id, actions) = self.protocol.start_query(query.into())?;
        self.queries.started.insert(id, sender);
        self.act(actions, &mut Origin::Validated);
        Ok(())
    }

    /// Sends the answer of a user. After an error, the user may try a smaller answer. If the asking
    /// member is not live yet, the protocol sends the answer once it is.
    pub(crate) fn respond(
        &mut self,
        open: &Arc<OpenQuery>,
        payload: &[u8],
    ) -> Result<(), RespondError> {
        if open.was_origin_live && !self.is_live(open.query.origin.as_str()) {
            open.set_settled(false);
            return Err(RespondError::Gone);
        }
        let answer = self.protocol.answer_query(open.id, &open.query, payload);
        if answer.is_err() {
            open.set_settled(false);
            // The user may have dropped the query without waiting for this result.
            if open.is_abandoned() {
                self.decline(open.id, &open.query, open.reason());
            }
        }
        self.act(answer.map_err(RespondError::Refused)?, &mut Origin::Validated);
        Ok(())
    }

    /// Publishes a user event.
    pub(crate) fn handle_user_event(&mut self, event: Arc<ReceivedEvent>, ltime: u64) {
        let ReceivedEvent { origin, name, payload } = Arc::unwrap_or_clone(event);
        let time = SystemTime::now();
        let event = UserEvent { name, payload, origin: origin.0, ltime, time };
        self.view.add_event(EventItem::User(event));
    }

    /// Publishes a query as an event, and answers it if it is for this node.
    pub(crate) fn handle_query(&mut self, incoming: Incoming) {
        let query = &incoming.query;
        if query.name != Query::PING && query.name != Query::KEYS {
            self.view.add_event(EventItem::Query(query_event(&incoming)));
        }
        let own_name = &self.protocol.local_member().id;
        if !query.nodes.is_empty() && !query.nodes.contains(own_name) {
            return;
        }
        if query.metadata.is_empty() {
            self.handle_matching_query(incoming);
        } else {
            self.match_metadata(incoming);
        }
    }

    /// Compares a query's patterns with this node's metadata: exact ones at once, and those of the
    /// embedding program on another thread. After a match there, the query comes back as
    /// [`Input::MatchingQuery`].
    fn match_metadata(&mut self, incoming: Incoming) {
        let local = self.protocol.local_member();
        // The asking node may still expect an answer because of a former value. It ignores the
        // decline if it does not.
        let mismatch = match self.local_metadata.has_changed_recently(&incoming.query.metadata) {
            true => Some(Decline::NoHandler),
            false => None,
        };
        if matches!(self.context.patterns, Patterns::Exact) {
            match compare(&Patterns::Exact, &incoming.query, &local.metadata) {
                Ok(true) => self.handle_matching_query(incoming),
                Ok(false) => {
                    if let Some(why) = mismatch {
                        self.decline(incoming.id, &incoming.query, why);
                    }
                }
                Err(why) => self.decline(incoming.id, &incoming.query, why),
            }
            return;
        }
        let Ok(place) = Arc::clone(&self.queries.matching).try_acquire_owned() else {
            self.meter.queries_dropped.one();
            // The asking node ignores this if it expects no answer of this node.
            self.decline(incoming.id, &incoming.query, Decline::Busy);
            return;
        };
        let (patterns, metadata) = (self.context.patterns.clone(), local.metadata.clone());
        let inputs = self.exchange.inputs().clone();
        let commands = self.queries.commands.clone();
        let background = Arc::clone(&self.queries.background);
        let runtime = self.context.runtime.clone();
        let match_later = async move {
            // Both permits are released when the driver has received the result.
            let _place = place;
            let Ok(_permit) = background.acquire_owned().await else { return };
            let query = Arc::clone(&incoming.query);
            let comparison = runtime.spawn_blocking(move || compare(&patterns, &query, &metadata));
            // An error of the task, or of `send`, means that the runtime or the driver has ended.
            let Ok(comparison) = comparison.await else { return };
            let declined = match comparison {
                Ok(true) => {
                    let _ = inputs.send(Input::MatchingQuery(incoming)).await;
                    return;
                }
                Ok(false) => mismatch,
                Err(why) => Some(why),
            };
            if let (Some(why), Some(commands)) = (declined, commands.upgrade()) {
                let Incoming { id, query, .. } = incoming;
                let _ = commands.send(Command::Decline { id, query, why }).await;
            }
        };
        self.context.runtime.spawn(match_later.in_current_span());
    }

    /// Acknowledges a query that is for this node, and passes it to the users that may answer it.
    pub(crate) fn handle_matching_query(&mut self, incoming: Incoming) {
        let query = Arc::clone(&incoming.query);
        if query.name == Query::KEYS {
            self.handle_key_query(incoming);
            return;
        }
        if query.ack {
            let actions = self.protocol.ack_query(incoming.id, &query);
            self.act(actions, &mut Origin::Validated);
        }
        if query.name == Query::PING {
            return;
        }
        let shared = self.queries.share(incoming, &self.context.runtime);
        let handled = self.queries.handlers.dispatch(&shared);
        shared.open.set_streams(self.queries.received.receiver_count());
        let is_streamed = self.queries.received.send(Arc::clone(&shared)).is_ok();
        match handled {
            Ok(()) => {}
            // A stream may still answer.
            Err(why) if is_streamed => shared.open.give_up(why),
            Err(why) => {
                shared.open.set_settled(true);
                self.decline(shared.open.id, &shared.open.query, why);
            }
        }
    }

    /// Informs the asking node that this one will not answer.
    pub(crate) fn decline(&mut self, id: u64, query: &UserQuery, why: Decline) {
        let actions = self.protocol.decline_query(id, query, why);
        self.act(actions, &mut Origin::Validated);
    }

    /// Passes a reply to the user that started the query.
    pub(crate) fn handle_reply(&mut self, id: u64, reply: Reply) {
        let Some(sender) = self.queries.started.get(&id) else { return };
        if sender.is_unexpected(&reply) {
            return;
        }
        if let Err(mpsc::error::TrySendError::Full(_)) = sender.replies.try_send(reply) {
            sender.dropped.fetch_add(1, Relaxed);
            self.meter.replies_dropped.one();
        }
    }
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
    let is_match = compiled.and_then(|all| all.match_all(|key| metadata.get(key)));
    is_match.map_err(|error| {
        tracing::debug!("a query was declined: {error}");
        Decline::Failed
    })
}

/// Converts a received query to the event that users see.
fn query_event(incoming: &Incoming) -> UserEvent {
    let query = &incoming.query;
    UserEvent {
        name: query.name.clone(),
        payload: query.payload.clone(),
        origin: query.origin.0.clone(),
        ltime: incoming.ltime,
        time: SystemTime::now(),
    }
}
