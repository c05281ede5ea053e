//! Queries of other members, for this program to answer.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use swim_core::Decline;
use swim_node::IncomingQuery;
use swim_transport::internal::boxed;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::Instant;

use crate::calls::Command;
use crate::calls::queries::open_query::OpenQuery;
use crate::error::{RespondError, Stopped};
use crate::events::UserEvent;

/// State that all clones of a received query share.
#[derive(Debug)]
pub(crate) struct SharedQuery {
    pub(crate) open: Arc<OpenQuery>,
    commands: mpsc::WeakSender<Command>,
    /// The node's runtime. The program may drop the query on a thread without one.
    runtime: Handle,
}

impl SharedQuery {
    pub(crate) fn new(
        incoming: IncomingQuery,
        commands: mpsc::WeakSender<Command>,
        runtime: Handle,
    ) -> Self {
        Self { open: Arc::new(OpenQuery::new(incoming)), commands, runtime }
    }
}

/// Declines a query that all holders in this program have dropped, so that its sender does not
/// wait.
impl Drop for SharedQuery {
    fn drop(&mut self) {
        self.open.set_dropped();
        if !self.open.is_abandoned() {
            return;
        }
        let Some(commands) = self.commands.upgrade() else { return };
        let decline = Command::Decline(Arc::clone(&self.open), self.open.reason());
        if let Err(TrySendError::Full(decline)) = commands.try_send(decline) {
            // A program may drop many queries at once. Each of them waits for room.
            drop(self.runtime.spawn(boxed(async move { commands.send(decline).await })));
        }
    }
}

/// A query to this node, which the program can answer.
///
/// Keep it as long as an answer may follow. When the last clone is dropped without an answer, the
/// sender is informed and stops waiting.
#[derive(Debug, Clone)]
pub struct ReceivedQuery {
    pub(crate) shared: Arc<SharedQuery>,
}

impl ReceivedQuery {
    /// Returns the name, payload, sender and time of the query.
    pub fn event(&self) -> &UserEvent {
        &self.shared.open.incoming.event
    }

    /// Returns the name of the query.
    pub fn name(&self) -> &str {
        &self.event().name
    }

    /// Returns the payload of the query.
    pub fn payload(&self) -> &[u8] {
        &self.event().payload
    }

    /// Returns the name of the member that sent the query.
    pub fn origin(&self) -> &str {
        &self.event().origin
    }

    /// Returns the time left to answer.
    pub fn time_left(&self) -> Duration {
        self.shared.open.until.saturating_duration_since(Instant::now())
    }

    /// Answers the query. Only one answer per node is sent, and it can get lost. If this call is
    /// cancelled, the answer may have been sent or not. It is safe to try again, because a second
    /// answer is rejected.
    ///
    /// # Errors
    /// The query was already answered, its timeout has passed, the payload is too large, the member
    /// that asked has left or failed, or the node has stopped. Nothing was sent. After a payload
    /// that was too large, you can send a smaller one.
    pub async fn respond(&self, payload: impl Into<Vec<u8>>) -> Result<(), RespondError> {
        self.check_open()?;
        let (query, payload) = (Arc::clone(&self.shared.open), payload.into());
        let commands = self.shared.commands.upgrade().ok_or(Stopped)?;
        // The query is marked as answered only once the queue has room. A call that is cancelled
        // earlier has not answered it.
        let room = commands.reserve_owned().await.map_err(|_| Stopped)?;
        self.check_open()?;
        query.set_settled(true);
        let (reply, answer) = oneshot::channel();
        drop(room.send(Command::Respond { query, payload, reply }));
        answer.await.map_err(|_| Stopped)?
    }

    /// Checks that the query can still be answered.
    fn check_open(&self) -> Result<(), RespondError> {
        if self.shared.open.is_late() {
            return Err(RespondError::Late);
        }
        match self.shared.open.is_settled() {
            true => Err(RespondError::Answered),
            false => Ok(()),
        }
    }

    /// Declines the query with a reason. Dropping it is the same as [`Decline::NoHandler`]. The
    /// sender is informed once all clones in the program are dropped without an answer. It receives
    /// the strongest reason: `Failed`, then those of a deploy, then `Busy`, then `NoHandler`.
    pub fn decline(self, why: Decline) {
        self.shared.open.give_up(why);
    }
}

