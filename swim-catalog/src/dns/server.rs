//! The sockets of the DNS server.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::responder::{Carrier, Responder};

/// Default maximum number of TCP connections. A further one replaces the oldest.
const MAX_CONNECTIONS: usize = 128;
/// Time for a question and its answer on a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause after an error of a socket, which may last.
const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// Number of free UDP ports that are tried for TCP too. Windows assigns ports in sequence, and
/// reserves blocks of some hundred.
const PORT_TRIES: usize = 1_000;

/// The bound sockets of a DNS server.
#[derive(Debug)]
pub struct Server {
    udp: std::net::UdpSocket,
    tcp: std::net::TcpListener,
    address: SocketAddr,
    max_connections: usize,
}

impl Server {
    /// Binds UDP and TCP. Port 0 selects a free port.
    ///
    /// # Errors
    /// The address is in use or unavailable.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let bind = || {
            let udp = std::net::UdpSocket::bind(address)?;
            let address = udp.local_addr()?;
            let tcp = std::net::TcpListener::bind(address)?;
            udp.set_nonblocking(true)?;
            tcp.set_nonblocking(true)?;
            Ok(Self { udp, tcp, address, max_connections: MAX_CONNECTIONS })
        };
        let retries = if address.port() == 0 { PORT_TRIES } else { 0 };
        (0..retries).find_map(|_| bind().ok()).map_or_else(bind, Ok)
    }

    /// Sets the maximum number of TCP connections.
    #[doc(hidden)]
    #[must_use]
    pub fn max_connections(self, max_connections: usize) -> Self {
        Self { max_connections, ..self }
    }

    /// Returns the bound address.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Answers questions until it is dropped. Run it on another thread than the node, so that a
    /// flood delays no probe.
    ///
    /// # Errors
    /// The runtime cannot use the sockets.
    pub async fn serve(self, mut responder: Responder) -> io::Result<()> {
        let (udp, tcp) = (UdpSocket::from_std(self.udp)?, TcpListener::from_std(self.tcp)?);
        let mut tasks = JoinSet::new();
        tasks.spawn(serve_datagrams(udp, responder.fork()));
        let mut connections = std::collections::VecDeque::<tokio::task::AbortHandle>::new();
        loop {
            let Ok((stream, _)) = tcp.accept().await else {
                sleep(ERROR_PAUSE).await;
                continue;
            };
            while tasks.try_join_next().is_some() {}
            connections.retain(|task| !task.is_finished());
            if connections.len() >= self.max_connections
                && let Some(oldest) = connections.pop_front()
            {
                oldest.abort();
            }
            connections.push_back(tasks.spawn(serve_stream(stream, responder.fork())));
        }
    }
}

async fn serve_datagrams(socket: UdpSocket, mut responder: Responder) {
    let mut question = [0; 1_500];
    loop {
        let (len, from) = match socket.recv_from(&mut question).await {
            Ok(received) => received,
            Err(error) if is_of_one_datagram(&error) => continue,
            Err(_) => {
                sleep(ERROR_PAUSE).await;
                continue;
            }
        };
        if let Some(answer) = responder.answer(&question[..len], Carrier::Datagram) {
            // The client asks again.
            let _ = socket.send_to(&answer, from).await;
        }
    }
}

/// Returns whether the error concerns one client only. Windows reports a client that has gone, and
/// a datagram that is too long (WSAEMSGSIZE). A pause after these would delay all other clients.
fn is_of_one_datagram(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionReset
        || cfg!(windows) && error.raw_os_error() == Some(10_040)
}

async fn serve_stream(mut stream: TcpStream, mut responder: Responder) {
    loop {
        let exchange = async {
            let mut question = vec![0; stream.read_u16().await.ok()?.into()];
            stream.read_exact(&mut question).await.ok()?;
            let answer = responder.answer(&question, Carrier::Stream)?;
            let length = u16::try_from(answer.len()).ok()?.to_be_bytes();
            stream.write_all(&[&length[..], &answer].concat()).await.ok()
        };
        if !matches!(timeout(IDLE_TIMEOUT, exchange).await, Ok(Some(()))) {
            return;
        }
    }
}
