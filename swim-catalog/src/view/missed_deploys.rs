//! Finds the hosts that have missed a deploy, and the instances that clients can do without.
//!
//! Each reader decides this from the published records. So a host that returns gets no client in
//! between, and nothing is stored. Its instances are *withheld*: clients see them in maintenance.

mod run_log;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swim_kv::internal::Entry;

use self::run_log::RunLog;
use crate::deploy_record::{DeployRecord, Target};
use crate::view::listing::{Listing, Listings};

/// The records of the listed hosts, by service in lower case.
#[derive(Debug, Default)]
pub(crate) struct MissedDeploys {
    services: BTreeMap<String, Hosts>,
    /// The services that have outdated hosts or had some, each with the version of its last check.
    pub(super) checked: BTreeMap<String, Option<u64>>,
}

#[derive(Debug, Default)]
struct Hosts {
    /// They share their memory with the keys of the members.
    records: BTreeMap<Arc<str>, Entry>,
    /// The highest target, and a member that has it.
    target: Option<(Arc<str>, Target)>,
    outdated: BTreeSet<Arc<str>>,
    log: RunLog,
}

impl Hosts {
    fn decoded(&self) -> impl Iterator<Item = (&Arc<str>, DeployRecord)> {
        self.records
            .iter()
            .filter_map(|(member, it)| Some((member, DeployRecord::decode(it.value())?)))
    }

    fn has_missed(&self, member: &str, record: &DeployRecord) -> bool {
        self.target.as_ref().is_some_and(|(_, target)| record.has_missed(member, target))
    }

    /// O(n) in the hosts only if the highest target may have changed.
    fn follow(&mut self, member: &Arc<str>, entry: Option<&Entry>) {
        match entry {
            Some(entry) => self.records.insert(Arc::clone(member), entry.clone()),
            None => self.records.remove(member),
        };
        let record = entry.and_then(|it| DeployRecord::decode(it.value())).unwrap_or_default();
        let may_change_target = match (&self.target, &record.target) {
            (Some((holder, old)), new) if holder == member => new.as_ref() != Some(old),
            (Some((_, old)), Some(new)) => rank(new) > rank(old),
            (_, new) => new.is_some(),
        };
        if may_change_target {
            let targets =
                self.decoded().filter_map(|(it, record)| Some((it.clone(), record.target?)));
            self.target = targets.max_by(|a, b| rank(&a.1).cmp(&rank(&b.1)));
            let outdated = self.decoded().filter(|(it, record)| self.has_missed(it, record));
            self.outdated = outdated.map(|(it, _)| Arc::clone(it)).collect();
        } else if self.has_missed(member, &record) {
            self.outdated.insert(Arc::clone(member));
        } else {
            self.outdated.remove(member);
        }
    }
}

/// All readers must prefer the same of two runs with one number.
fn rank(target: &Target) -> (u64, &str) {
    (target.run, &target.version)
}

impl MissedDeploys {
    /// Follows one key of a member.
    pub(super) fn follow(&mut self, member: &Arc<str>, old: Option<&Entry>, new: Option<&Entry>) {
        let Some(key) = old.or(new).map(Entry::key) else { return };
        let service = &key[DeployRecord::PREFIX.len()..];
        let hosts = self.services.entry(service.to_owned()).or_default();
        hosts.follow(member, new);
        if let Some(record) = new {
            hosts.log.follow(service, member, record, old.is_none());
        }
        if !hosts.outdated.is_empty() || self.checked.contains_key(service) {
            self.checked.insert(service.to_owned(), None);
        }
        if hosts.records.is_empty() {
            self.services.remove(service);
        }
    }

    /// Returns true if a live host of the service has missed a deploy.
    pub(crate) fn has_outdated(&self, service: &str) -> bool {
        self.services.get(service).is_some_and(|it| !it.outdated.is_empty())
    }

    pub(crate) fn is_outdated(&self, service: &str, member: &str) -> bool {
        self.services.get(service).is_some_and(|it| it.outdated.contains(member))
    }

    /// Returns the highest target of a service.
    pub(crate) fn target(&self, service: &str) -> Option<&Target> {
        self.services.get(service)?.target.as_ref().map(|(_, target)| target)
    }

