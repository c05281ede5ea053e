//! Turns a panic of the inner transport into an error.
//!
//! The panic would end a task of the endpoint or poison a lock of `quinn`. The node would not notice
//! that, and run on without receiving.

use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;

/// Returns the result of a call, or an error if it panics.
pub(crate) fn catch<T>(call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|_| Err(io::Error::other("the transport under QUIC panicked")))
}

/// Returns the output of a future, or an error if it panics.
pub(crate) async fn catch_future<T>(future: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let mut future = pin!(future);
    poll_fn(|cx| {
        catch(|| Ok(future.as_mut().poll(cx))).unwrap_or_else(|error| Poll::Ready(Err(error)))
    })
    .await
}
