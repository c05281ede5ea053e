//! The DNS servers of resolv.conf, or a configured one, and the order in which they are asked.
//!
//! A later server may be a fallback that does not know the names of the first one. The library
//! would ask several at once, so each server has a resolver of its own. Those resolvers get only
//! absolute names, because the library reports only the error of the last search domain.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::rr::Name;
use hickory_resolver::{Resolver, TokioResolver};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::system_conf::{Options, SystemConf};
use crate::discovery::LOOKUP_TIMEOUT;

/// Longest wait for one answer, as in glibc. The library sends a question three times meanwhile.
const MAX_ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Silence of a server after which the next one is asked too. A node that starts waits three
/// seconds for its seeds.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);

/// The servers for one lookup, and the rules for short names.
#[derive(Clone)]
pub(super) struct Servers {
    resolvers: Vec<TokioResolver>,
    domains: Vec<Name>,
    pub(super) options: Options,
}

impl Servers {
    /// Reads resolv.conf each time, so that changes apply at once. Fails if no server is usable.
    pub(super) fn new(configured: Option<SocketAddr>) -> Result<Self, String> {
        let SystemConf { mut servers, domains, mut options } = SystemConf::read();
        if let Some(server) = configured {
            // The search domains hold for every server, unlike the options. With the `ndots` of
            // Kubernetes, most names would be tried in every search domain first.
            (servers, options) = (vec![Ok(server)], Options::default());
        }
        let (mut resolvers, mut error) = (Vec::new(), "the system has no DNS server".to_owned());
        for server in servers {
            match server.and_then(|address| resolver(address, &options)) {
                Ok(resolver) => resolvers.push(resolver),
                Err(why) => error = why,
            }
        }
        if resolvers.is_empty() { Err(error) } else { Ok(Self { resolvers, domains, options }) }
    }

    /// Asks all servers for one name of the search list before the next name, and returns the first
    /// records or else the [gravest](graver) error.
    pub(super) async fn search<T, F>(
        &mut self,
        name: &Name,
        ask: impl Fn(TokioResolver, Name) -> F,
    ) -> Result<T, NetError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NetError>> + Send + 'static,
    {
        let (mut errors, mut has_silent_domain) = (Vec::new(), false);
        for candidate in self.candidates(name) {
            // As in glibc, a later domain does not stand in for one that gets no answer.
            let has_domain = candidate.num_labels() > name.num_labels();
            if has_domain && has_silent_domain {
                continue;
            }
            match ask_in_order(&mut self.resolvers, |it| ask(it, candidate.clone())).await {
                Ok(found) => return Ok(found),
                Err(error) => {
                    has_silent_domain |= has_domain && matches!(error, NetError::Timeout);
                    errors.push(error);
                }
            }
        }
        Err(errors.into_iter().reduce(graver).unwrap_or_else(|| "the name is too long".into()))
    }

    /// Returns the absolute names for which `name` may stand, in the order of resolv.conf(5).
    fn candidates(&self, name: &Name) -> Vec<Name> {
        let mut plain = name.clone();
        plain.set_fqdn(true);
        if name.is_fqdn() || name.is_localhost() || self.domains.is_empty() {
            return vec![plain];
        }
        let dots = usize::from(name.num_labels()).saturating_sub(1);
        let first = (dots >= self.options.ndots).then(|| plain.clone());
        let last = (dots > 0 || !self.options.no_tld_query).then_some(plain);
        let completed = self.domains.iter().filter_map(|it| name.clone().append_domain(it).ok());
        let mut names = Vec::new();
        for candidate in first.into_iter().chain(completed).chain(last) {
            if !names.contains(&candidate) {
                names.push(candidate);
            }
        }
        names
    }
}

