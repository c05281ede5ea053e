//! View of a foca node, built from its notifications.

use foca::Notification;
use swim_core::engine::{Cause, Change, MemberIdx};
use swim_core::{MemberState, Reason};

use super::identity::FocaId;

/// Members by the latest notification, and how often the node itself was declared down.
#[derive(Debug)]
pub(super) struct View {
    me: MemberIdx,
    reported: Vec<Option<MemberState>>,
    /// Sum of the hashes of all live members.
    pub(super) hash: u64,
    pub(super) rejoins: u64,
    pub(super) defunct: u64,
}

impl View {
    /// Creates the view of a node that knows only itself.
    pub(super) fn new(me: &FocaId) -> Self {
        let hash = member_hash(me.member());
        Self { me: me.member(), reported: Vec::new(), hash, rejoins: 0, defunct: 0 }
    }

    /// Applies a notification and returns the change.
    pub(super) fn notified(&mut self, notification: &Notification<'_, FocaId>) -> Option<Change> {
        match notification {
            Notification::MemberUp(id) => self.change(id, MemberState::Alive),
            Notification::MemberDown(id) => self.change(id, MemberState::Dead),
            // A new identity of a dead member is reported on its own if it is alive.
            Notification::Rename(_, id) if self.is_live(id.member()) => {
                self.change(id, MemberState::Alive)
            }
            Notification::Rejoin(_) => {
                self.rejoins += 1;
                None
            }
            Notification::Defunct => {
                self.defunct += 1;
                None
            }
            Notification::Rename(..) | Notification::Active | Notification::Idle => None,
        }
    }

    /// Removes the node itself from the live members.
    pub(super) fn left(&mut self, me: &FocaId) {
        self.hash = self.hash.wrapping_sub(member_hash(me.member()));
    }

    fn is_live(&self, member: MemberIdx) -> bool {
        self.reported.get(member.0 as usize).copied().flatten().is_some_and(MemberState::is_live)
    }

    fn change(&mut self, id: &FocaId, new: MemberState) -> Option<Change> {
        let member = id.member();
        if member == self.me {
            return None; // A former identity of this node.
        }
        let at = member.0 as usize;
        if self.reported.len() <= at {
            self.reported.resize(at + 1, None);
        }
        let old = self.reported[at].replace(new);
        let hash = member_hash(member);
        match (old.is_some_and(MemberState::is_live), new.is_live()) {
            (false, true) => self.hash = self.hash.wrapping_add(hash),
            (true, false) => self.hash = self.hash.wrapping_sub(hash),
            (true, true) | (false, false) => {}
        }
        let cause = Cause { by: None, reason: Reason::Rumor };
        Some(Change { member, old, hidden: false, new: Some(new), incarnation: id.bump, cause })
    }
}

/// Hashes a member: FNV-1a, with the bits mixed so that different sets have different sums.
fn member_hash(member: MemberIdx) -> u64 {
    let fnv = member.0.to_le_bytes().into_iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let mixed = (fnv ^ (fnv >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ (mixed >> 29)
}

#[cfg(test)]
mod tests {
    use foca::Identity as _;

    use super::*;

    #[test]
    fn renewed_member_keeps_its_state() {
        let id = FocaId::new(MemberIdx(3), 1, false);
        let renewed = id.renew().expect("always");
        let mut view = View::new(&FocaId::new(MemberIdx(0), 1, false));
        let own_hash = view.hash;
        let mut notify = |notification| {
            let change = view.notified(&notification).map(|it| (it.old, it.new, it.incarnation));
            (change, view.hash != own_hash)
        };
        let (alive, dead) = (Some(MemberState::Alive), Some(MemberState::Dead));
        assert_eq!(notify(Notification::MemberUp(&id)), (Some((None, alive, 0)), true));
        let rename = || Notification::Rename(&id, &renewed);
        assert_eq!(notify(rename()), (Some((alive, alive, 1)), true));
        assert_eq!(notify(Notification::MemberDown(&renewed)), (Some((alive, dead, 1)), false));
        assert_eq!(notify(rename()), (None, false));
        assert_eq!(notify(Notification::MemberUp(&renewed)), (Some((dead, alive, 1)), true));
    }
}
