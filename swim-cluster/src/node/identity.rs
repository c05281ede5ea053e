//! The start of a node, and its name and addresses.

use std::net::SocketAddr;

use tokio::runtime::Handle;

use crate::builder::NodeBuilder;
use crate::node::Node;
use crate::util::lock;

/// # Start, name and addresses
impl Node {
    /// Returns the settings of a new node, over UDP and TCP with the protobuf wire format.
    pub fn builder() -> NodeBuilder {
        NodeBuilder::default()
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

    /// Returns the runtime on which the node runs. A task that blocks it also blocks the node.
    pub fn runtime(&self) -> &Handle {
        &self.context.runtime
    }

    /// Returns the members that were live before the restart, once; for the handlers of `swim`.
    #[doc(hidden)]
    pub fn take_stored_members(&self) -> Vec<(String, SocketAddr)> {
        std::mem::take(&mut lock(&self.context.stored_members))
    }

    /// Returns the place of this start in the history of the data directory.
    #[doc(hidden)]
    pub fn run(&self) -> crate::util::run::Run {
        self.context.run
    }
}
