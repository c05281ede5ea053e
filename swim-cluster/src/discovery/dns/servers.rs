//! The DNS servers of resolv.conf, or a configured one, and the order in which they are asked.
//!
//! A later server may be a fallback that does not know the names of the first one. The library
//! would ask several at once, so each server has a resolver of its own.

use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::{Resolver, TokioResolver};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::discovery::LOOKUP_TIMEOUT;

/// Timeout of one question. Each is sent twice.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Silence of a server after which the next one is asked too. A node that starts waits three
/// seconds for its seeds.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);

/// Creates the resolvers for one lookup. It reads resolv.conf each time, so that changes apply at
/// once.
pub(super) fn resolvers(server: Option<SocketAddr>) -> Result<Vec<TokioResolver>, String> {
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
    config.name_servers.iter().map(resolver).collect()
}

/// Returns the first answer, and the position of its server. A server is asked only if those before
/// it fail or are silent. "No such name" is an answer, but an earlier server may still override it.
pub(super) async fn ask_in_order<S, T, F>(
    servers: &[S],
    ask: impl Fn(&S) -> F,
) -> Result<(usize, T), NetError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, NetError>> + Send + 'static,
{
    let (mut open, mut error) = (JoinSet::new(), NetError::Timeout);
    for (position, server) in servers.iter().enumerate() {
        let answer = ask(server);
        open.spawn(async move { (position, answer.await) });
        let is_last = position + 1 == servers.len();
        let mut until = Instant::now() + if is_last { LOOKUP_TIMEOUT } else { NEXT_SERVER_DELAY };
        while let Ok(Some(Ok((from, answer)))) = timeout_at(until, open.join_next()).await {
            match answer {
                Ok(found) => return Ok((from, found)),
                Err(denial) if denial.is_no_records_found() && from == 0 => return Err(denial),
                Err(_) if error.is_no_records_found() => {}
                Err(denial) if denial.is_no_records_found() => {
                    (error, until) = (denial, Instant::now() + NEXT_SERVER_DELAY);
                }
                Err(failure) => error = failure,
            }
        }
        if error.is_no_records_found() {
            break;
        }
    }
    Err(error)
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
    let needs_tcp = String::from_utf8_lossy(text).lines().any(|line| {
        let mut words = line.split_whitespace();
        words.next() == Some("options") && words.any(|option| option == "use-vc")
    });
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
        for (servers, expected, millis) in [
            (&[(20, Found), (0, Denied)][..], Ok(0), 20),
            (&[(900, Found), (0, Found)], Ok(0), 900),
            (&[(1_900, Found), (0, Denied), (0, Found)], Ok(0), 1_900),
            (&[(20, Denied), (0, Found)], Err(true), 20),
            (&[(20, Failed), (5, Found)], Ok(1), 25),
            (&[dead, (5, Found)], Ok(1), 1_005),
            (&[dead, (0, Denied), (0, Found)], Err(true), 2_000),
            (&[dead, dead, (5, Found)], Ok(2), 2_005),
            (&[dead, dead], Err(false), 5_000),
        ] {
            let start = Instant::now();
            let answer = ask_in_order(servers, |&(delay, reply)| async move {
                tokio::time::sleep(Duration::from_millis(delay)).await;
                match reply {
                    Found => Ok(()),
                    Denied => Err(NoRecords::new(Query::new(), ResponseCode::NXDomain).into()),
                    Failed => Err(NetError::Timeout),
                }
            });
            let answer = answer.await.map(|(from, ())| from).map_err(|it| it.is_nx_domain());
            assert_eq!((answer, start.elapsed().as_millis()), (expected, millis), "{servers:?}");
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
