//! The replies to a query of this node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use swim_core::{Decline, Incarnation, MemberState, has_restarted};
use swim_node::{Members, Reply};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::calls::queries::Query;
use crate::context::NodeContext;
use crate::context::tasks::sleep_until;
use crate::util::lock;

/// Replies to one query as they arrive; from [`Node::query`](crate::Node::query).
///
/// The buffer has room for two replies per member. Replies beyond that are dropped and counted.
///
/// ```
/// # use swim_cluster::{Node, Query};
/// # async fn example(node: Node) -> Result<(), Box<dyn std::error::Error>> {
/// let mut answers = node.query(Query::new("load")).await?;
/// while let Some((member, load)) = answers.next_answer().await {
///     println!("{member}: {}", String::from_utf8_lossy(&load));
/// }
/// for member in answers.missing() {
///     println!("{member} has not answered");
/// }
/// # Ok(())
/// # }
/// ```
pub struct Answers {
    replies: mpsc::Receiver<Reply>,
    expected: Arc<BTreeSet<String>>,
    /// The expected members without a reply that ends the wait for them. Each has its latest
    /// incarnation, if the member is known.
    missing: BTreeMap<String, Option<Incarnation>>,
    acked: BTreeSet<String>,
    answered: BTreeSet<String>,
    declined: BTreeMap<String, Decline>,
    gone: BTreeMap<String, MemberState>,
    /// Whether the query waits for acks and not for answers.
    by_ack: bool,
    until: Instant,
    dropped: Arc<AtomicU64>,
    relayed: Arc<Mutex<BTreeSet<String>>>,
    members: watch::Receiver<Members>,
    /// Has the timer, if the caller has no runtime.
    node: Arc<NodeContext>,
    /// Whether `members` may have changes that were not yet checked.
    unread: bool,
    /// Waits for the next change of the members, or for the timeout.
    interruption: Option<Pin<Box<dyn Future<Output = Interruption> + Send + Sync>>>,
    /// Whether the stream has ended.
    is_over: bool,
}

/// Reason to stop waiting for replies.
enum Interruption {
    Timeout,
    MembersChanged,
}

/// The driver's end of [`Answers`].
#[derive(Debug)]
pub(crate) struct ReplySender {
    pub(crate) replies: mpsc::Sender<Reply>,
    pub(crate) dropped: Arc<AtomicU64>,
    pub(crate) relayed: Arc<Mutex<BTreeSet<String>>>,
    pub(crate) until: Instant,
    /// Names of the members that the query is for.
    expected: Arc<BTreeSet<String>>,
}

impl ReplySender {
    /// Returns whether replies are still read and the timeout has not passed.
    pub(crate) fn is_open(&self, now: Instant) -> bool {
        self.until > now && !self.replies.is_closed()
    }

    /// Returns whether a member declines that was not expected to answer. Many members can do so,
    /// and their replies must not fill the buffer.
    pub(crate) fn is_unexpected(&self, reply: &Reply) -> bool {
        matches!(reply, Reply::Declined { from, .. } if !self.expected.contains(from))
    }
}

/// Room for unread replies, in addition to two per expected member.
const SPARE_REPLIES: usize = 64;
/// Largest number of buffered replies.
const MAX_REPLIES: usize = 16_384;

impl Answers {
    /// Creates both ends. `expected` are the names of members that the query is for.
    pub(crate) fn new(
        query: &Query,
        expected: BTreeSet<String>,
        members: watch::Receiver<Members>,
        node: Arc<NodeContext>,
    ) -> (ReplySender, Self) {
        let room = (2 * expected.len() + SPARE_REPLIES).min(MAX_REPLIES);
        let (sender, replies) = mpsc::channel(room);
        let (until, dropped) = (Instant::now() + query.timeout, Arc::default());
        let (expected, relayed) = (Arc::new(expected), Arc::default());
        let reply_sender = ReplySender {
            replies: sender,
            dropped: Arc::clone(&dropped),
            relayed: Arc::clone(&relayed),
            until,
            expected: Arc::clone(&expected),
        };
        let (acked, answered) = (BTreeSet::new(), BTreeSet::new());
        let (declined, gone) = (BTreeMap::new(), BTreeMap::new());
        let (by_ack, unread) = (query.is_ping(), true);
        let known = members.borrow().clone();
        let incarnation = |name: &String| known.views().get(name).map(|it| it.incarnation());
        let missing = expected.iter().map(|name| (name.clone(), incarnation(name))).collect();
        let mut answers = Self {
            replies,
            missing,
            expected,
            acked,
            answered,
            declined,
            gone,
            by_ack,
            until,
            dropped,
            relayed,
            members,
            node,
            unread,
            interruption: None,
            is_over: false,
        };
        answers.close_if_complete();
        (reply_sender, answers)
    }

    /// Waits for the next reply. Returns `None` at the timeout, when the node has stopped, or when
    /// all expected members have answered (acked, for a [ping](Query::ping)), declined, died or
    /// left. Cancel safe.
    pub async fn next(&mut self) -> Option<Reply> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    /// Waits for the next answer and skips other replies. Returns the name of the member and its
    /// answer, or `None` when [`next`](Self::next) does. Cancel safe.
    pub async fn next_answer(&mut self) -> Option<(String, Vec<u8>)> {
        loop {
            if let Reply::Answer { from, payload } = self.next().await? {
                return Some((from, payload));
            }
        }
    }

    /// Returns the members whose ack has come through a relay, and not directly before that.
    pub fn relayed(&self) -> BTreeSet<String> {
        lock(&self.relayed).intersection(&self.acked).cloned().collect()
    }