    /// Counts the services with a record.
    pub(crate) fn count_services(&self) -> usize {
        self.services.len()
    }

    /// Counts the versions of a service. All unknown ones count as one, but not that of a member
    /// which has only the handler. O(n) in its hosts.
    pub(crate) fn count_versions(&self, service: &str, instances: &Listings) -> usize {
        let members = Vec::from_iter(instances.iter().map(Listing::member));
        let records = self.services.get(service).into_iter().flat_map(Hosts::decoded);
        let hosts = records.filter(|(member, it)| {
            it.update.is_some() || members.binary_search(&&***member).is_ok()
        });
        BTreeSet::from_iter(hosts.map(|(_, record)| record.update?.version)).len()
    }

    /// Returns the services with a host that has missed a deploy.
    pub(crate) fn services(&self) -> impl Iterator<Item = &String> {
        self.checked.keys().filter(|it| self.has_outdated(it))
    }
}

/// Takes the priority of each healthy instance, and whether it is outdated. Returns for each
/// whether clients can do without it.
///
/// At least half of each priority remains, or one host could get the clients of many. A priority
/// goes as a whole if it is all outdated, and another one has half as many current instances.
pub(crate) fn spare(instances: &[(u16, bool)]) -> Vec<bool> {
    let mut counts = BTreeMap::<u16, (usize, usize)>::new();
    for &(priority, is_outdated) in instances {
        let (all, current) = counts.entry(priority).or_default();
        (*all, *current) = (*all + 1, *current + usize::from(!is_outdated));
    }
    let most_current = counts.values().map(|(_, current)| *current).max().unwrap_or(0);
    let allowance = |(priority, (all, current))| {
        (priority, if current == 0 && 2 * most_current >= all { all } else { all / 2 })
    };
    let mut left = BTreeMap::from_iter(counts.into_iter().map(allowance));
    let take = |&(priority, is_outdated): &(u16, bool)| {
        let left = left.entry(priority).or_default();
        let is_spare = is_outdated && *left > 0;
        *left -= usize::from(is_spare);
        is_spare
    };
    instances.iter().map(take).collect()
}

/// Returns the withheld instances that a client needs, because it can use only these healthy ones.
pub(crate) fn needed<'a>(usable: impl Iterator<Item = &'a Listing>) -> Vec<&'a Listing> {
    let usable = Vec::from_iter(usable);
    let spare = spare(&Vec::from_iter(usable.iter().map(|it| (it.priority, it.is_withheld()))));
    let all = usable.into_iter().zip(spare);
    all.filter_map(|(it, is_spare)| (it.is_withheld() && !is_spare).then_some(it)).collect()
}

impl Listings {
    /// Brings back the withheld instances that a client needs, because it can use only some.
    /// `is_usable` gets the healthy instances as they were published.
    #[must_use]
    pub fn with_needed(mut self, is_usable: impl Fn(&Listing) -> bool) -> Self {
        if !self.iter().any(Listing::is_withheld) {
            return self;
        }
        for (_, all) in self.clone().by_service() {
            let healthy = all.iter().filter(|it| it.published_status().is_healthy());
            for listing in needed(healthy.filter(|it| is_usable(&it.as_published()))) {
                self.restore(listing);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Letters are priorities, and capitals are outdated. A dash is an instance that is left out.
    fn answer(instances: &str) -> String {
        let pair = |it: char| (it.to_ascii_lowercase() as u16, it.is_uppercase());
        let spare = spare(&Vec::from_iter(instances.chars().map(pair)));
        instances.chars().zip(spare).map(|(it, is_spare)| if is_spare { '-' } else { it }).collect()
    }

    #[test]
    fn half_of_an_answer_remains() {
        for (instances, expected) in [
            ("A", "A"),
            ("AA", "-A"),
            ("Aaa", "-aa"),
            ("AAAa", "--Aa"),
            ("Ab", "-b"),
            ("aB", "a-"),
            ("AB", "AB"),
            ("AAAAb", "--AAb"),
            ("AAAAbb", "----bb"),
            ("AAAabbbb", "--Aabbbb"),
        ] {
            assert_eq!(answer(instances), expected);
        }
    }
}
