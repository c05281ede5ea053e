//! The HTTP server of both listeners. It limits what a client can take before its token is read:
//! connections, time and memory.

pub(crate) mod connection;
mod host;
mod listener;
#[cfg(target_os = "linux")]
mod sock_diag;
pub(crate) mod sockets;
#[cfg(target_os = "linux")]
mod tcp_table;
#[cfg(unix)]
mod unix_socket;
#[cfg(target_os = "linux")]
mod users;
#[cfg(target_os = "linux")]
mod vanished;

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
use tokio::io::{AsyncRead, AsyncWrite};

use listener::{Accept, LimitedListener};

/// Maximum bytes of the URL and the headers of a request. A URL can have 64 KiB.
const MAX_HEAD: usize = 80 << 10;

/// Serves requests until `stop`, and then completes the open responses. `dropped` counts the
/// connections that were closed at a limit.
pub(crate) async fn serve(
    sockets: impl Accept<Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static>,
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
        let (stream, peer) = tokio::select! {
            accepted = listener.accept() => accepted,
            () = &mut stop => break,
        };
        let routes = TowerToHyperService::new(router.clone());
        let (progress, input_end) = (stream.progress.clone(), stream.input_end.clone());
        let service = service_fn(move |mut request: hyper::Request<_>| {
            request.extensions_mut().insert(progress.clone());
            request.extensions_mut().insert(input_end.clone());
            request.extensions_mut().insert(peer);
            routes.call(request)
        });
        let stream = TokioIo::new(stream);
        let connection = http1::Builder::new()
            .half_close(true)
            .max_buf_size(MAX_HEAD)
            .serve_connection(stream, service);
        // An error concerns only this client.
        tokio::spawn(boxed(open.watch(connection)));
    }
    drop(listener);
    open.shutdown().await;
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use axum::Extension;
    use axum::body::Body;
    use axum::response::Response;
    use axum::response::sse::Event;
    use axum::routing::get;
    use futures_util::{StreamExt as _, stream};
    use swim_util::input_end::InputEnd;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
    use tokio::sync::mpsc;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::auth::Peer;
    use crate::response::event_stream;

    const SECOND: Duration = Duration::from_secs(1);

    impl Accept for mpsc::UnboundedReceiver<DuplexStream> {
        type Stream = DuplexStream;

        async fn accept(&mut self) -> (DuplexStream, Peer) {
            let Some(stream) = self.recv().await else { return pending().await };
            (stream, Peer::ADMITTED)
        }
    }

    /// More events than a task may take in one turn.
    const BACKLOG: usize = 500;

    async fn events(Extension(input_end): Extension<InputEnd>) -> Response {
        let past = stream::iter(0..BACKLOG).then(async |_| {
            tokio::task::consume_budget().await;
            Event::default().data("past")
        });
        event_stream(past.chain(stream::pending()), input_end)
    }

    /// Starts a server for one connection at a time. Returns a function that connects to it.
    fn server() -> impl Fn() -> DuplexStream {
        let part = || Ok::<_, std::io::Error>("x".repeat(2_000));
        let router = Router::new()
            .route("/short", get(async || "ok"))
            .route("/long", get(async move || part().unwrap()))
            .route("/stream", get(async move || Body::from_stream(stream::iter([part()]))))
            .route("/slow", get(|| sleep(10 * SECOND)))
            .route("/events", get(events))
            .route("/never", get(pending::<()>));
        let (clients, listener) = mpsc::unbounded_channel();
        tokio::spawn(serve(listener, router, 1, Arc::default(), pending()));
        move || {
            let (server, client) = duplex(1_000);
            clients.send(server).unwrap();
            client
        }
    }

    fn request(path: &str) -> String {
        format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n")
    }

    async fn ask(client: &mut DuplexStream) {
        client.write_all(request("/short").as_bytes()).await.unwrap();
        let mut response = Vec::with_capacity(1_000);
        client.read_buf(&mut response).await.unwrap();
        assert!(response.starts_with(b"HTTP/1.1 200"), "{response:?}");
    }

    /// Returns the seconds until the server closes. An empty write is no progress.
    async fn seconds_until_closed(client: &mut DuplexStream) -> u64 {
        let start = Instant::now();
        sleep(SECOND / 2).await;
        while client.write(&[]).await.is_ok() {
            sleep(SECOND).await;
        }
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn connection_stays_130_seconds_between_requests() {
        let mut client = server()();
        for pause in [60, 90, 120, 129, 0] {
            ask(&mut client).await;
            sleep(pause * SECOND).await;
        }
        assert_eq!(seconds_until_closed(&mut client).await, 130);
    }

    #[tokio::test(start_paused = true)]
    async fn connection_stays_after_a_slowly_read_response() {
        for path in ["/long", "/stream"] {
            let mut client = server()();
            client.write_all(request(path).as_bytes()).await.unwrap();
            sleep(50 * SECOND).await;
            client.read_exact(&mut [0; 2_000]).await.unwrap();
            assert_eq!(seconds_until_closed(&mut client).await, 130, "{path}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_exchange_ends_within_a_minute() {
        for (text, seconds) in [
            ("GET /sh".to_owned(), 3),
            (request("/long"), 60),
            (request("/stream"), 60),
            (request("/never"), 60),
            (request("/short") + &request("/long"), 60),
            (request("/short") + &request("/never"), 60),
        ] {
            let mut client = server()();
            ask(&mut client).await;
            sleep(10 * SECOND).await;
            client.write_all(text.as_bytes()).await.unwrap();
            assert_eq!(seconds_until_closed(&mut client).await, seconds, "{text}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn half_closed_client_gets_all_answers() {
        for delay in [Duration::ZERO, 5 * SECOND] {
            for paths in [&["/slow"][..], &["/events"], &["/slow", "/long", "/events"]] {
                let (mut client, mut text) = (server()(), String::new());
                for path in paths {
                    client.write_all(request(path).as_bytes()).await.unwrap();
                    sleep(delay / 5).await;
                }
                sleep(delay).await;
                client.shutdown().await.unwrap();
                let start = Instant::now();
                client.read_to_string(&mut text).await.unwrap();
                assert_eq!(text.matches("HTTP/1.1 200").count(), paths.len(), "{paths:?}");
                let events = if paths.contains(&"/events") { BACKLOG } else { 0 };
                assert_eq!(text.matches("data: past").count(), events, "{paths:?}");
                assert!(start.elapsed() <= 10 * SECOND, "{paths:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_closes_for_a_new_client() {
        let connect = server();
        let mut idle = connect();
        ask(&mut idle).await;
        sleep(10 * SECOND).await;
        let start = Instant::now();
        ask(&mut connect()).await;
        assert!(start.elapsed() < SECOND);
        assert_eq!(seconds_until_closed(&mut idle).await, 0);
    }
}
