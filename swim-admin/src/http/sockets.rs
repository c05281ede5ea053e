//! Keeps one file descriptor in reserve, so that an agent that has used up the others still answers
//! `swim info` and its health checks, one client at a time.

use std::fs::File;
use std::io;
use std::time::Duration;

use axum::serve::Listener;
use futures_util::FutureExt as _;
use swim_cluster::diagnostics::{Shortage, ShortageLog};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

/// Pause after a failed accept, which would otherwise cause a busy loop.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// A socket that returns the errors of `accept`, which axum's [`Listener`] hides.
pub(crate) trait Socket: Listener + Sync {
    fn try_accept(&self) -> impl Future<Output = io::Result<(Self::Io, Self::Addr)>> + Send;
}

impl Socket for TcpListener {
    async fn try_accept(&self) -> io::Result<(TcpStream, Self::Addr)> {
        self.accept().await
    }
}

#[cfg(unix)]
impl Socket for tokio::net::UnixListener {
    async fn try_accept(&self) -> io::Result<(Self::Io, Self::Addr)> {
        self.accept().await
    }
}

/// A listener that gives its spare descriptor to a client if the process has no other.
pub(crate) struct WithSpare<S> {
    socket: S,
    spare: Option<File>,
    shortages: ShortageLog,
}

impl<S> WithSpare<S> {
    pub(crate) fn new(socket: S, shortages: ShortageLog) -> Self {
        Self { socket, spare: open_spare(), shortages }
    }
}

/// Windows has no such file, and no limit to speak of.
fn open_spare() -> Option<File> {
    File::open("/dev/null").ok()
}

impl<S: Socket> Listener for WithSpare<S> {
    type Io = S::Io;
    type Addr = S::Addr;

    async fn accept(&mut self) -> (S::Io, S::Addr) {
        loop {
            self.spare = self.spare.take().or_else(open_spare);
            let shortage = match self.socket.try_accept().await {
                Ok(accepted) => return accepted,
                Err(error) => Shortage::of(&error),
            };
            if let Some(shortage) = shortage {
                self.shortages.note(shortage);
                self.spare = None;
                // Another task would take the free descriptor during a wait.
                if let Some(Ok(accepted)) = self.socket.try_accept().now_or_never() {
                    return accepted;
                }
                self.spare = open_spare();
            }
            sleep(ERROR_PAUSE).await;
        }
    }

    fn local_addr(&self) -> io::Result<S::Addr> {
        self.socket.local_addr()
    }
}
