//! Publishes the members and their keys as one value.
//!
//! A reader of the two separate channels could pair a member with the keys of its next process.

use swim_kv::Copies;
use swim_node::Members;
use tokio::sync::watch;

use crate::events::EventItem;
use crate::events::ring_buffer::EventLog;

/// The state of a node between two of its inputs.
#[derive(Debug, Clone)]
pub struct KvView {
    /// The members.
    pub members: Members,
    /// Their keys.
    pub copies: Copies,
    /// Rises with each new snapshot of the members.
    pub members_version: u64,
    /// The number of events so far.
    position: u64,
    log: EventLog,
}

impl KvView {
    /// Returns the live members whose keys are stale, sorted by name.
    pub fn stale_members(&self) -> impl Iterator<Item = &str> {
        self.copies
            .stale()
            .filter(|name| self.members.get(name).is_some_and(|it| it.state.is_live()))
    }

    /// Returns the members of the events since an older view in their order, or `None` if these
    /// events are no longer stored.
    pub fn members_with_events(&self, older: &Self) -> Option<Vec<String>> {
        let mut names = Vec::new();
        for position in older.position..self.position {
            match self.log.read(position)?.0 {
                EventItem::Event(event) => names.push(event.name),
                EventItem::Missed(_) => return None,
                _ => {}
            }
        }
        Some(names)
    }
}

/// The sending end of the [`KvView`].
pub(super) struct KvViewSender {
    pub(super) view: watch::Sender<KvView>,
    copies: watch::Receiver<Copies>,
}

impl KvViewSender {
    pub(super) fn new(
        members: Members,
        mut copies: watch::Receiver<Copies>,
        log: EventLog,
    ) -> Self {
        let view = KvView {
            members,
            copies: copies.borrow_and_update().clone(),
            members_version: 0,
            position: 0,
            log,
        };
        Self { view: watch::Sender::new(view), copies }
    }

    /// Publishes a new view if the members or the keys have changed. O(1).
    pub(super) fn publish(&mut self, members: &Members, has_new_members: bool) {
        if has_new_members || self.copies.has_changed().unwrap_or(false) {
            self.view.send_modify(|view| {
                if has_new_members {
                    view.members = members.clone();
                    view.members_version += 1;
                }
                view.copies = self.copies.borrow_and_update().clone();
                view.position = view.log.before_end(0);
            });
        }
    }
}
