//! Passes snapshots and events to the handles of a node.

use swim_node::{Members, NodeCore};
use tokio::sync::watch;

use crate::context::NodeContext;
#[cfg(feature = "kv")]
use crate::driver::kv_view::KvViewSender;
use crate::events::ring_buffer::Writer;
use crate::events::{EventItem, EventStream};

/// The sending ends of what users read.
pub(super) struct Publisher {
    pub(super) members: watch::Sender<Members>,
    pub(super) events: Writer,
    #[cfg(feature = "kv")]
    pub(super) kv: KvViewSender,
    /// Whether the join is done, for callers of `joined`.
    pub(super) ready: watch::Sender<bool>,
    /// The value of `ready`, which is read without its lock.
    is_ready: bool,
    /// Whether the node waits on loopback, and so is not ready whatever the core says.
    pub(super) lacks_address: bool,
    /// Whether the node was in standby or had left after the last command.
    cannot_lead: bool,
    /// Whether the members have changed since the last [`publish`](Self::publish).
    pub(super) has_new_members: bool,
    /// Events since then.
    pub(super) new_events: Vec<EventItem>,
}

impl Publisher {
    #[cfg_attr(not(feature = "kv"), expect(unused_variables, reason = "it has the keys"))]
    pub(super) fn new(core: &NodeCore, context: &NodeContext, lacks_address: bool) -> Self {
        let (events, is_ready) = (Writer::default(), core.is_ready() && !lacks_address);
        Self {
            members: watch::Sender::new(core.members().clone()),
            #[cfg(feature = "kv")]
            kv: KvViewSender::new(
                core,
                context.started_at.into_std(),
                context.copies.clone(),
                events.log(),
            ),
            events,
            ready: watch::Sender::new(is_ready),
            is_ready,
            lacks_address,
            cannot_lead: false,
            has_new_members: false,
            new_events: Vec::new(),
        }
    }

    /// Returns the last snapshot, and the events after it.
    pub(super) fn subscribe(&self) -> (Members, EventStream) {
        let log = self.events.log();
        let position = log.before_end(0);
        (self.members.borrow().clone(), EventStream::new(log, position))
    }

    /// Publishes that the node gives up the lead, before its packets let another member take it.
    pub(super) fn publish_loss_of_lead(&mut self, core: &NodeCore) {
        let local = core.members().views().local();
        let cannot_lead = local.is_standby() || !local.state().is_live();
        if !std::mem::replace(&mut self.cannot_lead, cannot_lead) && cannot_lead {
            self.members.send_replace(core.members().clone());
        }
    }

    /// Publishes the snapshot and then the events, so that a reader of an event sees its result.
    pub(super) fn publish(&mut self, core: &NodeCore) {
        let has_new_members = std::mem::take(&mut self.has_new_members);
        if has_new_members {
            self.members.send_replace(core.members().clone());
        }
        if !self.new_events.is_empty() {
            self.events.extend(std::mem::take(&mut self.new_events));
        }
        #[cfg(feature = "kv")]
        self.kv.publish(core, has_new_members);
        if self.is_ready != (core.is_ready() && !self.lacks_address) {
            self.is_ready = !self.is_ready;
            self.ready.send_replace(self.is_ready);
        }
    }
}
