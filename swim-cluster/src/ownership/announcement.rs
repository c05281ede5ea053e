//! Keeps a call in this node's record for as long as it is live.

use std::sync::Arc;

use swim_node::MemberView;
use swim_transport::internal::boxed;
use tokio::sync::mpsc::WeakSender;
use tokio::sync::mpsc::error::TrySendError;

use crate::calls::Command;
use crate::context::NodeContext;
use crate::context::group_calls::Call;
use crate::diagnostics::groups::CallStatus;
use crate::node::Node;
use crate::util::lock;

/// Number of members of the group that get a change at once. The others get it by gossip.
const SENT_FIRST: usize = 8;

/// Announces a call until it is dropped. It does not keep the node running.
pub(super) struct Announcement {
    node: Arc<NodeContext>,
    commands: WeakSender<Command>,
    id: u64,
    call: Call,
}

impl Announcement {
    pub(super) fn new(node: &Node, call: Call, status: Option<Arc<CallStatus>>) -> Self {
        let id = lock(&node.context.group_calls).add(call, status);
        let this =
            Self { node: Arc::clone(&node.context), commands: node.commands.downgrade(), id, call };
        this.send();
        this
    }

    /// Returns true if this changes the call.
    pub(super) fn set_active(&mut self, is_active: bool) -> bool {
        let has_changed = std::mem::replace(&mut self.call.is_active, is_active) != is_active;
        if has_changed {
            lock(&self.node.group_calls).set_active(self.id, is_active);
            self.send();
        }
        has_changed
    }

    /// Lets the node's task announce the calls that are live by then. So the order does not matter.
    fn send(&self) {
        let (node, call) = (Arc::clone(&self.node), self.call);
        self.submit(Command::Call(Box::new(move |core, now| {
            let (text, members) = (lock(&node.group_calls).text(), core.members().clone());
            let is_in_group = |member: &&MemberView| {
                let calls = Call::all_of(member);
                member.name() != node.name
                    && calls.is_some_and(|mut calls| calls.any(|it| it.has_group_of(call)))
            };
            let first = members.views().live().filter(is_in_group).take(SENT_FIRST);
            core.announce_calls(now, &text, &Vec::from_iter(first.map(MemberView::name)));
            Box::new(|| ())
        })));
    }

    /// Lets the node's task send its record to these members, and probe them.
    pub(super) fn probe(&self, names: Vec<Arc<str>>) {
        self.submit(Command::Call(Box::new(move |core, now| {
            core.probe_with_record(now, &Vec::from_iter(names.iter().map(|it| &**it)));
            Box::new(|| ())
        })));
    }

    fn submit(&self, command: Command) {
        let Some(commands) = self.commands.upgrade() else { return };
        if let Err(TrySendError::Full(command)) = commands.try_send(command) {
            self.node.runtime.spawn(boxed(async move { drop(commands.send(command).await) }));
        }
    }
}

impl Drop for Announcement {
    fn drop(&mut self) {
        lock(&self.node.group_calls).remove(self.id);
        self.send();
    }
}
