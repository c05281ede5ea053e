//! Queries DNS servers: those of resolv.conf, or a configured one.

pub(super) mod hosts_file;
mod servers;
mod system_conf;

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::rr::rdata::SRV;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::discovery::{FoundAddresses, LOOKUP_TIMEOUT, shuffle_if_many};
use servers::{Servers, graver};
use system_conf::Options;

/// Timeout of all questions about a host, one for each search domain.
const HOST_TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout of all questions to a configured server about a host that the hosts file has.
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
    let ips = host_ips(server, Servers::new(server), &parse_name(name)?).await?;
    Ok(ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

/// Returns the addresses of the service's targets. Targets of one priority are in the order of
/// [`by_weight`].
pub(crate) async fn service(
    server: Option<SocketAddr>,
    name: &str,
) -> Result<FoundAddresses, String> {
    let mut servers = Servers::new(server)?;
    let ask = |resolver: TokioResolver, name: Name| async move { resolver.srv_lookup(name).await };
    let found = servers.search(&parse_name(name)?, ask).await.map_err(describe)?;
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
            let (servers, name, port) = (servers.clone(), target.target.clone(), target.port);
            lookups.spawn(async move {
                let ips = host_ips(server, Ok(servers), &name).await;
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

/// Looks up a host. The hosts file comes before the system's servers, but after a `configured` one.
async fn host_ips(
    configured: Option<SocketAddr>,
    servers: Result<Servers, String>,
    name: &Name,
) -> Result<Vec<IpAddr>, String> {
    let listed = hosts_file::addresses(&name.to_ascii());
    let lookup = async {
        let mut servers = servers?;
        let options = servers.options;
        let ask = |resolver, name| address_records(resolver, name, options);
        servers.search(name, ask).await.map_err(describe)
    };
    if listed.is_empty() {
        timeout(HOST_TIMEOUT, lookup).await.unwrap_or_else(|_| Err(describe(NetError::Timeout)))
    } else if configured.is_some()
        && let Ok(Ok(found)) = timeout(LISTED_HOST_TIMEOUT, lookup).await
    {
        Ok(found)
    } else {
        Ok(listed)
    }
}

/// Asks one server for both kinds of addresses. The library's `lookup_ip` would report the lack of
/// one kind although the question about the other has failed.
async fn address_records(
    resolver: TokioResolver,
    name: Name,
    options: Options,
) -> Result<Vec<IpAddr>, NetError> {
    let (ipv4, ipv6) =
        (resolver.lookup(name.clone(), RecordType::A), resolver.lookup(name, RecordType::AAAA));
    let answers = if options.no_aaaa {
        vec![ipv4.await]
    } else if options.single_request {
        vec![ipv6.await, ipv4.await]
    } else {
        <[_; 2]>::from(tokio::join!(ipv6, ipv4)).into()
    };
    let records = answers.iter().flatten().flat_map(|lookup| lookup.answers());
    let ips = Vec::from_iter(records.filter_map(|record| record.data.ip_addr()));
    if !ips.is_empty() {
        return Ok(ips);
    }
    let errors = answers.into_iter().filter_map(Result::err);
    Err(errors.reduce(graver).unwrap_or_else(|| "the answer has no address".into()))
}

/// Parses the name of a host or service. Unlike other parsers, this one accepts `_` everywhere.
fn parse_name(text: &str) -> Result<Name, String> {
    Name::from_ascii(text).map_err(|error| describe(error.into()))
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
        NetError::Dns(DnsError::ResponseCode(code)) => format!("the DNS server answers: {code}"),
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
