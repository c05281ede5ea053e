//! Binds a Unix socket, and replaces the one that a killed agent has left.

use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use rustix::fs::Mode;
use tokio::time;

use crate::address::SocketMode;

/// Time limit for the lock on the directory of a Unix socket.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between two attempts to lock the directory.
const LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// The file of a Unix socket. Dropping this removes the file.
pub(super) struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // The file may already be gone.
        let _ = fs::remove_file(&self.0);
    }
}

pub(super) async fn bind(path: &Path, mode: SocketMode) -> io::Result<(SocketFile, UnixListener)> {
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
    let listener = listener?;
    Ok((SocketFile(path.to_owned()), listener.into_std()?))
}

/// Locks the directory of `path` until the result is dropped.
///
/// Returns `None` if the file system has no locks or another process keeps the lock for too long.
async fn lock_directory(path: &Path) -> Option<fs::File> {
    let directory = fs::File::open(path.parent()?).ok()?;
    let start = time::Instant::now();
    while let Err(fs::TryLockError::WouldBlock) = directory.try_lock() {
        if start.elapsed() > LOCK_TIMEOUT {
            return None;
        }
        time::sleep(LOCK_INTERVAL).await;
    }
    Some(directory)
}

/// Removes the socket of an agent that was killed.
fn remove_stale_socket(path: &Path) -> io::Result<()> {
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

#[cfg(test)]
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
