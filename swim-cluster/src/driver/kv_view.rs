//! Publishes the members and their keys as one value.
//!
//! A reader of the two separate channels could pair a member with the keys of its next process.

use swim_kv::Copies;
use swim_node::Members;
use tokio::sync::watch;

use crate::events::ring_buffer::EventLog;

/// The state of a node between two of its inputs.
#[derive(Clone)]
pub(crate) struct KvView {
    pub(crate) members: Members,
    pub(crate) copies: Copies,
    /// The number of events so far.
    pub(crate) position: u64,
}

/// The sending end of the [`KvView`].
pub(super) struct KvViewSender {
    pub(super) view: watch::Sender<KvView>,
    copies: watch::Receiver<Copies>,
    log: EventLog,
}

impl KvViewSender {
    pub(super) fn new(
        members: Members,
        mut copies: watch::Receiver<Copies>,
        log: EventLog,
    ) -> Self {
        let view = KvView { members, copies: copies.borrow_and_update().clone(), position: 0 };
        Self { view: watch::Sender::new(view), copies, log }
    }

    /// Publishes a new view if the members or the keys have changed. O(1).
    pub(super) fn publish(&mut self, members: &Members, has_new_members: bool) {
        if has_new_members || self.copies.has_changed().unwrap_or(false) {
            let (members, copies) = (members.clone(), self.copies.borrow_and_update().clone());
            self.view.send_replace(KvView { members, copies, position: self.log.before_end(0) });
        }
    }
}
