//! The handle of a running node.

mod diagnostics;
pub(crate) mod leader;
mod metadata;
mod queries;
mod requests;
pub(crate) mod weak;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use swim_core::{MemberId, MemberState};
use swim_node::extension::{Context, Extension};
use swim_node::{Members, NodeCore};
use swim_transport::internal::{BoxFuture, boxed};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tracing::Instrument as _;

use crate::builder::NodeBuilder;
use crate::driver::Outputs;
use crate::driver::command::{Command, reply_with};
use crate::error::{ForceLeaveError, JoinError, Joined, Stopped};
use crate::events::EventStream;
use crate::handler_call;
use crate::internal::lock;
use crate::shared::NodeContext;
use crate::stop_cause::StopCause;
use crate::tasks::run_on;

/// A running node. Clones are handles to the same node; cloning is cheap.
///
/// ```
/// # use swim_cluster::{Node, Query};
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let node = Node::builder().name("web-1").join(["10.0.0.1:7946"]).spawn().await?;
/// node.handle_queries("load", async |_query| Ok("0.7".into()));
/// // Until the join is done, the node may know only itself.
/// node.joined().await?;
/// let mut members = node.watch();
/// while members.changed().await.is_ok() && members.borrow_and_update().live_count() > 1 {
///     println!("{} live members", members.borrow().live_count());
/// }
/// node.leave().await?;
/// # Ok(())
/// # }
/// ```
///
/// Call [`leave`](Self::leave) before you exit. When the last handle is dropped, the node stops at
/// once without a leave message, and the other members report a failure. Event streams and watches
/// do not keep the node running.
///
/// The methods work on any thread, also without Tokio. No value that they return can block the
/// node, except a [`watch`](Self::watch) in a seeded test. A
/// [function that runs in the node's task](crate#your-code-in-the-node) can.
#[derive(Clone)]
#[must_use = "a node stops when its last handle is dropped"]
pub struct Node {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) outputs: Outputs,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("name", &self.name())
            .field("cluster", &self.cluster())
            .field("local_addr", &self.local_addr())
            .field("advertise_addr", &self.advertise_addr())
            .finish_non_exhaustive()
    }
}

/// Local state. None of these methods waits.
impl Node {
    /// Returns the settings of a new node, over UDP and TCP with the protobuf wire format.
    pub fn builder() -> NodeBuilder {
        NodeBuilder::default()
    }

    /// Returns the runtime on which the node runs. A task that blocks it also blocks the node.
    pub fn runtime(&self) -> &Handle {
        &self.context.runtime
    }

    /// Returns the name of the node.
    pub fn name(&self) -> &str {
        &self.context.name
    }

    /// Returns the name of the cluster.
    pub fn cluster(&self) -> &str {
        &self.context.cluster
    }

    /// Returns the bound address, with the real port.
    pub fn local_addr(&self) -> SocketAddr {
        *lock(&self.context.local_addr)
    }

    /// Returns the address that other members send to. If the node has chosen it, it changes when
    /// the host gets another one.
    pub fn advertise_addr(&self) -> SocketAddr {
        self.outputs.members.borrow().local().address
    }

    /// Returns the members that were live before the restart, once; for the handlers of `swim`.
    #[doc(hidden)]
    pub fn take_stored_members(&self) -> Vec<(String, SocketAddr)> {
        std::mem::take(&mut lock(&self.context.stored_members))
    }

    /// Returns the place of this start in the history of the data directory.
    #[doc(hidden)]
    pub fn run(&self) -> crate::internal::run::Run {
        self.context.run
    }

    /// Returns a snapshot of all members. Until the node has [joined](Self::joined), it may know
    /// only itself. After the node has stopped, this is its last snapshot. O(1).
    pub fn members(&self) -> Members {
        self.outputs.members.borrow().clone()
    }

