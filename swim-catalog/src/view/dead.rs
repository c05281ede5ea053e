//! The instances on dead members. No client gets them, but they show operators what is missing.
//!
//! The listings share their memory with the member's keys, and keep these after it is reaped.

use std::collections::BTreeMap;
use std::sync::Arc;

use swim_cluster::kv::{Copies, Snapshot};
use swim_cluster::{MemberState, Members};
use swim_kv::internal::SharedList;

use crate::record::KEY_PREFIX;
use crate::view::listing::{Host, Listing, Listings};

/// The instances on dead members.
#[derive(Debug, Default)]
pub(crate) struct Dead {
    /// Sorted by service, member and ID.
    list: SharedList<Listing>,
    /// All dead members, with the keys that `list` shows.
    hosts: BTreeMap<String, (Arc<Host>, Snapshot)>,
}

impl Dead {
    /// Follows the state of a member.
    pub(crate) fn follow_member(&mut self, name: &str, members: &Members, copies: &Copies) {
        let member = members.get(name).or_else(|| members.get_failed(name));
        match (member.filter(|it| it.state == MemberState::Dead), self.hosts.contains_key(name)) {
            (Some(member), false) => {
                let host = Arc::new(Host::new(name.into(), member));
                self.hosts.insert(name.to_owned(), (host, Snapshot::default()));
                self.follow_keys(name, copies);
            }
            (None, true) => {
                self.follow_keys(name, &Copies::default());
                self.hosts.remove(name);
            }
            _ => {}
        }
    }

    /// Follows the keys of a member, if it is dead.
    pub(crate) fn follow_keys(&mut self, member: &str, copies: &Copies) {
        let Some((host, keys)) = self.hosts.get_mut(member) else { return };
        let former = std::mem::replace(keys, copies.of(member).cloned().unwrap_or_default());
        for (old, new) in keys.written_since(&former, KEY_PREFIX) {
            let [old, new] = [old, new].map(|entry| Listing::read(host, entry?));
            if let Some(Ok(at)) = old.map(|old| self.list.search(|it| it.compare(&old))) {
                self.list.remove(at);
            }
            if let Some(new) = new
                && let Err(at) = self.list.search(|it| it.compare(&new))
            {
                self.list.insert(at, new.on_dead_member());
            }
        }
    }

    /// Returns the instances of one service by its name in lower case, or of all.
    pub(crate) fn listings(&self, service: Option<&str>) -> Listings {
        service.map_or_else(|| Listings::all(&self.list), |name| Listings::of(&self.list, name))
    }

    /// Returns the instances of each service that is not `listed` on any other member. An isolated
    /// member goes on listing instances of dead members.
    pub(crate) fn lost(
        &self,
        service: Option<&str>,
        listed: &SharedList<Listing>,
    ) -> impl Iterator<Item = Listings> + Clone + use<> {
        let (dead, listed) = (self.list.clone(), listed.clone());
        self.listings(service).by_service().filter_map(move |(service, listings)| {
            let is_dead = |it: &Listing| dead.search(|other| other.compare(it)).is_ok();
            Listings::of(&listed, &service).iter().all(is_dead).then_some(listings)
        })
    }
}
