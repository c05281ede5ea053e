//! Lets one hook serve both methods that open a stream.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::transport::Transport;

/// Opens the kind of stream that the node has asked for; for
/// [`Hooks::connect`](crate::Hooks::connect).
#[derive(Debug)]
pub struct Connector<'a, T> {
    pub(super) transport: &'a T,
    /// Set for the port for watches. It gets the names that the peer has proved there.
    pub(super) watch_names: Option<&'a mut Arc<[String]>>,
}

impl<T: Transport> Connector<'_, T> {
    /// Calls [`Transport::connect`] or [`Transport::open_watch`] of the inner transport.
    ///
    /// # Errors
    ///
    /// Those of that method.
    pub async fn connect(&mut self, to: SocketAddr) -> io::Result<T::Stream> {
        let Some(names) = &mut self.watch_names else { return self.transport.connect(to).await };
        let (stream, proved) = self.transport.open_watch(to).await?;
        **names = proved;
        Ok(stream)
    }

    /// Returns the inner transport.
    pub fn transport(&self) -> &T {
        self.transport
    }
}
