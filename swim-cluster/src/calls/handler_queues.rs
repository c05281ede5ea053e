//! The queues of the handlers for queries or for requests, by name.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use swim_core::Decline;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::util::lock;

/// The queues of all handlers. The driver owns them, so that the handlers end with the node.
#[derive(Debug)]
pub(crate) struct HandlerQueues<T, const SIZE: usize>(Mutex<HashMap<String, Sender<Arc<T>>>>);

impl<T, const SIZE: usize> Default for HandlerQueues<T, SIZE> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T, const SIZE: usize> HandlerQueues<T, SIZE> {
    /// Adds a handler and returns its queue. The queue of an earlier handler for this name ends.
    pub(crate) fn add(&self, name: String) -> Receiver<Arc<T>> {
        let (sender, receiver) = channel(SIZE);
        let mut queues = lock(&self.0);
        queues.retain(|_, queue| !queue.is_closed());
        queues.insert(name, sender);
        receiver
    }

    /// Passes an item to the handler for `name`. Returns the reason to decline if none takes it.
    pub(crate) fn dispatch(&self, name: &str, item: &Arc<T>) -> Result<(), Decline> {
        match lock(&self.0).get(name).map(|queue| queue.try_send(Arc::clone(item))) {
            Some(Ok(())) => Ok(()),
            Some(Err(TrySendError::Full(_))) => Err(Decline::Busy),
            Some(Err(TrySendError::Closed(_))) | None => Err(Decline::NoHandler),
        }
    }
}
