//! Runs the HTTP API of the program.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use axum::middleware;
use futures_util::FutureExt as _;
use swim_cluster::swim_transport::internal::boxed;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time;

use crate::error::ApiError;
pub use crate::http::sockets::BoundSocket;
use crate::http::sockets::Sockets;
use crate::{Admin, http, routes};

/// Maximum number of open connections at all addresses, event streams and queries included.
const MAX_CONNECTIONS: usize = 128;
/// Time limit for open responses after the agent has left.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The task that serves the HTTP API. It accepts no connection after this is dropped.
pub struct Server {
    task: JoinHandle<()>,
    stop: oneshot::Sender<()>,
}

impl Server {
    /// Starts to serve requests.
    ///
    /// # Errors
    /// The runtime cannot use the sockets.
    pub fn start(admin: Admin, bound: Vec<BoundSocket>) -> io::Result<Self> {
        let shortages = admin.node.shortages().clone();
        let sockets = Sockets::new(bound, &admin.settings.access.borrow(), shortages)?;
        let dropped = Arc::clone(&admin.connections_dropped);
        let admin = Arc::new(admin);
        let router = routes::router()
            .fallback(unknown_path)
            .layer(middleware::from_fn_with_state(Arc::clone(&admin), routes::authenticate))
            .with_state(admin);
        let (stop, stopped) = oneshot::channel();
        let serving = http::serve(sockets, router, MAX_CONNECTIONS, dropped, stopped.map(drop));
        Ok(Self { task: tokio::spawn(boxed(serving)), stop })
    }

    /// Stops the server when the open responses are complete. Event streams end with the agent.
    pub async fn finish(self) {
        drop(self.stop);
        // A client that reads too slowly loses its response.
        let _ = time::timeout(SHUTDOWN_TIMEOUT, self.task).await;
    }
}

async fn unknown_path(uri: Uri) -> ApiError {
    ApiError::not_found(format!("there is no path {}", uri.path()))
}
