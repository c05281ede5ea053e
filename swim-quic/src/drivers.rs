//! Gives access to the task with which `quinn` drives a connection.
//!
//! If the first packet of a handshake also closes it, `quinn` 0.11 starts no timer for the close,
//! and keeps the connection until the idle timeout. A peer sends such a packet when it gives up a
//! handshake whose start was lost or ignored. Only the end of the task frees the connection sooner.

use std::io;
use std::net::UdpSocket;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::task::AbortHandle;

/// Tokio as the runtime of an endpoint.
#[derive(Debug, Default)]
pub(crate) struct Drivers {
    /// Locked while a connection is created.
    turn: Mutex<()>,
    latest: Mutex<Option<AbortHandle>>,
}

impl Drivers {
    /// Creates a connection, and returns it with its task. Every connection of the endpoint must be
    /// created here, or its task could be taken for that of another one.
    pub(crate) fn create<C>(&self, create: impl FnOnce() -> C) -> (C, Option<AbortHandle>) {
        let _turn = self.turn.lock();
        // The first task is that of the endpoint.
        self.replace_latest(None);
        (create(), self.replace_latest(None))
    }

    fn replace_latest(&self, task: Option<AbortHandle>) -> Option<AbortHandle> {
        std::mem::replace(&mut self.latest.lock().unwrap_or_else(PoisonError::into_inner), task)
    }
}

impl Runtime for Drivers {
    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.replace_latest(Some(tokio::spawn(future).abort_handle()));
    }

    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}
