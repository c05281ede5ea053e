//! Lists the hosts whose streams cannot come from the proxy of a member.
//!
//! Many streams do not name their sender, and a member behind a proxy or a NAT opens them from an
//! unknown host. So only a host that a former member or a rejected peer has advertised counts as
//! that of a peer.

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;

/// Maximum number of hosts: as many as the failed members that a node lists.
const MAX_HOSTS: usize = 1_024;

/// The latest hosts at which a member has died or left, or an unlisted peer has offered its record.
#[derive(Debug, Default)]
pub(super) struct FormerHosts {
    hosts: BTreeSet<IpAddr>,
    /// The same, oldest first.
    order: VecDeque<IpAddr>,
}

impl FormerHosts {
    pub(super) fn has(&self, host: IpAddr) -> bool {
        self.hosts.contains(&host)
    }

    pub(super) fn insert(&mut self, host: IpAddr) {
        if !self.hosts.insert(host) {
            return;
        }
        if self.order.len() == MAX_HOSTS
            && let Some(oldest) = self.order.pop_front()
        {
            self.hosts.remove(&oldest);
        }
        self.order.push_back(host);
    }

    /// Removes a host from which a live member has connected.
    pub(super) fn remove(&mut self, host: IpAddr) {
        if self.hosts.remove(&host) {
            self.order.retain(|it| *it != host);
        }
    }

    #[cfg(feature = "model")]
    pub(super) fn visit_tables(&self, visit: &mut dyn FnMut(&'static str, usize, usize)) {
        visit("former hosts", self.hosts.len(), MAX_HOSTS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_host_makes_room() {
        let mut hosts = FormerHosts::default();
        let host = |number: usize| IpAddr::from((number as u32).to_be_bytes());
        (0..MAX_HOSTS).for_each(|number| hosts.insert(host(number)));
        hosts.remove(host(2));
        [1, MAX_HOSTS, MAX_HOSTS + 1].into_iter().for_each(|number| hosts.insert(host(number)));
        assert_eq!([0, 1, 2, 3].map(|number| hosts.has(host(number))), [false, true, false, true]);
    }
}
