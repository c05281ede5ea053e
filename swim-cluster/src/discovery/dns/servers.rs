//! The DNS servers of resolv.conf, or a configured one, and the order in which they are asked.
//!
//! A later server may be a fallback that does not know the names of the first one. The library
//! would ask several at once, so each server has a resolver of its own.

use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::rr::Name;
use hickory_resolver::{Resolver, TokioResolver};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::discovery::LOOKUP_TIMEOUT;

/// Timeout of one question. Each is sent twice.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Silence of a server after which the next one is asked too. A node that starts waits three
/// seconds for its seeds.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);

/// The servers for one lookup, and the rules for short names.
pub(super) struct Servers {
    pub(super) resolvers: Vec<TokioResolver>,
    domains: Vec<Name>,
    ndots: usize,
}

impl Servers {
    /// Returns the absolute names for which `name` may stand, in the order of resolv.conf(5).
    pub(super) fn candidates(&self, name: &Name) -> Vec<Name> {
        let domains = self.domains.iter().filter(|_| !name.is_fqdn());
        let mut names =
            Vec::from_iter(domains.filter_map(|it| name.clone().append_domain(it).ok()));
        let mut plain = name.clone();
        plain.set_fqdn(true);
        let place = if usize::from(name.num_labels()) > self.ndots { 0 } else { names.len() };
        names.insert(place, plain);
        names.dedup();
        names
    }
}

/// Reads resolv.conf each time, so that changes apply at once.
pub(super) fn servers(server: Option<SocketAddr>) -> Result<Servers, String> {
    let system = read_system_conf();
    let (config, mut options) = match server {
        Some(SocketAddr::V6(server)) if server.ip().is_unicast_link_local() => {
            return Err(format!(
                "a DNS server at a link-local address, {server}, is not supported"
            ));
        }
        Some(server) => {
            let mut connections = [ConnectionConfig::udp(), ConnectionConfig::tcp()];
            connections.iter_mut().for_each(|connection| connection.port = server.port());
            // The search domains hold for every server, unlike the options. With the `ndots` of
            // Kubernetes, most names would be tried in every search domain first.
            let (mut config, _) = system.unwrap_or_default();
            let mut options = ResolverOpts::default();
            config.name_servers =
                vec![NameServerConfig::new(server.ip(), true, connections.into())];
            // `host_ips` reads the hosts file after the server's answer.
            options.use_hosts_file = ResolveHosts::Never;
            (config, options)
        }
        None => system.map_err(|error| format!("resolv.conf: {error}"))?,
    };
    options.cache_size = 0;
    options.timeout = options.timeout.min(ANSWER_TIMEOUT);
    // This is the number of retries.
    options.attempts = options.attempts.min(1);
    let resolver = |server: &NameServerConfig| {
        let mut config = config.clone();
        config.name_servers = vec![server.clone()];
        let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
        *builder.options_mut() = options.clone();
        builder.build().map_err(|error| error.to_string())
    };
    Ok(Servers {
        resolvers: config.name_servers.iter().map(resolver).collect::<Result<_, _>>()?,
        domains: config.search().iter().chain(config.domain()).cloned().collect(),
        ndots: options.ndots,
    })
}

/// Returns the first answer to one question. A server is asked only if those before it fail or are
/// silent. "No such name" is an answer, but an earlier server may still override it.
///
/// Silent servers move to the end, so that the next question does not wait for them again.
pub(super) async fn ask_in_order<S: Clone, T, F>(
    servers: &mut Vec<S>,
    ask: impl Fn(S) -> F,
) -> Result<T, NetError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, NetError>> + Send + 'static,
{
    let (mut open, mut silent) = (JoinSet::new(), Vec::new());
    let mut result = Err(NetError::Timeout);
    let is_denied = |result: &Result<T, NetError>| result.as_ref().is_err_and(is_denial);
    'servers: for (position, server) in servers.iter().enumerate() {
        let answer = ask(server.clone());
        open.spawn(async move { (position, answer.await) });
        silent.push(position);
        let is_last = position + 1 == servers.len();
        let mut until = Instant::now() + if is_last { LOOKUP_TIMEOUT } else { NEXT_SERVER_DELAY };
        while let Ok(Some(Ok((from, answer)))) = timeout_at(until, open.join_next()).await {
            silent.retain(|it| *it != from);
            if answer.is_ok() || is_denied(&answer) && silent.iter().all(|it| *it > from) {
                result = answer;
                break 'servers;
            }
            if !is_denied(&result) {
                result = answer;
                if is_denied(&result) {
                    until = Instant::now() + NEXT_SERVER_DELAY;
                }
            }
        }
        if is_denied(&result) {
            break;
        }
    }
    let mut numbered = Vec::from_iter(servers.drain(..).enumerate());
    numbered.sort_by_key(|(position, _)| silent.contains(position));
    servers.extend(numbered.into_iter().map(|(_, server)| server));
    result
}

