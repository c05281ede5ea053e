//! Snapshots of the members, and their events.

use swim_node::Members;
use tokio::sync::watch;

use crate::calls::command::Command;
use crate::error::Stopped;
use crate::events::EventStream;
use crate::node::Node;

/// # Read the members and their events
impl Node {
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

    /// Returns a snapshot, and all events after it. No event is lost between the two, and the
    /// snapshot does not include the changes that those events report.
    ///
    /// Standby and isolation change the members without an event. So use [`watch`](Self::watch) to
    /// keep a ring or a copy of the list current.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn members_and_events(&self) -> Result<(Members, EventStream), Stopped> {
        self.send_command(Command::Subscribe).await
    }
}
