//! Work that blocks a thread for an unknown time, and whose result several checks share.
//!
//! It does not use the pool of the runtime, where it would delay the disk and the program.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, Weak};
use std::thread;

use swim_cluster::internal::lock;
use tokio::sync::oneshot;

use super::failure::Failure;

/// Runs `work` on a new thread. The caller limits the number of these.
pub(super) async fn on_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let (sender, result) = oneshot::channel();
    let started = thread::Builder::new().name(name.to_owned()).spawn(|| drop(sender.send(work())));
    started.map_err(|error| Failure::NotRun(format!("cannot start a thread: {error}")))?;
    result.await.unwrap_or_else(|_| Err(Failure::NotRun("a thread has ended early".to_owned())))
}

/// A value for each key, for as long as a check holds it.
#[derive(Debug)]
pub(super) struct SharedValues<K, V>(Mutex<HashMap<K, Weak<V>>>);

impl<K, V> Default for SharedValues<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Eq + Hash, V: Default> SharedValues<K, V> {
    pub(super) fn get(&self, key: K) -> Arc<V> {
        let mut values = lock(&self.0);
        if let Some(value) = values.get(&key).and_then(Weak::upgrade) {
            return value;
        }
        if values.len() == values.capacity() {
            values.retain(|_, value| value.strong_count() > 0);
        }
        let value = Arc::default();
        values.insert(key, Arc::downgrade(&value));
        value
    }
}