    /// Returns a receiver that is notified of each change of a member.
    ///
    /// Another thread updates the receiver, so it shows a change a moment after
    /// [`members`](Self::members) does. A borrow that is held for long never blocks the node. It
    /// blocks this receiver and its clones, also their further borrows, and delays other receivers
    /// once by about 100 ms.
    ///
    /// **Seeded tests are the exception**, because they must replay. A node with a
    /// [`seed`](crate::Options::seed) on the program's single-threaded runtime updates its receivers
    /// on that runtime. A borrow across an `await` then deadlocks, so clone the snapshot.
    pub fn watch(&self) -> watch::Receiver<Members> {
        self.outputs.watchers.subscribe()
    }

    /// Returns the events from now on.
    pub fn events(&self) -> EventStream {
        self.events_with_backlog(0)
    }

    /// Returns the last `most` events (at most 512) and all later ones, each once. A reader that is
    /// too slow gets [`Missed`](crate::EventItem::Missed) in place of the events that it lost.
    ///
    /// ```
    /// # async fn example(node: swim_cluster::Node) {
    /// let mut events = node.events_with_backlog(20);
    /// while let Some(item) = events.next().await {
    ///     println!("{item:?}");
    /// }
    /// # }
    /// ```
    pub fn events_with_backlog(&self, most: usize) -> EventStream {
        let log = self.outputs.events.clone();
        let position = log.before_end(most);
        EventStream::new(log, position)
    }

    /// Returns the events from a [`position`](EventStream::position) on, for a reader that was
    /// interrupted. Events that are no longer stored are reported as one
    /// [`Missed`](crate::EventItem::Missed). A position in the future stands for the next event.
    pub fn events_from(&self, position: u64) -> EventStream {
        let log = self.outputs.events.clone();
        let position = log.clamp(position);
        EventStream::new(log, position)
    }
}

/// Membership: joining, leaving, and removing others.
impl Node {
    /// Waits until the node has received the member list and another member has reached it. Without
    /// [seeds](NodeBuilder::join), it returns at once. The exception is a restart with a
    /// [data directory](NodeBuilder::data_dir): it then waits up to ten seconds for the members
    /// from before.
    ///
    /// A node that is a seed itself starts the cluster if no other seed answers for ten seconds.
    /// Any other node waits until a seed answers. A name conflict or an unreachable address keeps
    /// it waiting, so you may want a timeout. [`Info::unreached`] has the reason. The call also
    /// waits while the node waits on loopback for an address, and while the cluster rejects a node
    /// that has joined before. Cancel safe.
    ///
    /// [`Info::unreached`]: crate::diagnostics::Info::unreached
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn joined(&self) -> Result<(), Stopped> {
        let mut ready = self.outputs.ready.clone();
        ready.wait_for(|is_ready| *is_ready).await.map_err(|_| Stopped)?;
        // A node whose runtime has ended leaves the last value behind.
        if self.commands.is_closed() { Err(Stopped) } else { Ok(()) }
    }

