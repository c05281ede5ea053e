//! The sockets of the DNS server.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use swim_transport::internal::{boxed, without_delay};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::rate_limit::RateLimit;
use super::responder::{Carrier, Origin, Responder};
use super::socket::{BoundSocket, Socket};

/// Default maximum number of TCP connections. A further one replaces the oldest.
const MAX_CONNECTIONS: usize = 128;
/// Time for a question and its answer on a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause after an error of a socket, which may last.
const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// Number of free UDP ports that are tried for TCP too. Windows assigns ports in sequence, and
/// reserves blocks of some hundred.
const PORT_TRIES: usize = 1_000;
/// Maximum number of questions by UDP that wait for the lookup of a host name. Further ones get the
/// addresses that are known.
const MAX_WAITING: usize = 256;

/// The bound sockets of a DNS server.
#[derive(Debug)]
pub struct Server {
    udp: BoundSocket,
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
            let udp = BoundSocket::new(address)?;
            let address = udp.local_addr()?;
            let tcp = std::net::TcpListener::bind(address)?;
            tcp.set_nonblocking(true)?;
            Ok(Self { udp, tcp, address, max_connections: MAX_CONNECTIONS })
        };
        let retries = if address.port() == 0 { PORT_TRIES } else { 0 };
        (0..retries).find_map(|_| bind().ok()).map_or_else(bind, Ok)
    }

    /// Sets the maximum number of TCP connections, at least 1. A further one closes the oldest.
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
        let (udp, tcp) = (self.udp.register()?, TcpListener::from_std(self.tcp)?);
        let mut tasks = JoinSet::new();
        tasks.spawn(boxed(serve_datagrams(udp, responder.fork())));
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
            connections.push_back(tasks.spawn(boxed(serve_stream(stream, responder.fork()))));
        }
    }
}

async fn serve_datagrams(socket: Socket, mut responder: Responder) {
    let (mut question, mut limit) = ([0; 1_500], RateLimit::new(Instant::now()));
    let mut waiting = JoinSet::<(Vec<u8>, SocketAddr, IpAddr)>::new();
    loop {
        let (len, from, to, may_wait) = tokio::select! {
            biased;
            Some(Ok((bytes, from, to))) = waiting.join_next() => {
                question[..bytes.len()].copy_from_slice(&bytes);
                (bytes.len(), from, to, false)
            }
            received = socket.receive(&mut question) => match received {
                Ok((len, from, to)) => (len, from, to, waiting.len() < MAX_WAITING),
                Err(error) if is_of_one_datagram(&error) => continue,
                Err(_) => {
                    sleep(ERROR_PAUSE).await;
                    continue;
                }
            },
        };
        let origin = Origin::new(Carrier::Datagram, from.ip(), to);
        let answer = answer_datagram(&mut responder, &mut limit, &question[..len], origin);
        if may_wait && !responder.awaited.is_empty() {
            let awaited = std::mem::take(&mut responder.awaited);
            let bytes = question[..len].to_vec();
            waiting.spawn(async move {
                awaited.ended().await;
                (bytes, from, to)
            });
        } else if let Some(answer) = answer {
            // The client asks again.
            let _ = socket.send(&answer, to, from);
        }
    }
}

/// Answers a question by UDP, within the rate of its source.
fn answer_datagram(
    responder: &mut Responder,
    limit: &mut RateLimit,
    question: &[u8],
    mut origin: Origin,
) -> Option<Vec<u8>> {
    let Some(host) = origin.other_host else { return responder.answer_from(question, origin) };
    let now = Instant::now();
    origin.is_over_rate = limit.is_exceeded(host, now);
    let answer = responder.answer_from(question, origin)?;
    if origin.is_over_rate {
        limit.warn(host, now);
    } else {
        limit.charge(host, answer.len(), now);
    }
    Some(answer)
}

/// Returns whether the error concerns one client only. Windows reports a client that has gone, and
/// a datagram that is too long (WSAEMSGSIZE). A pause after these would delay all other clients.
fn is_of_one_datagram(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionReset
        || cfg!(windows) && error.raw_os_error() == Some(10_040)
}

