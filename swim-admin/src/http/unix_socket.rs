//! Binds the HTTP API to its address or Unix socket and runs its task.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time;

use crate::Admin;
use crate::address::HttpAddr;
use crate::spare_descriptor::WithSpare;

/// Time limit for open responses after the agent has left.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for the lock on the directory of a Unix socket.
#[cfg(unix)]
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two attempts to lock the directory.
#[cfg(unix)]
const LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// The users who may connect to a Unix socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketMode {
    /// The agent's user.
    Owner,
    /// The agent's user and group.
    Group,
}

/// A bound endpoint that does not serve requests yet.
pub struct BoundEndpoint {
    pub address: HttpAddr,
    listener: Listener,
    socket: Option<SocketFile>,
}

/// The file of a Unix socket. Dropping this removes the file.
#[cfg_attr(not(unix), allow(dead_code, reason = "other systems have none"))]
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // The file may already be gone.
        let _ = fs::remove_file(&self.0);
    }
}

enum Listener {
    Tcp(TcpListener),
    #[cfg(unix)]
    Unix(tokio::net::UnixListener),
}

impl BoundEndpoint {
    /// Binds the address, unless it is [`HttpAddr::None`].
    ///
    /// # Errors
    /// The address is in use or unavailable.
    pub async fn new(address: &HttpAddr, mode: SocketMode) -> io::Result<Option<Self>> {
        match address {
            HttpAddr::None => Ok(None),
            HttpAddr::Tcp(address) => {
                let listener = TcpListener::bind(address).await?;
                let address = HttpAddr::Tcp(listener.local_addr()?);
                Ok(Some(Self { address, listener: Listener::Tcp(listener), socket: None }))
            }
            HttpAddr::Unix(path) => Self::unix(path, mode).await.map(Some),
        }
    }

    #[cfg(unix)]
    async fn unix(path: &Path, mode: SocketMode) -> io::Result<Self> {
        use rustix::fs::Mode;
        // Without the lock, an agent could remove the new socket of another agent as stale.
        let _lock = lock_directory(path).await;
        remove_stale_socket(path)?;
        let umask = match mode {
            SocketMode::Owner => Mode::RWXG | Mode::RWXO | Mode::XUSR,
            SocketMode::Group => Mode::XGRP | Mode::RWXO | Mode::XUSR,
        };
        // The mask applies when the socket is created, so other users can never connect. It affects
        // the whole process, but no other thread creates files yet.
        let previous_umask = rustix::process::umask(umask);
        let listener = tokio::net::UnixListener::bind(path);
        rustix::process::umask(previous_umask);
        Ok(Self {
            address: HttpAddr::Unix(path.to_owned()),
            listener: Listener::Unix(listener?),
            socket: Some(SocketFile(path.to_owned())),
        })
    }

    #[cfg(not(unix))]
    async fn unix(_: &Path, _: SocketMode) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// Locks the directory of `path` until the result is dropped.
///
/// Returns `None` if the file system has no locks or another process keeps the lock for too long.
#[cfg(unix)]
async fn lock_directory(path: &Path) -> Option<fs::File> {
    let directory = fs::File::open(path.parent()?).ok()?;
    let start = time::Instant::now();
    while let Err(fs4::TryLockError::WouldBlock) = fs4::FileExt::try_lock(&directory) {
        if start.elapsed() > LOCK_TIMEOUT {
            return None;
        }
        time::sleep(LOCK_INTERVAL).await;
    }
    Some(directory)
}

/// Removes the socket of an agent that was killed.
#[cfg(unix)]
fn remove_stale_socket(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::FileTypeExt;
    use std::os::unix::net::UnixStream;
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        result => result?,
    };
    if !metadata.file_type().is_socket() {
        return Err(io::Error::other("the path exists and is not a socket"));
    }
    match UnixStream::connect(path) {
        Ok(_) => Err(io::Error::other("another agent uses this socket")),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path),
        Err(error) => Err(error),
    }
}

/// The task that serves the HTTP API.
pub struct Server {
    task: JoinHandle<io::Result<()>>,
    stop: oneshot::Sender<()>,
    socket: Option<SocketFile>,
}

impl Server {
    /// Starts to serve requests.
    pub fn start(admin: Admin, bound: BoundEndpoint) -> Self {
        let (stop, stopped) = oneshot::channel();
        let stopped = async {
            // The server stops when the sender is dropped.
            let _ = stopped.await;
        };
        let shortages = admin.node.shortages().clone();
        let task = match bound.listener {
            Listener::Tcp(listener) => {
                tokio::spawn(admin.serve(WithSpare::new(listener, shortages), stopped))
            }
            #[cfg(unix)]
            Listener::Unix(listener) => {
                tokio::spawn(admin.serve(WithSpare::new(listener, shortages), stopped))
            }
        };
        Self { task, stop, socket: bound.socket }
    }

    /// Stops the server when the open responses are complete.
    pub async fn finish(self) {
        // No new agent can bind this path while the server listens, so the file is still its own.
        drop(self.socket);
        drop(self.stop);
        // A client that reads too slowly loses its response.
        let _ = time::timeout(SHUTDOWN_TIMEOUT, self.task).await;
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_agent_at_a_time_locks_a_directory() {
        let directory = std::env::temp_dir().join(format!("swim-alone-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let path = directory.join("socket");
        let first = lock_directory(&path).await.expect("the directory is not locked");
        let start = time::Instant::now();
        assert!(lock_directory(&path).await.is_none(), "the first lock is held");
        assert!(start.elapsed() >= LOCK_TIMEOUT);
        let (second, ()) = tokio::join!(lock_directory(&path), async {
            time::sleep(LOCK_TIMEOUT / 2).await;
            drop(first);
        });
        assert!(second.is_some(), "the first lock was released");
        assert!(lock_directory(Path::new("/nowhere/socket")).await.is_none());
        fs::remove_dir(&directory).unwrap();
    }
}
