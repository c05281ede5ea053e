//! [`Subscription`]: connects one handler to the catalog, which runs on another thread.

use tokio::sync::mpsc;

use crate::filter::Handler;
use crate::trigger::ServiceChange;

/// A handler that wants the instances and their changes.
#[cfg_attr(not(feature = "catalog"), allow(dead_code, reason = "only the catalog reads it"))]
pub struct Subscription {
    pub(crate) handler: Handler,
    pub(crate) changes: mpsc::Sender<ServiceChange>,
}