    /// Returns a snapshot, and all events after it. No change is in both, and none is in neither.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn members_and_events(&self) -> Result<(Members, EventStream), Stopped> {
        self.send_command(Command::Subscribe).await
    }

    /// Joins through `addresses`, each a [`Seed`](crate::Seed). Returns as soon as one of them has
    /// answered and its view is merged. The result is the number of addresses that have answered.
    ///
    /// Names are resolved first, each for at most ten seconds. A join of the node's own cluster is
    /// harmless and synchronizes the views. Seeds of the builder are tried independently.
    ///
    /// The node asks up to 48 addresses at a time, and those of one name in groups of eight. The
    /// others wait for their turn, so each 48 silent hosts can delay the call by 20 seconds.
    ///
    /// # Errors
    /// The error has a reason for each address. It is returned as soon as the requests to all
    /// addresses have failed, or else after five seconds of retries. That time counts from the turn
    /// of the last address. The node does not retry after that.
    pub async fn join(&self, addresses: Vec<String>) -> Result<usize, JoinError> {
        Ok(self.join_through(addresses, false).await?.answered)
    }

    /// Joins through all of `addresses`. Returns when each has answered or failed, or after the
    /// timeout of [`join`](Self::join). The result lists the addresses that did not answer.
    ///
    /// # Errors
    /// As [`join`](Self::join), if none of them answered.
    pub async fn join_all(&self, addresses: Vec<String>) -> Result<Joined, JoinError> {
        self.join_through(addresses, true).await
    }

    /// Replaces the seeds of [`NodeBuilder::join`](crate::NodeBuilder::join). The node asks the new
    /// ones until one answers, and keeps the members that it has. This does not wait for an answer.
    /// The same seeds, in any order, change nothing, so you can pass each result of your discovery.
    /// A [provisional address](crate::NodeBuilder::bind) follows the new seeds.
    ///
    /// # Errors
    /// The node has stopped. A seed that is invalid only counts as one that does not answer.
    pub async fn set_seeds(&self, mut seeds: Vec<String>) -> Result<(), Stopped> {
        seeds.extend(self.context.discovery_seed.clone());
        self.context.seeds.send_replace(seeds.clone());
        self.call(|core, now| core.set_seeds(now, seeds)).await
    }

    async fn join_through(&self, addresses: Vec<String>, all: bool) -> Result<Joined, JoinError> {
        if addresses.is_empty() {
            return Err(JoinError::NoAddress);
        }
        let resolver = self.context.resolver.clone();
        let resolve = async move { resolver.resolve_each(addresses).await };
        let targets = run_on(&self.context.runtime, resolve).await?;
        self.send_command(|reply| Command::Join { targets, all, reply }).await?
    }

    /// Removes another member for good. It becomes `left`: members stop probing it and do not try
    /// to rejoin through it after a restart. With `prune`, it also disappears from all lists.
    /// Returns the previous state at once, without waiting for other members. A member that is
    /// still alive refutes the removal within seconds, and one that restarts can join again.
    ///
    /// # Errors
    /// The name is unknown or that of this node, the node is leaving or has stopped, or its cluster
    /// rejects it. Nothing has changed.
    pub async fn force_leave(
        &self,
        name: impl Into<String>,
        prune: bool,
    ) -> Result<MemberState, ForceLeaveError> {
        let id = MemberId(name.into());
        Ok(self.call(move |core, now| core.force_leave(now, &id, prune)).await??)
    }

    /// Removes a failed member from the cluster and from all lists. This is
    /// [`force_leave`](Self::force_leave) with `prune`.
    ///
    /// # Errors
    /// As [`force_leave`](Self::force_leave).
    pub async fn prune(&self, name: impl Into<String>) -> Result<MemberState, ForceLeaveError> {
        self.force_leave(name, true).await
    }

    /// Leaves the cluster and stops the node, within five seconds or another
    /// [time limit](NodeBuilder::leave_timeout). Returns when the node's address is free again. A
    /// data directory that hangs can add five seconds, and the transport's shutdown one.
    ///
    /// The node first finishes what it has begun, and declines new requests and queries as
    /// [busy](crate::Decline::Busy):
    ///
    /// - Running handlers give their answers, and the node's own open requests get theirs.
    /// - The last write of keys reaches up to three members, which pass it on. Further writes fail
    ///   once no handler runs, and at the latest after about two thirds of the time limit.
    /// - The user events that it has sent reach another member. Further events and queries fail
    ///   from the same moment as writes.
    /// - Extensions end their [unfinished work](Extension::has_unfinished_work).
    /// - A join gets a second for its answer, and so do frames on links for their way.
    ///
    /// A node that has to wait for any of these goes into [standby](Self::set_standby) first, so that
    /// other members take over its keys and its lead. If you [drop the future](crate#cancellation),
    /// the leave goes on while a handle exists.
    ///
    /// **In a handler of [`handle_requests`](Self::handle_requests) or
    /// [`handle_queries`](Self::handle_queries), the call returns as soon as the leave has begun**,
    /// because the leave waits for that handler's answer. Wait for [`stopped`](Self::stopped)
    /// elsewhere before you exit. In a handler of [`on_request`](Self::on_request) or
    /// [`on_query`](Self::on_query), it returns when the node has stopped, and the asking member gets
    /// a failure in place of the answer.
    ///
    /// # Errors
    /// The node stopped before it had left.
    pub async fn leave(&self) -> Result<(), Stopped> {
        if handler_call::note_leave(&self.context) == Some(handler_call::OnLeave::Answer) {
            return self.start_stop(NodeCore::leave).await;
        }
        self.send_command(Command::Leave).await?;
        self.stopped().await;
        Ok(())
    }

    /// Stops the node without a leave and without a sign of a crash, because it will start again soon
    /// under the same name. It first finishes its work, like [`leave`](Self::leave). In a handler, it
    /// also returns at the same time as that.
    ///
    /// The other members take the stop for a pause: they suspect the node, and keep its services.
    /// They report it dead if it stays away for the [tolerated pause](NodeBuilder::tolerate_pause).
    /// Its other keys end with the restart.
    ///
    /// # Errors
    /// The node has already stopped.
    pub async fn stop_for_restart(&self) -> Result<(), Stopped> {
        let is_in_handler =
            handler_call::note_leave(&self.context) == Some(handler_call::OnLeave::Answer);
        self.start_stop(NodeCore::stop_for_restart).await?;
        if !is_in_handler {
            self.stopped().await;
        }
        Ok(())
    }

    /// Starts a stop that goes on even if the caller drops the last handle.
    async fn start_stop(&self, start: fn(&mut NodeCore, Instant)) -> Result<(), Stopped> {
        self.call(start).await?;
        let node = self.clone();
        self.context.runtime.spawn(boxed(async move { node.stopped().await }));
        Ok(())
    }

    /// Stops the node at once, without a leave message: the other members report a failure. Returns
    /// when the node's address is free again.
    pub async fn abort(&self) {
        // An error means that the node has already stopped.
        let _ = self.commands.send(Command::Shutdown).await;
        self.stopped().await;
    }

    /// Waits until the node has stopped and its address is free again.
    pub async fn stopped(&self) {
        let mut members = self.outputs.members.clone();
        while members.changed().await.is_ok() {}
    }

    /// Returns why the node has stopped, or `None` while it runs. The cause is known a moment before
    /// [`stopped`](Self::stopped) returns, and never changes.
    pub fn stop_cause(&self) -> Option<StopCause> {
        let is_task_gone = self.outputs.members.has_changed().is_err();
        self.context.stop_cause.get().copied().or(is_task_gone.then_some(StopCause::RuntimeEnded))
    }

    /// Calls a function with the [extension](NodeBuilder::extension) of type `E`, in the node's
    /// task. The function must not block. Returns `None` if the node has no such extension, or if
    /// the extension or the function has panicked.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn with_extension<E: Extension, R: Send + 'static>(
        &self,
        call: impl FnOnce(&mut E, &mut Context<'_>) -> R + Send + 'static,
    ) -> Result<Option<R>, Stopped> {
        self.call(|core, now| core.with_extension(now, call)).await
    }

    /// Starts the task of a handler, which ends with the node. `handler` is `None` if that has
    /// stopped already.
    fn spawn_handler(&self, handler: Option<BoxFuture<'static, ()>>) -> JoinHandle<()> {
        let mut members = self.outputs.members.clone();
        let task = async move {
            let Some(handler) = handler else { return };
            tokio::select! {
                biased;
                () = handler => {}
                () = async { while members.changed().await.is_ok() {} } => {}
            }
        };
        // A handler that blocks must not take the node's own thread.
        let callers = Handle::try_current().ok().filter(|_| self.context.has_own_thread);
        callers
            .as_ref()
            .unwrap_or(&self.context.runtime)
            .spawn(boxed(task.instrument(self.context.span())))
    }

    /// Calls the core in the node's task, and waits until the outputs of the call are passed on.
    pub(crate) async fn call<R: Send + 'static>(
        &self,
        call: impl FnOnce(&mut NodeCore, Instant) -> R + Send + 'static,
    ) -> Result<R, Stopped> {
        self.send_command(|reply| {
            Command::Call(Box::new(|core, now| reply_with(reply, call(core, now))))
        })
        .await
    }

    /// Sends a command to the node's task and waits for the reply.
    pub(crate) async fn send_command<R>(
        &self,
        command: impl FnOnce(oneshot::Sender<R>) -> Command,
    ) -> Result<R, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(command(reply)).await.map_err(|_| Stopped)?;
        answer.await.map_err(|_| Stopped)
    }
}
