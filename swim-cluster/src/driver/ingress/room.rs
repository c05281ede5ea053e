//! Makes room in a full member table by reaping members that died or left.

use std::collections::BTreeSet;

use swim_wire::Messages;

use crate::driver::Driver;
use crate::driver::ingress::message_rules::all_updates;
use crate::driver::send::Origin;

impl Driver {
    /// Reaps members if the table has no free place for each new member in a packet.
    pub(super) fn make_room(&mut self, messages: &Messages<'_>) {
        // The packet may also revive a member that is reaped here, which then needs a place too.
        while let count = self.count_members_to_reap(messages)
            && count > 0
            && self.protocol.reapable_count() > 0
        {
            let actions = self.protocol.reap_oldest(count);
            self.act(actions, &mut Origin::Validated);
        }
    }

    /// Returns how many new members in a packet have no free place in the table. For each of them,
    /// an old member is reaped.
    fn count_members_to_reap(&self, messages: &Messages<'_>) -> usize {
        let most = self.ingress.admission.max_members();
        let free = most.saturating_sub(self.protocol.held_count());
        if all_updates(messages).nth(free).is_none() {
            return 0;
        }
        let mut new_members = BTreeSet::new();
        for update in all_updates(messages) {
            let can_add = update.state.is_live() && update.address.is_some();
            if can_add && self.protocol.held_named(update.id).is_none() {
                new_members.insert(update.id);
            }
        }
        new_members.len().saturating_sub(free)
    }
}
