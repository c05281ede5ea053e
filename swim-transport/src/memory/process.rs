//! Whether the process behind a transport runs or is frozen.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};

use tokio::io::DuplexStream;

/// A transport and its streams share this.
#[derive(Debug, Default)]
pub(super) struct Process(Mutex<Option<Frozen>>);

/// All that waits for the thaw.
#[derive(Debug, Default)]
struct Frozen {
    tasks: Vec<Waker>,
    dropped_streams: Vec<DuplexStream>,
}

impl Process {
    pub(super) fn freeze(&self) {
        self.lock().get_or_insert_default();
    }

    pub(super) fn thaw(&self) {
        let Some(Frozen { tasks, dropped_streams }) = self.lock().take() else { return };
        drop(dropped_streams);
        tasks.into_iter().for_each(Waker::wake);
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.lock().is_some()
    }

    /// Is ready unless the process is frozen.
    pub(super) fn poll_running(&self, cx: &Context<'_>) -> Poll<()> {
        let Some(frozen) = &mut *self.lock() else { return Poll::Ready(()) };
        if !frozen.tasks.iter().any(|task| task.will_wake(cx.waker())) {
            frozen.tasks.push(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Runs a future, which makes no progress while the process is frozen.
    pub(super) async fn run<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            ready!(self.poll_running(cx));
            future.as_mut().poll(cx)
        })
        .await
    }

    /// Takes a stream that is being dropped, if the process is frozen, and closes it at the thaw.
    pub(super) fn postpone_close(&self, stream: &mut DuplexStream) {
        if let Some(frozen) = &mut *self.lock() {
            frozen.dropped_streams.push(std::mem::replace(stream, tokio::io::duplex(1).0));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Frozen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
