//! Joins, and the removal of other members.

use std::time::Duration;

use swim_core::{MemberId, MemberState};
use swim_transport::CertificateProblem;
use tokio::time::Instant;

use crate::calls::command::Command;
use crate::context::tasks::{run_on, sleep_until};
use crate::diagnostics::Info;
use crate::error::{ForceLeaveError, JoinError, Joined, NotJoined, Stopped};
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
    /// it waiting too, so prefer [`joined_within`](Self::joined_within), which names the cause. The
    /// call also waits while the node waits on loopback for an address, and while the cluster
    /// rejects a node that has joined before. Cancel safe.
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn joined(&self) -> Result<(), Stopped> {
        let mut ready = self.outputs.ready.clone();
        ready.wait_for(|is_ready| *is_ready).await.map_err(|_| Stopped)?;
        // A node whose runtime has ended leaves the last value behind.
        if self.commands.is_closed() { Err(Stopped) } else { Ok(()) }
    }

    /// Like [`joined`](Self::joined), with a time limit. Allow more than ten seconds, which the
    /// first seed of a cluster waits for the others.
    ///
    /// # Errors
    /// The node has stopped, or the time is over. The error then names the cause, such as a wrong
    /// key, and the node goes on trying.
    pub async fn joined_within(&self, limit: Duration) -> Result<(), NotJoined> {
        let Some(deadline) = Instant::now().checked_add(limit) else {
            return Ok(self.joined().await?);
        };
        tokio::select! {
            biased;
            joined = self.joined() => return Ok(joined?),
            () = sleep_until(&self.context, deadline) => {}
        }
        let info = self.info().await?;
        if info.ready { Ok(()) } else { Err(NotJoined::TimedOut { limit, why: obstacle(&info) }) }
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
        let (id, client) = (MemberId(name.into()), self.client.clone());
        let removal = self.call(move |core, now| {
            let member = id.as_str();
            let is_listed = core.protocol().record(member).is_some();
            let removals = core.protocol().stats().removals;
            let state = core.force_leave(now, &id, prune)?;
            // The repeated removal of an unlisted member is an error.
            let is_change = !is_listed || core.protocol().stats().removals > removals;
            if is_change && let Some(client) = client.as_deref() {
                tracing::info!(member, prune, client, "member is forced to leave");
            }
            Ok(state)
        });
        removal.await?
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

/// Returns why a join is not complete.
fn obstacle(info: &Info) -> String {
    const NAMED_SEEDS: usize = 8;
    if info.leaving {
        "the node is leaving".to_owned()
    } else if let Some(CertificateProblem::Rejected(why)) = &info.certificate_problem {
        why.clone()
    } else if let Some(awaited) = &info.awaited_address {
        format!("the node waits for {awaited}")
    } else if let Some(unreached) = &info.unreached {
        unreached.to_string()
    } else if info.unreadable_by.count > 0 {
        let names = &info.unreadable_by;
        format!("former members cannot read this node's packets ({names}): check its key")
    } else if !info.unanswered_seeds.is_empty() {
        let seeds = info.unanswered_seeds.iter().take(NAMED_SEEDS).map(ToString::to_string);
        let seeds = Vec::from_iter(seeds).join("; ");
        match info.unanswered_seeds.len().saturating_sub(NAMED_SEEDS) {
            0 => seeds,
            more => format!("{seeds}; {more} more seeds have not answered"),
        }
    } else if !info.joined {
        "no seed has answered yet".to_owned()
    } else if info.members_missing.count > 0 && info.counts.alive + info.counts.suspect <= 1 {
        format!("no member from before the restart has answered yet: {}", info.members_missing)
    } else if info.reached && info.members_missing.count > 0 {
        format!("members from before the restart have not answered yet: {}", info.members_missing)
    } else {
        "no member has confirmed yet that it reaches this node".to_owned()
    }
}