/// One item of a [`QueryStream`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum QueryItem {
    /// A query to this node.
    Query(ReceivedQuery),
    /// Number of queries that were lost because this reader was too slow. Continue reading: the
    /// stream has not ended.
    Missed(u64),
}

/// Queries to this node; from [`Node::queries`](crate::Node::queries). Each stream returns each
/// query once. The last 128 queries are stored.
pub struct QueryStream {
    next: Pin<Box<dyn Future<Output = (Received, QueryReceiver)> + Send + Sync>>,
}

type QueryReceiver = broadcast::Receiver<Arc<SharedQuery>>;
type Received = Result<Arc<SharedQuery>, broadcast::error::RecvError>;

/// Waits for the next query. Returns the receiver too, so that the future borrows nothing.
async fn receive(mut receiver: QueryReceiver) -> (Received, QueryReceiver) {
    let received = receiver.recv().await;
    (received, receiver)
}

impl QueryStream {
    /// Number of queries stored for slow readers, shared by all streams.
    pub(crate) const KEPT: usize = 128;

    pub(crate) fn new(receiver: QueryReceiver) -> Self {
        Self { next: Box::pin(receive(receiver)) }
    }

    /// Waits for the next query. Returns `None` when the node has stopped and all queries are read.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<QueryItem> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for QueryStream {
    type Item = QueryItem;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<QueryItem>> {
        let (received, receiver) = ready!(self.next.as_mut().poll(context));
        self.next = Box::pin(receive(receiver));
        Poll::Ready(match received {
            Ok(shared) => {
                shared.open.note_taken();
                Some(QueryItem::Query(ReceivedQuery { shared }))
            }
            Err(broadcast::error::RecvError::Lagged(missed)) => Some(QueryItem::Missed(missed)),
            Err(broadcast::error::RecvError::Closed) => None,
        })
    }
}

impl fmt::Debug for QueryStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueryStream").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use swim_core::UserQuery;
    use swim_node::{Config, Event, NodeCore};

    use super::*;

    fn shared(commands: &mpsc::Sender<Command>) -> Arc<SharedQuery> {
        let config = Config::new("a", ([127, 0, 0, 1], 1).into(), std::time::SystemTime::now());
        let mut core = NodeCore::new(config, crate::driver::now()).unwrap();
        core.start_query(crate::driver::now(), UserQuery::new("q")).unwrap();
        loop {
            if let Event::Query(query) = core.poll_event().expect("its own query") {
                return Arc::new(SharedQuery::new(query, commands.downgrade(), Handle::current()));
            }
        }
    }

    /// Completes the next answer, as the driver does.
    async fn answer(received: &mut mpsc::Receiver<Command>, result: Result<(), RespondError>) {
        let Some(Command::Respond { reply, .. }) = received.recv().await else {
            panic!("no answer")
        };
        let _ = reply.send(result);
    }

    #[tokio::test]
    async fn cancelled_answer_can_be_repeated() {
        let (commands, mut received) = mpsc::channel(1);
        let query = ReceivedQuery { shared: shared(&commands) };
        commands.send(Command::Shutdown).await.unwrap();
        tokio::select! {
            biased;
            _ = query.respond("first") => panic!("there is room"),
            () = std::future::ready(()) => {}
        }
        drop(received.recv().await);
        let (answered, ()) = tokio::join!(query.respond("again"), answer(&mut received, Ok(())));
        assert_eq!(answered, Ok(()));
        assert_eq!(query.respond("twice").await, Err(RespondError::Answered));
    }

    #[tokio::test]
    async fn only_one_concurrent_answer_is_sent() {
        let (commands, mut received) = mpsc::channel(1);
        let query = ReceivedQuery { shared: shared(&commands) };
        commands.send(Command::Shutdown).await.unwrap();
        let make_room = async {
            drop(received.recv().await);
            answer(&mut received, Ok(())).await;
        };
        let (one, other, ()) = tokio::join!(query.respond("1"), query.respond("2"), make_room);
        assert_eq!((one, other), (Ok(()), Err(RespondError::Answered)));
    }
}
