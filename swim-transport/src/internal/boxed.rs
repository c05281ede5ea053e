//! Hides the type of a future, so that code which uses it is compiled once.
//!
//! Box a future in two cases, unless each packet would pay for the allocation:
//!
//! - It becomes a task. Tokio compiles its task code again for each type of future.
//! - It is large, and other crates await it. Each of them compiles the body of an `async fn` again,
//!   with all that the body awaits. The function that boxes must be neither generic nor `async`.

use std::pin::Pin;

/// A future of any type.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Moves a future to the heap.
pub fn boxed<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(future)
}
