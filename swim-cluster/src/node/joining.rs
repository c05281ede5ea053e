//! Joins, and the removal of other members.

use swim_core::{MemberId, MemberState};

use crate::calls::command::Command;
use crate::context::tasks::run_on;
use crate::error::{ForceLeaveError, JoinError, Joined, Stopped};
use crate::node::Node;

/// # Join, and remove other members
impl Node {
    /// Waits until the node has received the member list and another member has reached it. Without
    /// [seeds](crate::NodeBuilder::join), it returns at once. The exception is a restart with a
    /// [data directory](crate::NodeBuilder::data_dir): it then waits up to ten seconds for the members
    /// from before, and for as long as one of them cannot read its packets.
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
    /// A [provisional address](crate::NodeBuilder::bind) follows the new seeds. A node that
    /// [must stay on loopback](crate::NodeBuilder::allow_plaintext) asks no seed elsewhere.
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
}
