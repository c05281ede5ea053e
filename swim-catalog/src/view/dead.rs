//! The instances on dead members. They show operators what is missing. Clients get them only from a
//! member that has found nobody since its restart.
//!
//! The listings share their memory with the member's keys, and keep these after it is reaped.
//! The cluster does not send the keys of a dead member, so after a restart they come from a file.
//! A second file has the instances of the members that were live at the stop. Clients never get
//! those.

use std::collections::BTreeMap;
use std::sync::Arc;

use swim_cluster::internal::BackgroundFile;
use swim_cluster::kv::{Copies, Snapshot};
use swim_cluster::{MemberState, MemberView, Members};
use swim_kv::internal::SharedList;

use crate::record::KEY_PREFIX;
use crate::view::by_member::{ByMember, replace_in};
use crate::view::key::{Key, StoredKey};
use crate::view::listing::{Host, Listing, Listings};

/// The instances on dead members.
#[derive(Debug, Default)]
pub(crate) struct Dead {
    /// Sorted by service, member and ID.
    list: SharedList<Listing>,
    /// All dead members, with the keys that `list` shows.
    hosts: BTreeMap<String, (Arc<Host>, Snapshot)>,
    /// The keys from before the restart, by member. `list` shows those of the members in `hosts`.
    restored: BTreeMap<String, Vec<Arc<StoredKey>>>,
    /// The instances of those keys with their last known status. A member that returns keeps them
    /// until its keys arrive.
    before_death: ByMember,
    /// The instances of the members that were live at the stop, until this run sees them alive or
    /// has their keys. `list` shows those of the members in `hosts`.
    former: ByMember,
    /// While lost members return, `list` and `former` as they were before. Their keys arrive after
    /// them.
    before_return: Option<[SharedList<Listing>; 2]>,
    /// `None` without a data directory.
    pub(crate) file: Option<BackgroundFile>,
}

impl Dead {
    /// Follows the state of a member.
    pub(crate) fn follow_member(&mut self, name: &str, members: &Members, copies: &Copies) {
        let member = members.views().get_any(name);
        if member.is_none_or(|it| it.state() == MemberState::Left) {
            self.before_death.set(name, Vec::new());
        }
        if member.is_some_and(is_accounted_for) {
            self.drop_former(name);
        }
        let was_dead = self.hosts.contains_key(name);
        if let Some(member) = member.filter(|it| it.state() == MemberState::Dead) {
            if !was_dead {
                let host = Arc::new(Host::new(name.into(), member));
                self.hosts.insert(name.to_owned(), (host, Snapshot::default()));
                self.show_restored(name);
                self.show_former(name);
                self.follow_keys(name, copies);
            }
        } else if was_dead {
            self.drop_restored(name);
            self.drop_former(name);
            self.follow_keys(name, &Copies::default());
            self.hosts.remove(name);
            debug_assert!(
                !self.hosts.is_empty() || self.list.is_empty(),
                "only dead members have instances in this list"
            );
        } else if member.is_some() {
            self.drop_restored(name);
        }
    }

    /// Notes whether lost members are returning. Call it before [`Self::follow_member`].
    pub(super) fn follow_return(&mut self, is_returning: bool) {
        if is_returning {
            self.before_return
                .get_or_insert_with(|| [self.list.clone(), self.former.list().clone()]);
        } else {
            self.before_return = None;
        }
    }

    /// Follows the keys of a member, if it is dead.
    pub(crate) fn follow_keys(&mut self, member: &str, copies: &Copies) {
        if copies.of(member).is_some_and(|keys| !keys.is_empty()) {
            self.drop_restored(member);
            self.drop_former(member);
            self.before_death.set(member, Vec::new());
        }
        let Some((host, keys)) = self.hosts.get_mut(member) else { return };
        let (host, latest) = (Arc::clone(host), copies.of(member).cloned().unwrap_or_default());
        let former = std::mem::replace(keys, latest.clone());
        for (old, new) in latest.written_since(&former, KEY_PREFIX) {
            let [old, new] = [old, new].map(|entry| Listing::read(&host, entry?));
            self.replace(old, new);
        }
    }

    fn replace(&mut self, old: Option<Listing>, new: Option<Listing>) {
        replace_in(&mut self.list, old.as_ref(), new.map(Listing::on_dead_member));
        self.file.iter().for_each(BackgroundFile::mark_outdated);
    }

    /// Adds the keys from before the restart, unless this run knows more about their member.
    pub(super) fn restore(&mut self, keys: Vec<StoredKey>, members: &Members) {
        for key in keys {
            let is_outdated =
                members.views().get(&key.member).is_some_and(|it| it.state() != MemberState::Dead)
                    || self.hosts.get(&key.member).is_some_and(|(_, keys)| !keys.is_empty());
            if is_outdated {
                self.file.iter().for_each(BackgroundFile::mark_outdated);
            } else {
                self.restored.entry(key.member.clone()).or_default().push(Arc::new(key));
            }
        }
        for member in Vec::from_iter(self.restored.keys().cloned()) {
            self.show_restored(&member);
        }
    }

    fn restored_listings(&self, member: &str) -> Vec<Listing> {
        let Some((host, _)) = self.hosts.get(member) else { return Vec::new() };
        let keys = self.restored.get(member).into_iter().flatten().cloned();
        keys.filter_map(|key| Listing::from_key(host, Key::Stored(key))).collect()
    }

