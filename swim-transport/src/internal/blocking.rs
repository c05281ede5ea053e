//! Runs blocking work in Tokio's pool, also while the system starts no thread.
//!
//! Tokio's `spawn_blocking` panics then, and leaves the work in its queue. That would end the task
//! of the caller, and the work would still run at some later time.

use std::any::Any;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::{JoinError, JoinHandle};

use super::boxed;

/// Name of a runtime in which [`spawn`] uses no thread. Work on a thread ends at a random point
/// among the tasks, so a test with data directories would not repeat.
pub const REPEATABLE_RUNTIME: &str = "swim-repeatable";
/// Pause between two attempts to get a thread for work that is queued.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Work and result are boxed, because Tokio compiles its task code again for each of their types.
type Work = Box<dyn FnOnce() -> Output + Send>;
type Output = Box<dyn Any + Send>;

/// The result of work, like Tokio's `JoinHandle`. A drop does not stop the work.
#[derive(Debug)]
pub struct Task<R>(JoinHandle<Output>, PhantomData<fn() -> R>);

impl<R> Task<R> {
    /// Returns true if the work has ended.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl<R: 'static> Future for Task<R> {
    type Output = Result<R, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let done = Pin::new(&mut self.0).poll(context);
        done.map_ok(|output| *output.downcast().expect("the work returns this type"))
    }
}

/// The system starts no thread.
#[derive(Debug)]
pub struct NoThread;

/// Like Tokio's `spawn_blocking`, but runs the work as an ordinary task if there is no thread. It
/// is for work that usually takes milliseconds.
pub fn spawn<R: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> R + Send + 'static,
) -> Task<R> {
    Task(start(runtime, Box::new(|| Box::new(work()))), PhantomData)
}

/// Like Tokio's `spawn_blocking`, but drops the work if there is no thread.
pub fn try_spawn<R: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<Task<R>, NoThread> {
    let task = try_start(runtime, Box::new(|| Box::new(work()))).map_err(|_| NoThread)?;
    Ok(Task(task, PhantomData))
}

fn start(runtime: &Handle, work: Work) -> JoinHandle<Output> {
    let is_repeatable = runtime.name() == Some(REPEATABLE_RUNTIME);
    let started = if is_repeatable { Err(work) } else { try_start(runtime, work) };
    started.unwrap_or_else(|work| runtime.spawn(async { work() }))
}

fn try_start(runtime: &Handle, work: Work) -> Result<JoinHandle<Output>, Work> {
    let slot = Arc::new(Mutex::new(None::<Work>));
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
        runtime.spawn(boxed(ask_for_thread(Arc::downgrade(&slot))));
    }
    Ok(task)
}

/// Makes the pool try again to start a thread, until the work has one. A runtime with several
/// threads does not panic. It leaves the work to its workers, which never take it.
async fn ask_for_thread(slot: Weak<Mutex<Option<Work>>>) {
    let is_queued = |slot: Arc<Mutex<Option<Work>>>| slot.lock().is_ok_and(|work| work.is_some());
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
    fn work_runs_or_fails_without_a_thread() {
        // No system has room for such a stack.
        let runtime = Builder::new_current_thread().thread_stack_size(usize::MAX / 2).build();
        let runtime = runtime.unwrap();
        try_spawn(runtime.handle(), || 1).expect_err("no thread");
        assert_eq!(runtime.block_on(spawn(runtime.handle(), || 2)).unwrap(), 2);
    }
}
