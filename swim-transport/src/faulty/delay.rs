//! The queue of delayed datagrams, and the task that sends them when they are due.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::faults::Faults;
use crate::transport::Transport;

/// Maximum number of waiting copies, which limits the memory.
const CAPACITY: usize = 4096;

/// The queue of one transport. Its task starts with the first datagram and ends when the queue is
/// dropped. If it ends earlier, with its runtime or by a panic of the transport, the next datagram
/// starts another.
#[derive(Debug)]
pub(super) struct DelayQueue {
    held: Arc<Held>,
    runtime: Option<Handle>,
    task: Mutex<Option<AbortHandle>>,
}

#[derive(Debug, Default)]
struct Held {
    waiting: Mutex<Waiting>,
    /// Notified when a datagram becomes the next one due.
    earlier: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    /// Sorted by due time, then by arrival number. These numbers are unique, so datagrams are never
    /// compared.
    heap: BinaryHeap<Reverse<(Instant, u64, Datagram)>>,
    arrivals: u64,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Datagram {
    from: Option<IpAddr>,
    to: SocketAddr,
    bytes: Bytes,
}

impl Drop for DelayQueue {
    fn drop(&mut self) {
        if let Some(task) = self.lock_task().take() {
            task.abort();
        }
    }
}

impl DelayQueue {
    pub(super) fn new() -> Self {
        Self { held: Arc::default(), runtime: Handle::try_current().ok(), task: Mutex::default() }
    }

    /// Sends `datagram` over `transport` after `delay`. Returns `false` if the queue is full.
    pub(super) fn push<T: Transport>(
        &self,
        delay: Duration,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
        transport: &Arc<T>,
        faults: &Faults,
    ) -> io::Result<bool> {
        self.ensure_task(transport, faults)?;
        let mut waiting = self.held.lock();
        if waiting.heap.len() >= CAPACITY {
            return Ok(false);
        }
        let due = Instant::now() + delay;
        let is_next = waiting.heap.peek().is_none_or(|Reverse((next, _, _))| due < *next);
        let number = waiting.arrivals;
        waiting.arrivals += 1;
        let datagram = Datagram { from, to, bytes: Bytes::copy_from_slice(datagram) };
        waiting.heap.push(Reverse((due, number, datagram)));
        drop(waiting);
        if is_next {
            self.held.earlier.notify_one();
        }
        Ok(true)
    }

    fn lock_task(&self) -> MutexGuard<'_, Option<AbortHandle>> {
        self.task.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the task unless it runs. The runtime of an ended task may have shut down, so another
    /// one starts on the current runtime if there is one.
    fn ensure_task<T: Transport>(&self, transport: &Arc<T>, faults: &Faults) -> io::Result<()> {
        let mut task = self.lock_task();
        if task.as_ref().is_some_and(|task| !task.is_finished()) {
            return Ok(());
        }
        let current = Handle::try_current();
        let mut runtimes = [self.runtime.as_ref(), current.as_ref().ok()];
        if task.is_some() {
            runtimes.reverse();
        }
        for runtime in runtimes.into_iter().flatten() {
            let held = Arc::clone(&self.held);
            // The task has a weak reference, so that dropping the transport frees its address
            // immediately.
            let run = run(held, Arc::downgrade(transport), faults.clone());
            let started = runtime.spawn(run).abort_handle();
            // A runtime that has shut down ends a new task at once.
            let is_running = !started.is_finished();
            *task = Some(started);
            if is_running {
                return Ok(());
            }
        }
        Err(match current {
            Ok(_) => io::Error::other("the Tokio runtime has shut down"),
            Err(error) => io::Error::other(error),
        })
    }
}

impl Held {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn next_due(&self) -> Option<Instant> {
        self.lock().heap.peek().map(|Reverse((due, _, _))| *due)
    }

    fn pop_due(&self, now: Instant) -> Option<Datagram> {
        let mut waiting = self.lock();
        let is_due = waiting.heap.peek().is_some_and(|Reverse((due, _, _))| *due <= now);
        if is_due { waiting.heap.pop().map(|Reverse((_, _, datagram))| datagram) } else { None }
    }
}

/// Sends datagrams when they are due, until the transport is dropped.
async fn run<T: Transport>(held: Arc<Held>, transport: Weak<T>, faults: Faults) {
    loop {
        match held.next_due() {
            None => held.earlier.notified().await,
            Some(due) => tokio::select! {
                () = tokio::time::sleep_until(due) => {}
                () = held.earlier.notified() => {}
            },
        }
        while let Some(datagram) = held.pop_due(Instant::now()) {
            let Some(transport) = transport.upgrade() else { return };
            if !faults.admit_delayed(datagram.to) {
                continue;
            }
            if let Err(error) = transport.send_from(datagram.from, datagram.to, &datagram.bytes) {
                // The next send without delay returns the error.
                tracing::debug!(%error, "cannot send a delayed datagram: the transport is broken");
            }
        }
    }
}