    fn show_restored(&mut self, member: &str) {
        let listings = self.restored_listings(member);
        listings.iter().for_each(|it| self.replace(None, Some(it.clone())));
        self.before_death.set(member, listings);
    }

    /// Adds the instances of the members that were live at the stop, unless this run knows more.
    pub(super) fn restore_former(
        &mut self,
        stored: BTreeMap<String, Vec<Listing>>,
        members: &Members,
        copies: &Copies,
    ) {
        for (member, listings) in stored {
            let is_outdated = members.views().get(&member).is_some_and(is_accounted_for)
                || copies.of(&member).is_some()
                || self.hosts.get(&member).is_some_and(|(_, keys)| !keys.is_empty())
                || self.restored.contains_key(&member);
            if !is_outdated {
                self.former.set(&member, listings);
                self.show_former(&member);
            }
        }
    }

    fn show_former(&mut self, member: &str) {
        let Some((host, _)) = self.hosts.get(member) else { return };
        for former in self.former.of(member) {
            let listing = Listing::from_key(host, Key::Stored(Arc::new(former.to_stored())));
            replace_in(&mut self.list, None, listing.map(Listing::on_dead_member));
        }
    }

    fn drop_former(&mut self, member: &str) {
        for former in self.former.of(member) {
            replace_in(&mut self.list, Some(former), None);
        }
        self.former.set(member, Vec::new());
    }

    fn unlisted_former(&self) -> impl Iterator<Item = &String> {
        self.former.members().filter(|it| !self.hosts.contains_key(*it))
    }

    pub(super) fn has_unlisted_former(&self) -> bool {
        self.unlisted_former().next().is_some()
    }

    /// Drops the former instances of the members that this run does not list as dead.
    pub(super) fn drop_unlisted_former(&mut self) {
        for member in Vec::from_iter(self.unlisted_former().cloned()) {
            self.drop_former(&member);
        }
    }

    pub(super) fn former_listings(&self) -> Listings {
        Listings::all(self.former.list())
    }

    fn drop_restored(&mut self, member: &str) {
        self.restored_listings(member).into_iter().for_each(|it| self.replace(Some(it), None));
        if self.restored.remove(member).is_some() {
            self.file.iter().for_each(BackgroundFile::mark_outdated);
        }
    }

    /// Drops the restored keys of the members that this run does not list.
    pub(super) fn drop_unlisted(&mut self) {
        if self.unlisted().next().is_some() {
            self.restored.retain(|member, _| self.hosts.contains_key(member));
            self.file.iter().for_each(BackgroundFile::mark_outdated);
        }
    }

    fn unlisted(&self) -> impl Iterator<Item = &Arc<StoredKey>> {
        self.restored.values().flatten().filter(|it| !self.hosts.contains_key(&it.member))
    }

    /// Returns true if no dead member has an instance, now or in the file.
    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
            && self.restored.is_empty()
            && self.former.list().is_empty()
            && self.file.as_ref().is_none_or(BackgroundFile::is_restored)
    }

    /// Returns the keys that the next run needs.
    pub(super) fn to_stored(&self) -> impl Iterator<Item = Arc<StoredKey>> + use<> {
        let unlisted = Vec::from_iter(self.unlisted().cloned());
        let former = self.former.list().clone();
        let seen =
            self.listings(None).filter(move |it| former.search(|of| of.compare(it)).is_err());
        seen.map(|it| Arc::new(it.to_stored())).chain(unlisted)
    }

    pub(crate) fn has_member(&self, name: &str) -> bool {
        self.hosts.contains_key(name)
    }

    pub(crate) fn list(&self) -> &SharedList<Listing> {
        &self.list
    }

    /// Returns the instances of one service by its name in lower case, or of all.
    pub(crate) fn listings(&self, service: Option<&str>) -> Listings {
        service.map_or_else(|| Listings::all(&self.list), |name| Listings::of(&self.list, name))
    }

    /// Returns the instances of a service on members that are dead or unseen since the restart, or
    /// were until a moment ago.
    pub(super) fn last_known(&self, service: &str) -> impl Iterator<Item = Listing> {
        let lists =
            [&self.list, self.former.list()].into_iter().chain(self.before_return.iter().flatten());
        lists.flat_map(move |list| Listings::of(list, service))
    }

    /// Returns the instances of a service from before the restart, with their last known status.
    pub(super) fn stored_before_death(&self, service: &str) -> Listings {
        Listings::of(self.before_death.list(), service)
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

    /// Returns the instances of each service that is not `listed` at all.
    pub(crate) fn only_here(
        &self,
        listed: &SharedList<Listing>,
    ) -> impl Iterator<Item = Listings> + use<> {
        let listed = listed.clone();
        self.listings(None).by_service().filter_map(move |(service, listings)| {
            Listings::of(&listed, &service).iter().next().is_none().then_some(listings)
        })
    }
}

/// Returns true if a member's former instances are not lost. A suspect may be cut off before its
/// keys arrive.
fn is_accounted_for(member: &MemberView) -> bool {
    matches!(member.state(), MemberState::Alive | MemberState::Left)
}
