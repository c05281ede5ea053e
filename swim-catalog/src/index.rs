//! The instances of all live members, arranged so that a lookup takes time only for its answer.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};

use swim_cluster::Members;

use crate::instance::Instance;

/// Healthy instances, and their distinct addresses.
#[derive(Debug, Default)]
pub(crate) struct Group {
    pub(crate) instances: Vec<Arc<Instance>>,
    pub(crate) v4: Vec<IpAddr>,
    pub(crate) v6: Vec<IpAddr>,
}

/// The instances of one service.
#[derive(Debug, Default)]
pub(crate) struct Entry {
    /// By member and ID.
    pub(crate) instances: BTreeMap<(String, String), Arc<Instance>>,
    /// The version of the index at the last change.
    pub(crate) version: u64,
    /// The healthy ones by tag in lower case, and all under the empty tag. The first lookup after a
    /// change makes them.
    groups: OnceLock<HashMap<String, Group>>,
}

impl Entry {
    pub(crate) fn healthy(&self, tag: &str) -> Option<&Group> {
        self.groups.get_or_init(|| self.group()).get(tag)
    }

    fn group(&self) -> HashMap<String, Group> {
        let mut groups: HashMap<String, Group> = HashMap::new();
        for instance in self.instances.values().filter(|instance| instance.is_healthy()) {
            let tags = instance.tags.iter().map(|tag| tag.to_ascii_lowercase());
            for tag in tags.chain([String::new()]).collect::<BTreeSet<_>>() {
                groups.entry(tag).or_default().instances.push(Arc::clone(instance));
            }
        }
        for group in groups.values_mut() {
            let addresses: BTreeSet<_> = group.instances.iter().map(|it| it.address.ip()).collect();
            (group.v4, group.v6) = addresses.into_iter().partition(IpAddr::is_ipv4);
        }
        groups
    }
}

/// All that lookups read.
#[derive(Debug)]
pub(crate) struct Index {
    pub(crate) services: BTreeMap<String, Entry>,
    /// The instances of each member, by ID.
    by_member: HashMap<String, BTreeMap<String, Arc<Instance>>>,
    /// Rises with each change. It starts at the time in microseconds, so also with each restart.
    pub(crate) version: u64,
    /// The version at which the last service has disappeared, and at which names or tags changed.
    pub(crate) removal_version: u64,
    pub(crate) names_version: u64,
    pub(crate) is_synced: bool,
    /// Whether this member is isolated, and keeps the instances from before.
    pub(crate) is_stale: bool,
    pub(crate) members: Members,
    /// The addresses of the live members, by their names in lower case.
    addresses: OnceLock<HashMap<String, IpAddr>>,
}

impl Index {
    pub(crate) fn new(members: Members) -> Self {
        let version =
            SystemTime::now().duration_since(UNIX_EPOCH).map_or(1, |it| it.as_micros() as u64);
        Self {
            services: BTreeMap::new(),
            by_member: HashMap::new(),
            version,
            removal_version: version,
            names_version: version,
            is_synced: false,
            is_stale: false,
            members,
            addresses: OnceLock::new(),
        }
    }

    pub(crate) fn set_members(&mut self, members: Members) {
        (self.members, self.addresses) = (members, OnceLock::new());
    }

    /// Returns the address of a live member, by its name in lower case.
    pub(crate) fn address_of(&self, name: &str) -> Option<IpAddr> {
        let entry = |it: &swim_cluster::MemberInfo| (it.name.to_ascii_lowercase(), it.address.ip());
        let exact =
            self.members.get(name).filter(|it| it.state.is_live()).map(|it| it.address.ip());
        let all = || self.addresses.get_or_init(|| self.members.live().map(entry).collect());
        exact.or_else(|| all().get(name).copied()).map(|ip| ip.to_canonical())
    }

    /// Returns the version at which the answer for a service has last changed.
    pub(crate) fn version_of(&self, service: &str) -> u64 {
        self.services.get(service).map_or(self.removal_version, |entry| entry.version)
    }

    pub(crate) fn instances(
        &self,
        service: &str,
    ) -> impl Iterator<Item = &Arc<Instance>> + use<'_> {
        self.services.get(service).into_iter().flat_map(|entry| entry.instances.values())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.services.values().flat_map(|entry| entry.instances.values())
    }

    /// Replaces or removes the instance of a member with this ID.
    pub(crate) fn set(&mut self, member: &str, id: &str, instance: Option<Instance>) {
        let own = self.by_member.entry(member.to_owned()).or_default();
        let new = instance.map(Arc::new);
        let old = match &new {
            Some(new) => own.insert(id.to_owned(), Arc::clone(new)),
            None => own.remove(id),
        };
        if own.is_empty() {
            self.by_member.remove(member);
        }
        if old == new {
            return;
        }
        self.version += 1;
        let names = |it: &Option<Arc<Instance>>| {
            it.as_ref().map(|it| (it.service.clone(), it.tags.clone()))
        };
        if names(&old) != names(&new) {
            self.names_version = self.version;
        }
        let key = (member.to_owned(), id.to_owned());
        if let Some(old) = old {
            let entry = self.touch(&old.service);
            entry.instances.remove(&key);
            if entry.instances.is_empty() {
                self.services.remove(&old.service);
                self.removal_version = self.version;
            }
        }
        if let Some(new) = new {
            self.touch(&new.service).instances.insert(key, Arc::clone(&new));
        }
    }

    pub(crate) fn remove_member(&mut self, member: &str) {
        let ids = self.by_member.get(member).into_iter().flat_map(BTreeMap::keys);
        for id in ids.cloned().collect::<Vec<_>>() {
            self.set(member, &id, None);
        }
    }

    fn touch(&mut self, service: &str) -> &mut Entry {
        let entry = self.services.entry(service.to_owned()).or_default();
        (entry.version, entry.groups) = (self.version, OnceLock::new());
        entry
    }
}
