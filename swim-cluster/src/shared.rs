//! Data that is constant while a node runs, shared by its handles and its task.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::time::Instant;

use crate::access::Subnet;
use crate::discovery::Resolver;
use crate::keys::Keyholder;
use crate::queries::Patterns;

/// Settings and resources of a running node.
#[derive(Debug)]
pub(crate) struct NodeContext {
    pub(crate) name: String,
    pub(crate) cluster: String,
    pub(crate) local_addr: SocketAddr,
    pub(crate) advertise_addr: SocketAddr,
    pub(crate) allow: Vec<Subnet>,
    pub(crate) max_members: usize,
    pub(crate) started_at: Instant,
    pub(crate) runtime: tokio::runtime::Handle,
    /// Whether that runtime serves only the node.
    pub(crate) has_own_thread: bool,
    /// Resolves the names of seeds.
    pub(crate) resolver: Resolver,
    /// Compiles the metadata patterns of queries.
    pub(crate) patterns: Patterns,
    /// The encryption keys, if the node has any.
    #[cfg_attr(not(feature = "seal"), expect(dead_code, reason = "there are never any"))]
    pub(crate) keys: Option<Arc<Keyholder>>,
}

impl NodeContext {
    /// Creates the span for the log events of the node's tasks.
    pub(crate) fn span(&self) -> tracing::Span {
        tracing::info_span!("agent", name = %self.name.escape_debug())
    }
}
