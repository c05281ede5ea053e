//! Calls code of the embedding program, whose panics must not end a task of the node.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

pub(crate) use swim_node::catch;

/// Returns the output of a future, or `None` if it panics, also while it is dropped.
pub(crate) fn catch_future<F: Future>(future: F) -> impl Future<Output = Option<F::Output>> {
    Caught(Some(Box::pin(future)))
}

struct Caught<F>(Option<Pin<Box<F>>>);

impl<F: Future> Future for Caught<F> {
    type Output = Option<F::Output>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let output = match self.0.as_mut().and_then(|it| catch(|| it.as_mut().poll(context))) {
            Some(poll) => Some(ready!(poll)),
            None => None,
        };
        Poll::Ready(catch(|| drop(self.0.take())).and(output))
    }
}

impl<F> Drop for Caught<F> {
    /// A future is dropped unfinished after a timeout, for example.
    fn drop(&mut self) {
        catch(|| drop(self.0.take()));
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

            fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<u8> {
                Poll::Ready(1)
            }
        }

        assert_eq!(catch_future(async { 1 }).await, Some(1));
        assert_eq!(catch_future(async { panic!("polled") }).await, None::<()>);
        assert_eq!(catch_future(Ready(Bomb)).await, None);
        drop(catch_future(Ready(Bomb)));
    }
}
