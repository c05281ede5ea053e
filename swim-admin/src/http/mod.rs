//! The HTTP server of both listeners. It limits what a client can take before its token is read:
//! connections, time and memory.

pub(crate) mod connection;
mod host;
mod listener;
pub(crate) mod sockets;
#[cfg(unix)]
mod unix_socket;
#[cfg(target_os = "linux")]
mod vanished;

use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use axum::{Router, middleware};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::server::graceful::GracefulShutdown;
use hyper_util::service::TowerToHyperService;
use swim_cluster::swim_transport::internal::boxed;

use listener::LimitedListener;
use sockets::Sockets;

/// Maximum bytes of the URL and the headers of a request. A URL can have 64 KiB.
const MAX_HEAD: usize = 80 << 10;

/// The address of a request's client. `None` on a Unix socket.
#[derive(Clone, Copy)]
pub(crate) struct ClientAddress(pub(crate) Option<IpAddr>);

/// Serves requests until `stop`, and then completes the open responses. `dropped` counts the
/// connections that were closed at a limit.
pub(crate) async fn serve(
    sockets: Sockets,
    router: Router,
    max_connections: usize,
    dropped: Arc<AtomicU64>,
    stop: impl Future<Output = ()>,
) {
    let router = router
        .layer(middleware::from_fn(host::require_host))
        .layer(middleware::from_fn(connection::record_progress));
    let mut listener = LimitedListener::new(sockets, max_connections, dropped);
    let (open, mut stop) = (GracefulShutdown::new(), pin!(stop));
    loop {
        let (stream, address) = tokio::select! {
            accepted = listener.accept() => accepted,
            () = &mut stop => break,
        };
        let (routes, progress) =
            (TowerToHyperService::new(router.clone()), stream.progress.clone());
        let service = service_fn(move |mut request: hyper::Request<_>| {
            request.extensions_mut().insert(progress.clone());
            request.extensions_mut().insert(ClientAddress(address));
            routes.call(request)
        });
        let stream = TokioIo::new(stream);
        let connection =
            http1::Builder::new().max_buf_size(MAX_HEAD).serve_connection(stream, service);
        // An error concerns only this client.
        tokio::spawn(boxed(open.watch(connection)));
    }
    drop(listener);
    open.shutdown().await;
}
