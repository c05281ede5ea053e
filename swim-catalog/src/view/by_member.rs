//! Listings that are replaced by member, and looked up by service.

use std::collections::BTreeMap;

use swim_kv::internal::SharedList;

use crate::view::listing::Listing;

#[derive(Debug, Default)]
pub(super) struct ByMember {
    /// Sorted by service, member and ID.
    list: SharedList<Listing>,
    members: BTreeMap<String, Vec<Listing>>,
}

impl ByMember {
    /// Replaces the listings of a member.
    pub(super) fn set(&mut self, member: &str, listings: Vec<Listing>) {
        for old in self.members.remove(member).unwrap_or_default() {
            replace_in(&mut self.list, Some(&old), None);
        }
        if !listings.is_empty() {
            for new in &listings {
                replace_in(&mut self.list, None, Some(new.clone()));
            }
            self.members.insert(member.to_owned(), listings);
        }
        debug_assert_eq!(self.list.is_empty(), self.members.is_empty(), "both forms agree");
    }

    pub(super) fn of(&self, member: &str) -> &[Listing] {
        self.members.get(member).map_or(&[], Vec::as_slice)
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &String> {
        self.members.keys()
    }

    pub(super) fn list(&self) -> &SharedList<Listing> {
        &self.list
    }
}

pub(super) fn replace_in(
    list: &mut SharedList<Listing>,
    old: Option<&Listing>,
    new: Option<Listing>,
) {
    if let Some(Ok(at)) = old.map(|old| list.search(|it| it.compare(old))) {
        list.remove(at);
    }
    if let Some(new) = new
        && let Err(at) = list.search(|it| it.compare(&new))
    {
        list.insert(at, new);
    }
}
