//! Calls code of the embedding program, whose panics must not end a task of the node.

use std::future::poll_fn;
use std::task::Poll;

pub(crate) use swim_node::catch;

/// Returns the output of a future, or `None` if it panics, also while it is dropped.
pub(crate) fn catch_future<F: Future>(future: F) -> impl Future<Output = Option<F::Output>> {
    // An `async fn` would keep room for its argument beside the box.
    let mut future = Box::pin(future);
    async move {
        let output = poll_fn(|context| match catch(|| future.as_mut().poll(context)) {
            Some(poll) => poll.map(Some),
            None => Poll::Ready(None),
        });
        let output = output.await;
        catch(|| drop(future)).and(output)
    }
}

#[cfg(test)]
mod tests {
    use std::panic::panic_any;

    use super::*;

    /// Panics when it is dropped.
    struct Bomb;

    impl Drop for Bomb {
        fn drop(&mut self) {
            if !std::thread::panicking() {
                panic!("dropped");
            }
        }
    }

    #[test]
    fn panic_with_a_panicking_payload_is_caught() {
        assert_eq!(catch(|| 1), Some(1));
        assert_eq!(catch(|| panic_any(Bomb)), None::<()>);
    }

    #[tokio::test]
    async fn panic_of_a_dropped_future_is_caught() {
        /// Is ready at once, and panics when it is dropped.
        struct Ready(Bomb);

        impl Future for Ready {
            type Output = u8;

            fn poll(self: std::pin::Pin<&mut Self>, _: &mut std::task::Context<'_>) -> Poll<u8> {
                Poll::Ready(1)
            }
        }

        assert_eq!(catch_future(async { 1 }).await, Some(1));
        assert_eq!(catch_future(async { panic!("polled") }).await, None::<()>);
        assert_eq!(catch_future(Ready(Bomb)).await, None);
    }
}
