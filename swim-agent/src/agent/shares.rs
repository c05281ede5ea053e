//! Divides the descriptors and threads of the process, so that no part can starve another.
//!
//! | part | descriptors | threads |
//! |---|---|---|
//! | gossip | [`Shares::gossip`] | the main one |
//! | HTTP API, with `/healthz` | [`HTTP_API`] | the main one |
//! | seeds, large answers, files | [`OTHER`] | [`BLOCKING_THREADS`], at most half for seeds |
//! | stored services | [`OTHER`] | `CATALOG_DISK_THREADS` |
//! | names and authorities of checks | [`LOOKUPS`] | their own, which the catalog limits |
//! | handlers | [`Shares::handlers`] | one, and one for their file |
//! | DNS, Consul's API | [`Shares::dns`], [`Shares::consul`] | one each |
//! | checks | [`Shares::checks`] | one |

#[cfg(feature = "quic")]
use swim_quic::internal::MAX_PORT_CONNECTIONS;
use tracing::warn;

/// Maximum number of threads for blocking work, such as filters over all members and reading files.
/// Tokio's default of 512 exceeds the task limit of many services.
pub(super) const BLOCKING_THREADS: usize = 16;
/// Maximum number of threads in which the catalog waits for the disk.
#[cfg(feature = "catalog")]
pub(super) const CATALOG_DISK_THREADS: usize = 8;

/// The sockets and streams of the protocol, if the limit of open files is at most [`MIN_LIMIT`].
const MIN_GOSSIP: usize = 345;
/// With this share, each kind of stream has its full limit, also with certificates.
const MAX_GOSSIP: usize = 800;
/// The part of that share for the bound sockets, and for streams that are being closed.
const SOCKETS: usize = 13;
#[cfg(not(feature = "quic"))]
const MAX_PORT_CONNECTIONS: usize = 0;

// The libraries have fixed limits for these parts.
const HTTP_API: usize = 128;
/// Two for each thread.
const LOOKUPS: usize = 96;
/// The runtimes, the listeners, the disk, and the pipes of handlers' background processes.
const OTHER: usize = 95;
const FIXED: usize = HTTP_API + LOOKUPS + OTHER;

/// The least limit that the shares are made for.
const MIN_LIMIT: usize = 1_024;
/// A higher limit gives no part a larger share. Connections need memory too.
const MAX_LIMIT: usize = 16_384;
/// A running HTTP check takes up to 45 KiB. More of them could exceed the memory of the agent.
const MAX_CHECKS: usize = 3_072;

/// The descriptors of the parts that grow with the limit of open files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "catalog"), allow(dead_code, reason = "only handlers exist"))]
pub(super) struct Shares {
    gossip: usize,
    pub(super) handlers: usize,
    pub(super) dns: usize,
    pub(super) consul: usize,
    pub(super) checks: usize,
}

/// The optional listeners. One that is off leaves its share to Consul's API and the checks.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Listeners {
    pub(super) dns: bool,
    pub(super) consul: bool,
}

impl Shares {
    pub(super) fn new(limit: usize, listeners: Listeners) -> Self {
        let limit = limit.min(MAX_LIMIT);
        let gossip = (MIN_GOSSIP + limit.saturating_sub(MIN_LIMIT) / 2).min(MAX_GOSSIP);
        // With a low limit, the fixed parts seldom need all of theirs.
        let free = limit.saturating_sub(FIXED + gossip).max(limit / 4);
        let handlers = (free / 4).min(1_024);
        let dns = if listeners.dns { (free / 8).clamp(1, 128) } else { 0 };
        let rest = free.saturating_sub(handlers + dns);
        // Prometheus holds a connection for each service.
        let consul = if listeners.consul { (rest * 2 / 3).clamp(1, 4_096) } else { 0 };
        Self { gossip, handlers, dns, consul, checks: rest.saturating_sub(consul).min(MAX_CHECKS) }
    }

    /// Returns how many streams the node may have open. Those of QUIC are no files, but a reload
    /// can change back to TCP.
    pub(super) fn streams(self, has_certificates: bool) -> usize {
        self.gossip - SOCKETS - if has_certificates { MAX_PORT_CONNECTIONS } else { 0 }
    }
}

/// Raises the soft limit of open files to the hard one, and returns it.
pub(super) fn raise_limit() -> usize {
    let limit = raise_soft_limit().and_then(|it| it.try_into().ok()).unwrap_or(usize::MAX);
    if limit < MIN_LIMIT {
        warn!("only {limit} files may be open: allow at least {MIN_LIMIT} (`ulimit -Hn`)");
    }
    limit
}

#[cfg(unix)]
fn raise_soft_limit() -> Option<u64> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    /// macOS has no hard limit by default, but may refuse a soft one above this.
    const OPEN_MAX: u64 = 10_240;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if let Some(former) = current.filter(|_| current != maximum) {
        swim_util::shell::keep_limit_of_files(former);
    }
    let set = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum });
    if set(maximum).is_err() {
        // After an error, the former limit counts.
        let _ = set(current.map(|current| current.max(OPEN_MAX)));
    }
    getrlimit(Resource::Nofile).current
}

/// Windows has no such limit.
#[cfg(not(unix))]
fn raise_soft_limit() -> Option<u64> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: Listeners = Listeners { dns: true, consul: true };

    #[test]
    fn shares_fit_into_the_limit() {
        for limit in (MIN_LIMIT..=MAX_LIMIT).chain([usize::MAX]) {
            for listeners in [Listeners::default(), ALL] {
                let Shares { gossip, handlers, dns, consul, checks } =
                    Shares::new(limit, listeners);
                assert!(FIXED + gossip + handlers + dns + consul + checks <= limit);
                assert!(handlers >= 64 && checks >= 64);
            }
        }
    }

    #[test]
    fn manual_has_the_shares() {
        let shares = [1_024, 8_192, 16_384].map(|limit| Shares::new(limit, ALL));
        let rows = shares.map(|it| [it.gossip, it.handlers, it.dns, it.consul, it.checks]);
        assert_eq!(
            rows,
            [
                [345, 90, 45, 150, 75],
                [800, 1_024, 128, 3_947, 1_974],
                [800, 1_024, 128, 4_096, 3_072]
            ]
        );
    }
}
