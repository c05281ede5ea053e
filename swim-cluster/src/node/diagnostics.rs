//! State of a node, and how it reaches other members.

use std::net::SocketAddr;

use swim_core::MemberId;

use crate::calls::Command;
use crate::diagnostics::shortage::ShortageLog;
use crate::diagnostics::{Contact, Incident, Info, RoundTrip};
use crate::error::{RoundTripError, Stopped};
use crate::node::Node;
use crate::state::data_dir::DataDir;
use crate::state::event_record::EventRecord;

impl DataDir {
    /// Returns the handle whose trouble this node reports.
    pub fn of(node: &Node) -> Self {
        node.context.data_dir.clone()
    }
}

impl EventRecord {
    /// Returns the record of a node with a data directory.
    pub fn of(node: &Node) -> Option<Self> {
        node.context.event_record.clone()
    }
}

/// # Diagnostics
impl Node {
    /// Returns the state and the counters of the node.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn info(&self) -> Result<Info, Stopped> {
        self.send_command(Command::Info).await
    }

    /// Returns how a member can be reached. The result is an empty [`Contact`] if the name is
    /// unknown. O(1).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn contact(&self, name: impl Into<String>) -> Result<Contact, Stopped> {
        Ok(self.contacts(vec![name.into()]).await?.pop().unwrap_or_default())
    }

    /// Returns how these members can be reached, in the order of `names`. An unknown name gets an
    /// empty [`Contact`]. Each name costs O(1) in the node's task, so request only the names that
    /// you need.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn contacts(&self, names: Vec<String>) -> Result<Vec<Contact>, Stopped> {
        let ids = names.into_iter().map(MemberId);
        self.call(|core, now| ids.map(|id| core.contact(now, &id)).collect()).await
    }

    /// Returns the stored incidents of a member, the latest first. The node stores at most 16 per
    /// member, and 4,096 in total. The history outlives the member's record.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn history(&self, name: impl Into<String>) -> Result<Vec<Incident>, Stopped> {
        let name = name.into();
        self.call(move |core, _| core.history(&name)).await
    }

    /// Returns the last address of a member that was live before this node restarted and has not
    /// been seen since. Returns `None` for other members, and without a data directory. O(log n).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn missing(&self, name: impl Into<String>) -> Result<Option<SocketAddr>, Stopped> {
        let name = name.into();
        self.call(move |core, _| core.missing(&name)).await
    }

    /// Returns the members that were pruned without an event, and perhaps other pruned ones.
    #[doc(hidden)]
    pub async fn pruned(&self) -> Result<Vec<String>, Stopped> {
        self.call(|core, _| core.pruned()).await
    }

    /// Returns all [`missing`](Self::missing) members with their last addresses, and the snapshot
    /// of the same moment.
    #[doc(hidden)]
    pub async fn all_missing(
        &self,
    ) -> Result<(Vec<(String, SocketAddr)>, crate::Members), Stopped> {
        self.call(|core, _| (core.all_missing(), core.members().clone())).await
    }

    /// Returns the latest suspicions, deaths, name conflicts and removals of all members, and all
    /// events of this node. Returns at most `most` incidents, the latest first. O(4,096).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn accusations(&self, most: usize) -> Result<Vec<Incident>, Stopped> {
        self.call(move |core, _| core.accusations(most)).await
    }

    /// Returns the round-trip time between two members. It is measured if this node is one of them,
    /// and estimated from network coordinates otherwise. Coordinates arrive with acks. In a cluster
    /// of `n` members, the coordinate of each member arrives about once in `8 * n` probe intervals.
    /// O(1).
    ///
    /// # Errors
    /// A name is unknown, both names are the same, no measurement or coordinate has arrived so far,
    /// coordinates are switched off, or the node has stopped.
    pub async fn round_trip(
        &self,
        from: impl Into<String>,
        to: impl Into<String>,
    ) -> Result<RoundTrip, RoundTripError> {
        let (from, to) = (MemberId(from.into()), MemberId(to.into()));
        self.call(move |core, _| core.round_trip(&from, &to)).await?
    }

    /// Returns the log of shortages, to which the other parts of the program `swim` add theirs.
    #[doc(hidden)]
    pub fn shortages(&self) -> &ShortageLog {
        &self.context.shortages
    }
}
