//! The sockets of one listener, which share its limits.
//!
//! They keep one file descriptor in reserve, so that an agent that has used up the others still
//! answers `swim info` and its health checks, one client at a time.

use std::fs::File;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt as _;
use swim_cluster::diagnostics::Shortage;
use swim_cluster::internal::ShortageLog;
use swim_cluster::swim_transport::internal::{BoxFuture, boxed, without_delay};
#[cfg(not(target_os = "linux"))]
use swim_util::right::User;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::sleep;

use super::listener::Accept;
#[cfg(unix)]
use super::unix_socket::{self, SocketFile};
#[cfg(target_os = "linux")]
use super::users::Users;
use crate::address::{HttpAddr, SocketMode};
use crate::auth::Peer;
use crate::auth::access::Access;
use crate::unbound::UnboundAddress;

/// Connections that may wait to be accepted. Prometheus opens one for each service.
const BACKLOG: u32 = 4_096;
/// Pause after a failed accept, which would otherwise cause a busy loop.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// A bound address that serves no requests yet. It can move to another runtime.
pub struct BoundSocket {
    /// It has the port that the system has chosen for port 0.
    pub address: HttpAddr,
    socket: Unregistered,
}

enum Unregistered {
    Tcp(std::net::TcpListener),
    Later(UnboundAddress),
    #[cfg(unix)]
    Unix(SocketFile, std::os::unix::net::UnixListener),
}

/// The file is dropped first. No new agent can bind its path while the socket listens.
enum Socket {
    Tcp(TcpListener),
    Later(BoxFuture<'static, Socket>),
    #[cfg(unix)]
    Unix {
        _file: SocketFile,
        listener: tokio::net::UnixListener,
    },
}

impl BoundSocket {
    /// Binds the address, unless it is [`HttpAddr::None`].
    ///
    /// # Errors
    /// The address is in use or unavailable.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix sockets have a mode"))]
    pub async fn new(address: &HttpAddr, mode: SocketMode) -> io::Result<Option<Self>> {
        match address {
            HttpAddr::None => Ok(None),
            HttpAddr::Tcp(address) => Self::tcp(*address).map(Some),
            #[cfg(unix)]
            HttpAddr::Unix(path) => {
                let (file, listener) = unix_socket::bind(path, mode).await?;
                Ok(Some(Self {
                    address: address.clone(),
                    socket: Unregistered::Unix(file, listener),
                }))
            }
            #[cfg(not(unix))]
            HttpAddr::Unix(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Like [`new`](Self::new), for a TCP port.
    pub fn tcp(address: SocketAddr) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(cfg!(unix))?;
        socket.bind(address)?;
        let listener = socket.listen(BACKLOG)?.into_std()?;
        Ok(Self {
            address: HttpAddr::Tcp(listener.local_addr()?),
            socket: Unregistered::Tcp(listener),
        })
    }

    /// Like [`tcp`](Self::tcp), but the server binds the address as soon as the host has it.
    pub fn later(unbound: UnboundAddress) -> Self {
        Self { address: HttpAddr::Tcp(unbound.address()), socket: Unregistered::Later(unbound) }
    }

    fn register(self) -> io::Result<Socket> {
        Ok(match self.socket {
            Unregistered::Tcp(listener) => Socket::Tcp(listener.try_into()?),
            Unregistered::Later(unbound) => {
                Socket::Later(boxed(unbound.bind(|address| Self::tcp(address)?.register())))
            }
            #[cfg(unix)]
            Unregistered::Unix(_file, listener) => {
                Socket::Unix { _file, listener: listener.try_into()? }
            }
        })
    }
}

/// A connection of either kind of socket.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

type Accepted = (Box<dyn Stream>, Peer);

/// Other systems are not asked for the user of a connection.
#[cfg(not(target_os = "linux"))]
struct Users;

#[cfg(not(target_os = "linux"))]
impl Users {
    fn new(_has_tokens: bool) -> Self {
        Self
    }

    fn of(&mut self, _: &tokio::net::TcpStream) -> (User, Option<u32>) {
        (User::Trusted, None)
    }
}

impl Socket {
    fn poll_accept(
        &mut self,
        context: &mut Context<'_>,
        users: &mut Users,
    ) -> Poll<io::Result<Accepted>> {
        match self {
            Self::Tcp(listener) => listener.poll_accept(context).map_ok(|(stream, from)| {
                without_delay(&stream);
                let (user, uid) = users.of(&stream);
                let peer = Peer { address: Some(from.ip()), user, uid };
                #[cfg(target_os = "linux")]
                let stream = super::vanished::CheckedStream::new(stream);
                (Box::new(stream) as _, peer)
            }),
            Self::Later(binding) => {
                *self = ready!(binding.poll_unpin(context));
                self.poll_accept(context, users)
            }
            #[cfg(unix)]
            Self::Unix { listener, .. } => listener.poll_accept(context).map_ok(|(stream, _)| {
                let uid = stream.peer_cred().ok().map(|it| it.uid());
                (Box::new(stream) as _, Peer { uid, ..Peer::ADMITTED })
            }),
        }
    }
}

pub(crate) struct Sockets {
    sockets: Vec<Socket>,
    users: Users,
    spare: Option<File>,
    shortages: ShortageLog,
}

impl Sockets {
    /// Registers the sockets with the current runtime.
    pub(crate) fn new(
        bound: Vec<BoundSocket>,
        access: &Access,
        shortages: ShortageLog,
    ) -> io::Result<Self> {
        let sockets = bound.into_iter().map(BoundSocket::register).collect::<io::Result<_>>()?;
        // No reload removes the tokens.
        let users = Users::new(access.tokens.is_some());
        Ok(Self { sockets, users, spare: open_spare(), shortages })
    }

    /// The sockets take turns, so that a flood at one address does not shut out the others.
    async fn try_accept(&mut self) -> io::Result<Accepted> {
        poll_fn(|context| {
            for _ in 0..self.sockets.len() {
                self.sockets.rotate_left(1);
                if let Poll::Ready(result) = self.sockets[0].poll_accept(context, &mut self.users) {
                    return Poll::Ready(result);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Windows has no such file, and no limit to speak of.
fn open_spare() -> Option<File> {
    File::open("/dev/null").ok()
}

impl Accept for Sockets {
    type Stream = Box<dyn Stream>;

    async fn accept(&mut self) -> Accepted {
        loop {
            self.spare = self.spare.take().or_else(open_spare);
            let shortage = match self.try_accept().await {
                Ok(accepted) => return accepted,
                Err(error) => Shortage::of(&error),
            };
            if let Some(shortage) = shortage {
                self.shortages.note(shortage);
                self.spare = None;
                // Another task would take the free descriptor during a wait.
                if let Some(Ok(accepted)) = self.try_accept().now_or_never() {
                    return accepted;
                }
                self.spare = open_spare();
            }
            sleep(ERROR_PAUSE).await;
        }
    }
}