async fn serve_stream(mut stream: TcpStream, mut responder: Responder) {
    let (Ok(from), Ok(to)) = (stream.peer_addr(), stream.local_addr()) else { return };
    without_delay(&stream);
    let origin = Origin::new(Carrier::Stream, from.ip(), to.ip());
    loop {
        let exchange = async {
            let mut question = vec![0; stream.read_u16().await.ok()?.into()];
            stream.read_exact(&mut question).await.ok()?;
            let mut answer = responder.answer_from(&question, origin)?;
            if !responder.awaited.is_empty() {
                std::mem::take(&mut responder.awaited).ended().await;
                answer = responder.answer_from(&question, origin)?;
            }
            let length = u16::try_from(answer.len()).ok()?.to_be_bytes();
            stream.write_all(&[&length[..], &answer].concat()).await.ok()
        };
        if !matches!(timeout(IDLE_TIMEOUT, exchange).await, Ok(Some(()))) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use hickory_proto::op::Message;
    use swim_cluster::Node;
    use swim_cluster::swim_transport::Network;

    use super::*;
    use crate::dns::Domain;
    use crate::{Catalog, Service};

    /// Asks for the SRV records of `web.service.swim`, and accepts 4,096 bytes.
    const QUESTION: &[u8] = b"\0\0\0\0\0\x01\0\0\0\0\0\x01\x03web\x07service\x04swim\0\0\x21\0\x01\
                              \0\0\x29\x10\0\0\0\0\0\0\0";

    /// Returns a function that asks a member with 200 instances from an address.
    async fn server(name: &str) -> impl FnMut(&str) -> Vec<u8> + use<> {
        let transport = Network::new().bind(([10, 0, 0, 1], 7946).into()).unwrap();
        let node = Node::builder().name(name).transport(transport).spawn().await.unwrap();
        let catalog = Catalog::start(&node, None).await;
        let instance =
            |port: u16| Service { id: Some(port.to_string()), ..Service::new("web", port) };
        catalog.configure((1..=200).map(instance).collect()).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let mut responder = Responder::new(catalog, Domain::default());
        let mut limit = RateLimit::new(Instant::now());
        move |client| {
            let origin =
                Origin::new(Carrier::Datagram, client.parse().unwrap(), [10, 0, 0, 1].into());
            answer_datagram(&mut responder, &mut limit, QUESTION, origin).unwrap()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn flood_by_udp_draws_only_its_rate() {
        let mut ask = server("a").await;
        let drawn: usize = (0..1_000).map(|_| ask("10.0.0.2").len()).sum();
        assert!((1_000_000..1_100_000).contains(&drawn), "{drawn}");
        let bytes = ask("::ffff:10.0.0.2");
        let answer = Message::from_vec(&bytes).unwrap();
        assert!(answer.metadata.truncation && bytes.len() <= QUESTION.len());
        assert!(answer.metadata.authoritative);
        assert!(ask("10.0.0.3").len() > 4_000);
        for own in ["127.0.0.1", "10.0.0.1"] {
            assert!((0..300).all(|_| ask(own).len() > 4_000));
        }
        sleep(Duration::from_millis(100)).await;
        assert!(ask("10.0.0.2").len() > 4_000);
    }

    #[tokio::test(start_paused = true)]
    async fn each_client_has_its_own_subset() {
        let ports = |bytes: Vec<u8>| {
            let records = Message::from_vec(&bytes).unwrap().answers;
            let port = |text: String| text.split(' ').nth(2).unwrap().to_owned();
            BTreeSet::from_iter(records.iter().map(|it| port(it.data.to_string())))
        };
        let (mut a, mut b) = (server("a").await, server("b").await);
        assert_eq!(ports(a("10.0.0.2")), ports(b("10.0.0.2")));
        assert_ne!(ports(a("127.0.0.1")), ports(b("127.0.0.1")));
        let all: BTreeSet<_> = (2..22).flat_map(|it| ports(a(&format!("10.0.0.{it}")))).collect();
        assert_eq!(all.len(), 200);
    }
}
