//! Queries DNS servers: those of resolv.conf, or a configured one.

mod servers;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;

use hickory_resolver::lookup::Lookup;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::rdata::SRV;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::{Hosts, TokioResolver};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::discovery::{FoundAddresses, LOOKUP_TIMEOUT, shuffle_if_many};
use servers::{Servers, ask_in_order, is_denial, servers};

/// Timeout of all questions about a host, one for each search domain. It leaves time to read the
/// hosts file.
const HOST_TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout of all questions about a host that the hosts file has.
const LISTED_HOST_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of the other SRV targets after one has an address. A node that starts waits three
/// seconds for its seeds.
const OTHER_TARGETS_TIMEOUT: Duration = Duration::from_secs(1);
/// Most priorities of a service, and most targets of each that are looked up. An answer can list
/// thousands of targets. Further priorities count as the last one.
const MAX_PRIORITIES: usize = 3;
const MAX_TARGETS: usize = 16;

/// Returns all addresses of a host.
pub(crate) async fn host(
    server: Option<SocketAddr>,
    name: &str,
    port: u16,
) -> Result<Vec<SocketAddr>, String> {
    let ips = host_ips(servers(server)?.resolvers, &parse_name(name)?).await?;
    Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

/// Returns the addresses of the service's targets. Targets of one priority are in the order of
/// [`by_weight`].
pub(crate) async fn service(
    server: Option<SocketAddr>,
    name: &str,
) -> Result<FoundAddresses, String> {
    let mut servers = servers(server)?;
    let found = service_records(&mut servers, &parse_name(name)?).await.map_err(describe)?;
    let mut targets: BTreeMap<u16, Vec<&SRV>> = BTreeMap::new();
    for record in found.answers() {
        if let RData::SRV(target) = &record.data
            && !target.target.is_root()
        {
            targets.entry(target.priority).or_default().push(target);
        }
    }
    let mut groups = vec![Vec::new(); MAX_PRIORITIES];
    for (rank, targets) in targets.into_values().enumerate() {
        groups[rank.min(MAX_PRIORITIES - 1)].extend(by_weight(targets).into_iter().enumerate());
    }
    let mut lookups = JoinSet::new();
    for (priority, mut targets) in groups.into_iter().enumerate() {
        // Weights count only within a priority, so those of the last group take turns. Their
        // order is random, because there can be more of them than targets are tried.
        let hasher = RandomState::new();
        targets.sort_by_key(|(place, target)| (*place, hasher.hash_one(target.priority)));
        for (place, (_, target)) in targets.into_iter().take(MAX_TARGETS).enumerate() {
            let (resolvers, name, port) =
                (servers.resolvers.clone(), target.target.clone(), target.port);
            lookups.spawn(async move {
                let ips = host_ips(resolvers, &name).await;
                (priority, place, port, ips.map_err(|why| format!("{}: {why}", name.to_ascii())))
            });
        }
    }
    let (mut addresses, mut failed) = (BTreeMap::<usize, BTreeMap<_, _>>::new(), None);
    let mut until = Instant::now() + LOOKUP_TIMEOUT;
    while let Ok(Some(lookup)) = timeout_at(until, lookups.join_next()).await {
        // A lookup that panicked has no result.
        let Ok((priority, place, port, found)) = lookup else { continue };
        match found {
            Ok(mut ips) => {
                until = until.min(Instant::now() + OTHER_TARGETS_TIMEOUT);
                shuffle_if_many(&mut ips);
                // The first address of each target comes before the second one of any.
                let ips = ips.into_iter().enumerate();
                let places = ips.map(|(number, ip)| ((number, place), SocketAddr::new(ip, port)));
                addresses.entry(priority).or_default().extend(places);
            }
            Err(why) => failed = Some(why),
        }
    }
    if !lookups.is_empty() {
        failed.get_or_insert_with(|| describe(NetError::Timeout));
    }
    let in_order = |found: BTreeMap<_, _>| found.into_values().collect();
    Ok(FoundAddresses { priorities: addresses.into_values().map(in_order).collect(), failed })
}

/// Asks all servers for one name of the search list before the next name. The library would report
/// only the last name's error, which hides a server that has failed.
async fn service_records(servers: &mut Servers, name: &Name) -> Result<Lookup, NetError> {
    let mut error = None;
    for name in servers.candidates(name) {
        let ask = |resolver: TokioResolver| {
            let name = name.clone();
            async move { resolver.srv_lookup(name).await }
        };
        match ask_in_order(&mut servers.resolvers, ask).await {
            Ok(found) => return Ok(found),
            Err(next) => error = error.filter(|known| !is_denial(known)).or(Some(next)),
        }
    }
    Err(error.unwrap_or(NetError::Timeout))
}

/// Orders targets at random. A target comes first with a probability in proportion to its weight
/// (RFC 2782).
fn by_weight(targets: Vec<&SRV>) -> Vec<&SRV> {
    // The keys of the hasher are random.
    let hasher = RandomState::new();
    let mut keyed: Vec<(f64, &SRV)> = Vec::new();
    for (place, target) in targets.into_iter().enumerate() {
        let random = (hasher.hash_one(place) as f64 + 1.0) / u64::MAX as f64;
        // The minimum of exponential variables. Weight 0 has a very small chance.
        keyed.push((-random.ln() / f64::from(target.weight).max(0.01), target));
    }
    keyed.sort_by(|(one, _), (other, _)| one.total_cmp(other));
    keyed.into_iter().map(|(_, target)| target).collect()
}

/// Asks the DNS for a host, and then the hosts file.
async fn host_ips(mut resolvers: Vec<TokioResolver>, name: &Name) -> Result<Vec<IpAddr>, String> {
    let started = Instant::now();
    let mut lookup = pin!(ask_in_order(&mut resolvers, |resolver| {
        let name = name.clone();
        async move { resolver.lookup_ip(name).await }
    }));
    let mut answer = timeout(LISTED_HOST_TIMEOUT, &mut lookup).await;
    if let Ok(Ok(found)) = answer {
        return Ok(found.iter().collect());
    }
    let listed = in_hosts_file(name);
    if !listed.is_empty() {
        return Ok(listed);
    }
    if answer.is_err() {
        answer = timeout_at(started + HOST_TIMEOUT, lookup).await;
    }
    match answer {
        Ok(Ok(found)) => Ok(found.iter().collect()),
        Ok(Err(error)) => Err(describe(error)),
        Err(_) => Err(describe(NetError::Timeout)),
    }
}

/// Parses the name of a host or service. Unlike other parsers, this one accepts `_` everywhere.
pub(crate) fn parse_name(text: &str) -> Result<Name, String> {
    Name::from_ascii(text).map_err(|error| describe(error.into()))
}

/// Returns the addresses of a host in the hosts file, also if the name has a final dot.
pub(crate) fn in_hosts_file(name: &Name) -> Vec<IpAddr> {
    let Ok(hosts) = Hosts::from_system() else { return Vec::new() };
    let mut found = Vec::new();
    for kind in [RecordType::A, RecordType::AAAA] {
        if let Some(lookup) = hosts.lookup_static_host(&Query::query(name.clone(), kind)) {
            found.extend(lookup.answers().iter().filter_map(|record| record.data.ip_addr()));
        }
    }
    found
}

/// Describes an error in one line. Its text can have parts of an answer.
fn describe(error: NetError) -> String {
    if error.is_nx_domain() {
        return "no such name".to_owned();
    }
    if error.is_no_records_found() {
        return "the name has no such record".to_owned();
    }
    match error {
        NetError::Timeout => "the DNS server does not answer".to_owned(),
        other => other.to_string().escape_debug().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heavier_srv_target_usually_comes_first() {
        let target = |weight| SRV::new(1, weight, 7946, Name::root());
        let targets = [target(0), target(10), target(90)];
        let first = || by_weight(targets.iter().collect())[0].weight;
        let mut counts = BTreeMap::from([(0, 0), (10, 0), (90, 0)]);
        (0..1000).for_each(|_| *counts.entry(first()).or_default() += 1);
        assert!(counts[&0] < 20 && counts[&10] > 20 && counts[&90] > 700, "{counts:?}");
    }
}