/// Returns a resolver that asks only this server, and has no cache and no hosts file.
fn resolver(mut server: SocketAddr, options: &Options) -> Result<TokioResolver, String> {
    // A wildcard stands for this host. The answer comes from loopback, and the library drops each
    // answer from another address than it has asked.
    match server.ip().to_canonical() {
        IpAddr::V4(ip) if ip.is_unspecified() => server.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => server.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    let unusable = |why: &dyn std::fmt::Display| format!("the DNS server {server}: {why}");
    let source = link_local_source(server).map_err(|error| unusable(&error))?;
    let mut connections = vec![ConnectionConfig::tcp()];
    if !options.use_vc {
        connections.insert(0, ConnectionConfig::udp());
    }
    for connection in &mut connections {
        (connection.port, connection.bind_addr) = (server.port(), source);
    }
    let servers = vec![NameServerConfig::new(server.ip(), true, connections)];
    let config = ResolverConfig::from_parts(None, Vec::new(), servers);
    let mut builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
    let set = builder.options_mut();
    set.use_hosts_file = ResolveHosts::Never;
    set.cache_size = 0;
    set.timeout = options.timeout.min(MAX_ANSWER_TIMEOUT);
    // This is the number of retries after that timeout.
    set.attempts = 0;
    set.edns0 = options.edns0;
    // The library would drop the interface of the source when it chooses a port.
    set.os_port_selection = source.is_some();
    builder.build().map_err(|error| unusable(&error))
}

/// Returns this host's address on the link of a link-local server. The library drops the interface
/// of a server, but a socket that is bound to this address sends only on that link.
fn link_local_source(server: SocketAddr) -> io::Result<Option<SocketAddr>> {
    if !matches!(server, SocketAddr::V6(server) if server.ip().is_unicast_link_local()) {
        return Ok(None);
    }
    let socket = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))?;
    socket.connect(server)?;
    let mut source = socket.local_addr()?;
    source.set_port(0);
    Ok(Some(source))
}

/// Returns the error to report of two. A denial says nothing about the question that has failed.
pub(super) fn graver(first: NetError, second: NetError) -> NetError {
    let rank = |it: &NetError| (!it.is_no_records_found(), !is_denial(it), !it.is_nx_domain());
    if rank(&second) > rank(&first) { second } else { first }
}

/// Returns the first answer to one question. A server is asked only if those before it fail or are
/// silent. "No such name" is an answer, but an earlier server may still override it.
///
/// Silent servers move to the end, so that the next question does not wait for them again.
async fn ask_in_order<S: Clone, T, F>(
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
fn is_denial(error: &NetError) -> bool {
    error.is_nx_domain()
        || matches!(error, NetError::Dns(DnsError::NoRecordsFound(none)) if none.soa.is_some())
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
        for (domains, no_tld_query, given, expected) in [
            ("lan", false, "a.b", "a.b.lan. a.b."),
            ("lan", false, "a.b.c", "a.b.c. a.b.c.lan."),
            ("lan", false, "a.b.", "a.b."),
            ("lan", false, "localhost", "localhost."),
            ("lan . wan lan", false, "a", "a.lan. a. a.wan."),
            ("lan", true, "a", "a.lan."),
            ("lan", true, "a.b", "a.b.lan. a.b."),
        ] {
            let servers = Servers {
                resolvers: Vec::new(),
                domains: domains.split(' ').map(name).collect(),
                options: Options { ndots: 2, no_tld_query, ..Options::default() },
            };
            let names = Vec::from_iter(servers.candidates(&name(given)).iter().map(Name::to_ascii));
            assert_eq!(names.join(" "), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_domain_is_not_reported_as_denial() {
        let name = |text| Name::from_ascii(text).unwrap();
        let failure = NetError::from(DnsError::ResponseCode(ResponseCode::ServFail));
        for (error, expected) in [(failure, "a.x. a.y. a."), (NetError::Timeout, "a.x. a.")] {
            let (options, asked) = (Options::default(), std::cell::RefCell::new(Vec::new()));
            let resolvers = vec![resolver(([127, 0, 0, 1], 1).into(), &options).unwrap()];
            let mut servers = Servers { resolvers, domains: vec![name("x"), name("y")], options };
            let ask = |_, candidate: Name| {
                asked.borrow_mut().push(candidate.to_ascii());
                let denial = NoRecords::new(Query::new(), ResponseCode::NXDomain).into();
                let is_first = candidate == name("a.x.");
                std::future::ready(Err::<(), _>(if is_first { error.clone() } else { denial }))
            };
            let reported = servers.search(&name("a"), ask).await.unwrap_err();
            assert_eq!(reported.to_string(), error.to_string());
            assert_eq!(asked.borrow().join(" "), expected);
        }
    }
}