    /// Returns the next reply, or `None` when the query is over.
    fn poll_reply(&mut self, context: &mut Context<'_>) -> Poll<Option<Reply>> {
        loop {
            // Replies come first: a member that answered and then left has answered.
            if let Ok(reply) = self.replies.try_recv() {
                return Poll::Ready(Some(reply));
            }
            if self.is_complete() {
                return Poll::Ready(None);
            }
            if self.unread {
                let gone = self.find_gone();
                if gone.is_some() {
                    return Poll::Ready(gone);
                }
                self.unread = false;
            }
            if let Poll::Ready(reply) = self.replies.poll_recv(context) {
                return Poll::Ready(reply);
            }
            let interruption = self.interruption.get_or_insert_with(|| {
                Box::pin(next_interruption(
                    self.members.clone(),
                    Arc::clone(&self.node),
                    self.until,
                ))
            });
            let reason = ready!(interruption.as_mut().poll(context));
            self.interruption = None;
            match reason {
                Interruption::Timeout => return Poll::Ready(None),
                Interruption::MembersChanged => self.unread = true,
            }
        }
    }

    /// Finds a missing member that is no longer live, or that has restarted and may have lost the
    /// query. O(k log n) for k missing members.
    ///
    /// Each change of metadata adds one to the incarnation. So a restart is a jump since the last
    /// call, not since the start of the query.
    fn find_gone(&mut self) -> Option<Reply> {
        self.members.mark_unchanged();
        let members = self.members.borrow().clone();
        for (name, incarnation) in &mut self.missing {
            let state = match members.views().get(name) {
                Some(member) if member.state().is_live() => {
                    let before = incarnation.replace(member.incarnation());
                    if before.is_none_or(|before| !has_restarted(before, member.incarnation())) {
                        continue;
                    }
                    MemberState::Dead
                }
                Some(member) => member.state(),
                None => MemberState::Dead,
            };
            return Some(Reply::Gone { from: name.clone(), state });
        }
        None
    }

    fn record(&mut self, reply: &Reply) {
        let (from, ends_wait) = match reply {
            Reply::Ack { from } => {
                self.acked.insert(from.clone());
                (from, self.by_ack)
            }
            Reply::Answer { from, .. } => {
                self.answered.insert(from.clone());
                (from, !self.by_ack)
            }
            Reply::Declined { from, why } => {
                self.declined.insert(from.clone(), *why);
                (from, true)
            }
            Reply::Gone { from, state } => {
                self.gone.insert(from.clone(), *state);
                (from, true)
            }
            _ => return,
        };
        if ends_wait {
            self.missing.remove(from);
            self.close_if_complete();
        }
    }

    /// Closes the channel of a complete query, so that the query no longer counts as open even if
    /// the program keeps this value. Buffered replies stay readable.
    fn close_if_complete(&mut self) {
        if self.is_complete() {
            self.replies.close();
        }
    }

    /// Returns whether all expected members have answered, declined, died or left.
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// Returns the members that were live and matched the query when it was sent. Without a
    /// metadata filter, all members that [`Query::nodes`] names are included.
    pub fn expected(&self) -> impl Iterator<Item = &str> {
        self.expected.iter().map(String::as_str)
    }

    /// Returns the expected members that have not yet answered (acked, for a [ping](Query::ping)),
    /// declined, died or left.
    pub fn missing(&self) -> impl Iterator<Item = &str> {
        self.missing.keys().map(String::as_str)
    }

    /// Returns the members that have acked.
    pub fn acked(&self) -> impl Iterator<Item = &str> {
        self.acked.iter().map(String::as_str)
    }

    /// Returns the members that have answered.
    pub fn answered(&self) -> impl Iterator<Item = &str> {
        self.answered.iter().map(String::as_str)
    }

    /// Returns the members that declined, with their reasons.
    pub fn declined(&self) -> impl Iterator<Item = (&str, Decline)> {
        self.declined.iter().map(|(name, why)| (name.as_str(), *why))
    }

    /// Returns the expected members that died or left before they answered, as reported by
    /// [`Reply::Gone`]. A late answer is possible.
    pub fn gone(&self) -> impl Iterator<Item = (&str, MemberState)> {
        self.gone.iter().map(|(name, state)| (name.as_str(), *state))
    }

    /// Returns the number of replies that were dropped because the buffer was full.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Relaxed)
    }
}

impl Stream for Answers {
    type Item = Reply;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Reply>> {
        let answers = self.get_mut();
        if answers.is_over {
            return Poll::Ready(None);
        }
        let reply = ready!(answers.poll_reply(context));
        match &reply {
            Some(reply) => answers.record(reply),
            None => {
                // The timeout may have passed while members were missing.
                answers.replies.close();
                answers.is_over = true;
            }
        }
        Poll::Ready(reply)
    }
}

impl fmt::Debug for Answers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers")
            .field("expected", &self.expected)
            .field("acked", &self.acked)
            .field("answered", &self.answered)
            .field("declined", &self.declined)
            .field("gone", &self.gone)
            .finish_non_exhaustive()
    }
}

/// Waits until the members change or the timeout has passed.
async fn next_interruption(
    mut members: watch::Receiver<Members>,
    node: Arc<NodeContext>,
    until: Instant,
) -> Interruption {
    tokio::select! {
        biased;
        () = sleep_until(&node, until) => Interruption::Timeout,
        // An error means that the node has stopped, and then the replies end too.
        Ok(()) = members.changed() => Interruption::MembersChanged,
    }
}
