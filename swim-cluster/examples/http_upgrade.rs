//! A cluster on the application's only port: its traffic passes two routes of an axum server.
//!
//! Each stream is an HTTP connection that is upgraded, like a WebSocket. The datagrams to a peer
//! share one more such connection. Any client can use these routes, so protect them, or encrypt the
//! cluster's traffic with `NodeBuilder::seal`.
//!
//! `cargo run -p swim-cluster --features conformance --example http_upgrade`
//!
//! Each node needs its own IP. On macOS, first add 127.0.0.2 and 127.0.0.3 as aliases of `lo0`.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{ConnectInfo, Path, Request};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use bytes::BytesMut;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use swim_cluster::conformance::{self, Report};
use swim_cluster::swim_transport::{Oversize, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;

type Stream = TokioIo<Upgraded>;
type Datagram = (Vec<u8>, SocketAddr);

const QUEUE: usize = 256;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

struct HttpTransport {
    local: SocketAddr,
    peers: std::sync::Mutex<HashMap<SocketAddr, mpsc::Sender<Vec<u8>>>>,
    datagrams: Mutex<mpsc::Receiver<Datagram>>,
    streams: Mutex<mpsc::Receiver<(Stream, SocketAddr)>>,
}

impl Transport for HttpTransport {
    type Stream = Stream;

    fn local_addr(&self) -> SocketAddr {
        self.local
    }

    fn max_datagram(&self) -> usize {
        u16::MAX.into()
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), self.max_datagram())?;
        let mut peers = self.peers.lock().expect("no panic");
        if peers.get(&to).is_none_or(mpsc::Sender::is_closed) {
            peers.retain(|_, queue| !queue.is_closed());
            let (queue, frames) = mpsc::channel(QUEUE);
            tokio::spawn(write_datagrams(self.local, to, frames));
            peers.insert(to, queue);
        }
        // The datagram is lost if the queue is full.
        let _ = peers[&to].try_send([&(datagram.len() as u16).to_be_bytes(), datagram].concat());
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        let received = self.datagrams.lock().await.recv().await;
        let (datagram, from) = received.ok_or(io::ErrorKind::BrokenPipe)?;
        buf.clear();
        buf.extend_from_slice(&datagram);
        Ok(from)
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Stream> {
        request_upgrade(self.local, to, "/swim/stream").await
    }

    async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        Ok(self.streams.lock().await.recv().await.ok_or(io::ErrorKind::BrokenPipe)?)
    }

    fn needs_handshakes(&self) -> bool {
        true
    }

    /// Return false if a proxy accepts the connections for the application.
    fn reports_crashes(&self) -> bool {
        true
    }
}

async fn request_upgrade(local: SocketAddr, to: SocketAddr, path: &str) -> io::Result<Stream> {
    // The peer takes the source IP of the connection for that of its datagrams.
    let socket = if local.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.bind((local.ip(), 0).into())?;
    socket.set_nodelay(true)?;
    // This error keeps its kind, because `ConnectionRefused` confirms a crash.
    let tcp = TokioIo::new(socket.connect(to).await?);
    let request = Request::get(path)
        .header(header::HOST, to.to_string())
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, "swim");
    let request = request.body(Body::empty()).map_err(io::Error::other)?;
    let upgraded = async {
        let (mut client, connection) = hyper::client::conn::http1::handshake(tcp).await?;
        tokio::spawn(connection.with_upgrades());
        hyper::upgrade::on(client.send_request(request).await?).await
    };
    upgraded.await.map(TokioIo::new).map_err(io::Error::other)
}

fn grant_upgrade<F: Future + Send>(
    request: Request,
    serve: impl FnOnce(Stream) -> F + Send + 'static,
) -> impl IntoResponse {
    tokio::spawn(async move {
        if let Ok(upgraded) = hyper::upgrade::on(request).await {
            serve(TokioIo::new(upgraded)).await;
        }
    });
    (StatusCode::SWITCHING_PROTOCOLS, [(header::CONNECTION, "upgrade"), (header::UPGRADE, "swim")])
}

async fn write_datagrams(
    local: SocketAddr,
    to: SocketAddr,
    mut frames: mpsc::Receiver<Vec<u8>>,
) -> io::Result<()> {
    let path = format!("/swim/datagrams/{}", local.port());
    let mut stream = timeout(CONNECT_TIMEOUT, request_upgrade(local, to, &path)).await??;
    while let Some(frame) = timeout(IDLE_TIMEOUT, frames.recv()).await? {
        timeout(IDLE_TIMEOUT, stream.write_all(&frame)).await??;
        timeout(IDLE_TIMEOUT, stream.flush()).await??;
    }
    Ok(())
}

async fn read_datagrams(
    mut stream: Stream,
    from: SocketAddr,
    inbox: mpsc::Sender<Datagram>,
) -> io::Result<()> {
    while !inbox.is_closed() {
        let mut datagram = vec![0; timeout(2 * IDLE_TIMEOUT, stream.read_u16()).await??.into()];
        timeout(IDLE_TIMEOUT, stream.read_exact(&mut datagram)).await??;
        // The datagram is lost if the inbox is full.
        let _ = inbox.try_send((datagram, from));
    }
    Ok(())
}

/// Serves `app` and the routes of the cluster, until the transport is dropped.
async fn serve(app: Router, address: SocketAddr) -> io::Result<HttpTransport> {
    let (inbox, datagrams) = mpsc::channel(QUEUE);
    let (backlog, streams) = mpsc::channel(QUEUE);
    let transport_end = inbox.clone();
    let on_stream = async |ConnectInfo(from), request| {
        grant_upgrade(request, move |stream| async move { backlog.try_send((stream, from)) })
    };
    let on_datagrams = async |ConnectInfo::<SocketAddr>(from), Path(port), request| {
        let from = SocketAddr::new(from.ip(), port);
        grant_upgrade(request, move |stream| read_datagrams(stream, from, inbox))
    };
    let app = app
        .route("/swim/stream", get(on_stream))
        .route("/swim/datagrams/{port}", get(on_datagrams))
        .into_make_service_with_connect_info::<SocketAddr>();

    let listener = TcpListener::bind(address).await?;
    let local = listener.local_addr()?;
    // The test imitates a crash by dropping the transport. Your own server needs no such shutdown.
    let dropped = async move { transport_end.closed().await };
    tokio::spawn(axum::serve(listener, app).with_graceful_shutdown(dropped).into_future());
    let peers = Default::default();
    Ok(HttpTransport { local, peers, datagrams: datagrams.into(), streams: streams.into() })
}

pub(crate) async fn run() -> Report {
    let app = Router::new().route("/", get("the application"));
    conformance::run(async |number| serve(app.clone(), ([127, 0, 0, number], 0).into()).await).await
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let report = run().await;
    report.assert_passed();
    print!("{report}");
}
