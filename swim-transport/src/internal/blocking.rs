//! Runs blocking work in Tokio's pool, also while the system starts no thread.
//!
//! Tokio's `spawn_blocking` panics then, and leaves the work in its queue. That would end the task
//! of the caller, and the work would still run at some later time.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinHandle;

/// Pause between two attempts to get a thread for work that is queued.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Like Tokio's `spawn_blocking`, but runs the work as an ordinary task if there is no thread. It
/// is for work that usually takes milliseconds.
pub fn spawn<R: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> R + Send + 'static,
) -> JoinHandle<R> {
    try_spawn(runtime, work).unwrap_or_else(|work| runtime.spawn(async { work() }))
}

/// Like Tokio's `spawn_blocking`, but returns the work if there is no thread.
pub fn try_spawn<F, R>(runtime: &Handle, work: F) -> Result<JoinHandle<R>, F>
where
    F: FnOnce() -> R + Send + 'static,
    R: Send + 'static,
{
    let slot = Arc::new(Mutex::new(None::<F>));
    let queued = Arc::clone(&slot);
    let run = move || {
        let work = queued.lock().unwrap_or_else(PoisonError::into_inner).take();
        // Without work, nobody has the handle of this task.
        work.unwrap_or_else(|| resume_unwind(Box::new(())))()
    };
    // The task waits for this lock, so it gets the work only after a successful start.
    let mut locked = slot.lock().unwrap_or_else(PoisonError::into_inner);
    let Ok(task) = catch_unwind(AssertUnwindSafe(|| runtime.spawn_blocking(run))) else {
        return Err(work);
    };
    *locked = Some(work);
    if runtime.runtime_flavor() != RuntimeFlavor::CurrentThread {
        runtime.spawn(ask_for_thread(Arc::downgrade(&slot)));
    }
    Ok(task)
}

/// Makes the pool try again to start a thread, until the work has one. A runtime with several
/// threads does not panic. It leaves the work to its workers, which never take it.
async fn ask_for_thread<F>(slot: Weak<Mutex<Option<F>>>) {
    let is_queued = |slot: Arc<Mutex<Option<F>>>| slot.lock().is_ok_and(|work| work.is_some());
    loop {
        tokio::time::sleep(RETRY_PAUSE).await;
        if !slot.upgrade().is_some_and(is_queued) {
            return;
        }
        let _ = catch_unwind(|| drop(tokio::task::spawn_blocking(|| ())));
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn work_runs_or_returns_without_a_thread() {
        // No system has room for such a stack.
        let runtime = Builder::new_current_thread().thread_stack_size(usize::MAX / 2).build();
        let runtime = runtime.unwrap();
        let returned = try_spawn(runtime.handle(), || 1).expect_err("no thread");
        assert_eq!(returned(), 1);
        assert_eq!(runtime.block_on(spawn(runtime.handle(), || 2)).unwrap(), 2);
    }
}