/// Returns whether a server says that there is no such name or record. A server that does not
/// recurse sends an empty answer without the zone's SOA record.
pub(super) fn is_denial(error: &NetError) -> bool {
    error.is_nx_domain()
        || matches!(error, NetError::Dns(DnsError::NoRecordsFound(none)) if none.soa.is_some())
}

#[cfg(not(target_os = "linux"))]
fn read_system_conf() -> Result<(ResolverConfig, ResolverOpts), impl std::fmt::Display> {
    hickory_resolver::system_conf::read_system_conf()
}

#[cfg(target_os = "linux")]
fn read_system_conf() -> Result<(ResolverConfig, ResolverOpts), NetError> {
    match std::fs::read("/etc/resolv.conf") {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => parse_conf(b""),
        read => parse_conf(&read?),
    }
}

/// Adds what the library lacks of resolv.conf(5): the option `use-vc`, and the local server as the
/// default.
#[cfg(target_os = "linux")]
fn parse_conf(text: &[u8]) -> Result<(ResolverConfig, ResolverOpts), NetError> {
    use hickory_resolver::system_conf::parse_resolv_conf;
    let (mut config, options) = parse_resolv_conf(text)
        .or_else(|_| parse_resolv_conf([text, b"\nnameserver 127.0.0.1"].concat()))?;
    let needs_tcp = resolv_conf::Config::parse_with_errors(text).0.use_vc;
    for server in config.name_servers.iter_mut().filter(|_| needs_tcp) {
        server.connections = vec![ConnectionConfig::tcp()];
    }
    Ok((config, options))
}

#[cfg(test)]
mod tests {
    use hickory_resolver::net::NoRecords;
    use hickory_resolver::proto::op::{Query, ResponseCode};

    use super::*;

    #[derive(Debug, Clone, Copy)]
    enum Reply {
        Found,
        Denied,
        Failed,
    }

    #[tokio::test(start_paused = true)]
    async fn later_server_is_only_a_fallback() {
        use Reply::{Denied, Failed, Found};
        let dead = (4_000, Failed);
        for (replies, expected, millis, next) in [
            (&[(20, Found), (0, Denied)][..], Ok(0), 20, 0),
            (&[(900, Found), (0, Found)], Ok(0), 900, 0),
            (&[(1_900, Found), (0, Denied), (0, Found)], Ok(0), 1_900, 0),
            (&[(20, Denied), (0, Found)], Err(true), 20, 0),
            (&[(20, Failed), (5, Found)], Ok(1), 25, 0),
            (&[dead, (5, Found)], Ok(1), 1_005, 1),
            (&[dead, (0, Denied), (0, Found)], Err(true), 2_000, 1),
            (&[dead, dead, (5, Found)], Ok(2), 2_005, 2),
            (&[dead, dead], Err(false), 5_000, 0),
        ] {
            let (start, mut servers) = (Instant::now(), Vec::from_iter(0..replies.len()));
            let answer = ask_in_order(&mut servers, |server| {
                let (delay, reply) = replies[server];
                async move {
                    tokio::time::sleep(Duration::from_millis(delay)).await;
                    match reply {
                        Found => Ok(server),
                        Denied => Err(NoRecords::new(Query::new(), ResponseCode::NXDomain).into()),
                        Failed => Err(NoRecords::new(Query::new(), ResponseCode::NoError).into()),
                    }
                }
            });
            let answer = answer.await.map_err(|error| error.is_nx_domain());
            let seen = (answer, start.elapsed().as_millis(), servers[0]);
            assert_eq!(seen, (expected, millis, next), "{replies:?}");
        }
    }

    #[test]
    fn short_name_tries_the_search_domains_first() {
        let name = |text| Name::from_ascii(text).unwrap();
        let servers = Servers { resolvers: Vec::new(), domains: vec![name("lan")], ndots: 2 };
        for (given, expected) in
            [("a.b", "a.b.lan. a.b."), ("a.b.c", "a.b.c. a.b.c.lan."), ("a.b.", "a.b.")]
        {
            let names = Vec::from_iter(servers.candidates(&name(given)).iter().map(Name::to_ascii));
            assert_eq!(names.join(" "), expected);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn name_server_defaults_to_the_local_host() {
        for (text, server) in
            [("search a.test", "127.0.0.1"), ("search a.test\nnameserver ::1", "::1")]
        {
            let (config, _) = parse_conf(text.as_bytes()).unwrap();
            let servers: Vec<_> = config.name_servers.iter().map(|it| it.ip.to_string()).collect();
            assert_eq!(servers, [server]);
            assert_eq!(config.search().len(), 1);
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn option_use_vc_leaves_only_tcp() {
        for (text, count) in [("options ndots:2 use-vc", 1), ("# options use-vc", 2), ("", 2)] {
            let (config, _) = parse_conf(text.as_bytes()).unwrap();
            let connections = &config.name_servers[0].connections;
            assert_eq!(connections.len(), count, "{text}");
            assert_eq!(connections[count - 1].protocol, ConnectionConfig::tcp().protocol);
        }
    }
}
