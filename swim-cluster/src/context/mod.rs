//! Settings and resources that the handles of a node share with its task.

pub(crate) mod group_calls;
pub(crate) mod patterns;
pub(crate) mod tasks;
pub(crate) mod watchers;

use std::any::Any;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};

use swim_node::stored::{Standing, Stored};
use tokio::time::Instant;

use crate::access::Subnet;
use crate::context::group_calls::GroupCalls;
use crate::context::patterns::Patterns;
use crate::diagnostics::shortage::ShortageLog;
use crate::discovery::Resolver;
use crate::error::stop_cause::StopCause;
use crate::keys::Keyholder;
use crate::state::data_dir::DataDir;
use crate::state::event_record::EventRecord;
use crate::util::run::Run;

/// A fault of a custom transport, for the log and the conformance test.
pub(crate) const NO_SIGNATURES: &str = "the transport has `authenticated_names`, but its `sign` \
    returns `None`, so members drop this node's keys and events: implement `sign` and `verify`";

/// Settings and resources of a running node.
#[derive(Debug)]
pub(crate) struct NodeContext {
    pub(crate) name: String,
    pub(crate) cluster: String,
    /// Changes if the node follows its host to another address.
    pub(crate) local_addr: Mutex<SocketAddr>,
    #[cfg(feature = "kv")]
    pub(crate) copies: tokio::sync::watch::Receiver<swim_kv::Copies>,
    /// The members that were live before the restart, until a handle takes them.
    pub(crate) stored_members: Mutex<Vec<(String, SocketAddr)>>,
    pub(crate) run: Run,
    /// A node without a directory has one too, because its catalog may store files.
    pub(crate) data_dir: DataDir,
    /// `None` without a data directory.
    pub(crate) event_record: Option<EventRecord>,
    /// The turn among the callers that wait for room for an event.
    pub(crate) event_senders: tokio::sync::Mutex<()>,
    /// Changes when members drop requests that this node handles. The first handler creates it.
    pub(crate) dropped_requests: OnceLock<tokio::sync::watch::Sender<()>>,
    pub(crate) group_calls: Mutex<GroupCalls>,
    pub(crate) allow: Vec<Subnet>,
    pub(crate) max_members: usize,
    /// Whether the settings allow watches.
    pub(crate) crash_evidence: bool,
    /// Whether the transport has the fault [`NO_SIGNATURES`].
    pub(crate) lacks_signatures: bool,
    pub(crate) started_at: Instant,
    /// Set when the driver handles no more input.
    pub(crate) stop_cause: OnceLock<StopCause>,
    pub(crate) runtime: tokio::runtime::Handle,
    /// Whether that runtime serves only the node.
    pub(crate) has_own_thread: bool,
    /// The seeds, which include the one for multicast DNS.
    pub(crate) seeds: tokio::sync::watch::Sender<Vec<String>>,
    pub(crate) discovery_seed: Option<String>,
    /// Resolves the names of seeds.
    pub(crate) resolver: Resolver,
    pub(crate) shortages: ShortageLog,
    /// Compiles the metadata patterns of queries.
    pub(crate) patterns: Patterns,
    /// The encryption keys, if the node has any.
    #[cfg_attr(not(feature = "seal"), expect(dead_code, reason = "there are never any"))]
    pub(crate) keys: Option<Arc<Keyholder>>,
    /// Keeps the record of `seeded_starts` alive.
    pub(crate) _seeded_start: Option<Arc<dyn Any + Send + Sync>>,
}

/// Returns the members that were live before the restart.
pub(crate) fn stored_members(stored: Option<&Stored>) -> Vec<(String, SocketAddr)> {
    let members = stored.into_iter().flat_map(|stored| &stored.members);
    let live = members.filter(|(_, place)| place.standing == Standing::Live && !place.is_missing());
    live.map(|(name, place)| (name.clone(), place.address)).collect()
}

impl NodeContext {
    /// Creates the span for the log events of the node's tasks.
    pub(crate) fn span(&self) -> tracing::Span {
        tracing::info_span!("agent", name = &*self.name)
    }
}

#[cfg(test)]
mod tests {
    use swim_node::stored::Place;

    use super::*;

    #[test]
    fn missing_member_does_not_fail_at_each_restart() {
        let (mut stored, address) = (Stored::default(), ([10, 0, 0, 1], 7946).into());
        for (name, since) in [("live", 7), ("missing", u64::MAX - 7)] {
            stored.members.insert(name.to_owned(), Place::new(address, Standing::Live, since));
        }
        assert_eq!(stored_members(Some(&stored)), [("live".to_owned(), address)]);
    }
}
