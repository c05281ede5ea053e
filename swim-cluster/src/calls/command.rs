//! Commands that a node's handles send to its driver.

use std::sync::Arc;
use std::time::Instant;

use swim_core::{Decline, EventError};
use swim_node::{Lookup, Members, NodeCore};
use tokio::sync::oneshot;

use crate::calls::queries::open_query::OpenQuery;
use crate::calls::queries::{Query, ReplySender};
use crate::calls::requests::{NewRequest, Outcome};
use crate::diagnostics::info::Info;
use crate::error::{JoinError, Joined, RespondError};
use crate::events::EventStream;
use crate::state::PendingSave;

/// Sends a result to its caller. It runs after the outputs of the call are sent and published.
pub(crate) type Reply = Box<dyn FnOnce() + Send>;
/// Calls the core at the given time.
type Call = Box<dyn FnOnce(&mut NodeCore, Instant) -> Reply + Send>;

pub(crate) fn reply_with<R: Send + 'static>(caller: oneshot::Sender<R>, result: R) -> Reply {
    // An error means that the caller has stopped waiting.
    Box::new(move || drop(caller.send(result)))
}

/// Request of a user. A dropped reply means that the agent has ended.
pub(crate) enum Command {
    /// A request that needs nothing but the core.
    Call(Call),
    Info(oneshot::Sender<Info>),
    Join {
        targets: Vec<Lookup>,
        /// Whether to wait for all targets, and not only for the first that answers.
        all: bool,
        reply: oneshot::Sender<Result<Joined, JoinError>>,
    },
    /// Writes all changes so far. The reply is `None` without a data directory.
    Save(oneshot::Sender<Option<PendingSave>>),
    Query {
        query: Box<Query>,
        sender: ReplySender,
        reply: oneshot::Sender<Result<(), EventError>>,
    },
    Respond {
        query: Arc<OpenQuery>,
        payload: Vec<u8>,
        reply: oneshot::Sender<Result<(), RespondError>>,
    },
    Decline(Arc<OpenQuery>, Decline),
    /// Replies when no join is under way that may bring this node its first members.
    AwaitJoin(oneshot::Sender<()>),
    Request(NewRequest),
    /// The result of the handler of a request.
    Outcome(Outcome),
    Subscribe(oneshot::Sender<(Members, EventStream)>),
    Leave(oneshot::Sender<()>),
    Shutdown,
}
