//! Lists members that died, after the protocol has reaped them.
//!
//! Without this list, a crashed member would disappear within minutes, and alerts would end while
//! its host is still down. The protocol does not use the list.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use swim_core::{GossipMessage, Member, MemberState, MemberUpdate};

use crate::env::Env;
use crate::outbox::Outbox;
use crate::view::member_info::MemberInfo;
use crate::view::members::Members;

/// Maximum number of members in the list. A longer list drops those that died first.
const MAX_FAILED: usize = 1_024;

/// The order and the lifetime of the members in [`Members::failed`].
#[derive(Debug)]
pub(crate) struct FailedMembers {
    retention: Duration,
    /// Time of death and name, the oldest first.
    by_time: BTreeSet<(Instant, String)>,
}

impl FailedMembers {
    /// Lists each member for `retention` after its death.
    pub(crate) fn new(retention: Duration) -> Self {
        Self { retention, by_time: BTreeSet::new() }
    }

    /// Adds a dead member, unless it died too long ago.
    pub(crate) fn add(&mut self, member: MemberInfo, members: &mut Members, now: Instant) {
        let Some(died) = member.changed_at() else { return };
        if now.duration_since(died) >= self.retention {
            return;
        }
        self.remove(&member.name, members);
        self.by_time.insert((died, member.name.clone()));
        members.put_failed(member);
        debug_assert_eq!(self.by_time.len(), members.failed_count());
        if self.by_time.len() > MAX_FAILED {
            self.remove_oldest(members);
        }
    }

    /// Removes a member. Returns its last record, if it was in the list.
    pub(crate) fn remove(&mut self, name: &str, members: &mut Members) -> Option<MemberInfo> {
        let member = members.remove_failed(name)?;
        self.by_time.remove(&(member.changed_at()?, member.name.clone()));
        Some(member)
    }

    /// Removes the members that died too long ago. Returns whether there were any.
    pub(crate) fn expire(&mut self, members: &mut Members, now: Instant) -> bool {
        let mut has_expired = false;
        while let Some((died, _)) = self.by_time.first()
            && now.duration_since(*died) >= self.retention
        {
            self.remove_oldest(members);
            has_expired = true;
        }
        has_expired
    }

    fn remove_oldest(&mut self, members: &mut Members) {
        if let Some((_, name)) = self.by_time.pop_first() {
            members.remove_failed(&name);
        }
    }

    #[cfg(feature = "model")]
    pub(crate) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("failed members", self.by_time.len(), MAX_FAILED);
    }
}

/// Removes a member that the protocol has reaped from the lists of all live members.
pub(crate) fn send_removal(env: &Env, outbox: &mut Outbox, member: &MemberInfo, prune: bool) {
    // The protocol gossips only updates about members in its table. So each live member gets
    // one datagram from here. The incarnation of a member that died before this node's restart
    // is unknown. Other members ignore an update whose incarnation is too low. The next start
    // of the member has a higher one.
    let incarnation = match member.incarnation {
        0 => env.protocol.local_member().incarnation,
        known => known,
    };
    let mark = if prune { Member::PRUNED } else { Member::REMOVED };
    let update = MemberUpdate {
        id: member.name.as_str().into(),
        state: MemberState::Left,
        incarnation,
        address: None,
        metadata: Some(HashMap::from([(mark.to_owned(), env.own_name().to_owned())])),
    };
    let message = GossipMessage::Gossip { updates: vec![update] };
    for to in env.protocol.all_members() {
        if to.state.is_live() && to.id.as_str() != env.own_name() {
            outbox.send(to.address, (&message).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::SystemTime;

    use swim_core::GossipProtocol;

    use super::*;
    use crate::clock::NodeClock;
    use crate::stored::{Place, Standing};

    const HOUR: Duration = Duration::from_secs(3_600);

    /// Returns an empty list, and members that died this many seconds ago.
    fn list(died: impl Iterator<Item = u64>) -> (FailedMembers, Members, Vec<MemberInfo>) {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let (clock, time) = (NodeClock::for_tests(), SystemTime::now());
        let protocol = GossipProtocol::new("me".into(), address, Default::default());
        let members = Members::single_node(MemberInfo::new(protocol.local_member(), &clock, time));
        let unix = clock.system_time().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs();
        let dead = died.map(|ago| {
            let place = Place { address, standing: Standing::Dead, since: unix - ago };
            MemberInfo::dead(&format!("n{ago}"), &place, &clock)
        });
        (FailedMembers::new(24 * HOUR), members, dead.collect())
    }

    #[test]
    fn list_keeps_the_latest_deaths() {
        let (mut failed, mut members, dead) = list(0..2_000);
        dead.into_iter().rev().for_each(|member| failed.add(member, &mut members, Instant::now()));
        assert_eq!((members.failed_count(), failed.by_time.len()), (MAX_FAILED, MAX_FAILED));
        assert!(members.get_failed("n1023").is_some() && members.get_failed("n1024").is_none());
        assert_eq!(members.len(), 1);
    }

    #[test]
    fn members_expire_after_the_retention() {
        let (mut failed, mut members, dead) = list([10, 23 * 3_600, 25 * 3_600].into_iter());
        dead.into_iter().for_each(|member| failed.add(member, &mut members, Instant::now()));
        assert_eq!(members.failed_count(), 2);
        assert!(!failed.expire(&mut members, Instant::now()));
        assert!(failed.expire(&mut members, Instant::now() + HOUR));
        assert_eq!(
            members.failed().map(|member| member.name.as_str()).collect::<Vec<_>>(),
            ["n10"]
        );
        assert!(failed.remove("n10", &mut members).is_some() && failed.by_time.is_empty());
    }
}
