//! Runs the catalog of services, and its servers for DNS and for the clients of Consul.
//!
//! The checks have a thread, and so has each server. The clients of one server then delay neither
//! the other server, nor a check, nor a probe.

use std::future::ready;
use std::net::SocketAddr;
use std::time::Duration;
use std::{io, thread};

use swim_admin::server::BoundSocket;
use swim_admin::unbound::{UnboundAddress, UnboundAddresses};
use swim_admin::{Access, consul};
use swim_catalog::consul::{router, router_with_writes};
use swim_catalog::dns::{self, Responder};
use swim_catalog::{Catalog, CatalogError, Policy};
use swim_cli::output::failure::{Failure, cannot};
use swim_cluster::Node;
use swim_cluster::swim_transport::internal::boxed;
use swim_config::settings::Settings;
use swim_handlers::Subscription;
use tokio::runtime::{self, Handle};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{error, warn};

use crate::agent::addresses;
use crate::agent::shares::{CATALOG_DISK_THREADS, Listeners, Shares};
use crate::agent::start::FEWER_KEYS;

/// Time limit for the last write.
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for killing the commands of checks: at least the first, and up to the second if the
/// stop has time left.
const KILL_TIMES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(3)];

/// The sockets of one listener.
struct Listener<S> {
    bound: Vec<S>,
    /// Empty unless an address is bound.
    later: Vec<UnboundAddress>,
}

impl<S> Listener<S> {
    fn bind(
        key: &'static str,
        addresses: &[SocketAddr],
        bind: fn(SocketAddr) -> io::Result<S>,
        unbound: &UnboundAddresses,
    ) -> Result<Self, Failure> {
        let failed = |address, error| {
            let hint = format!("set another address with --{}", key.replace('_', "-"));
            Failure::Failed(format!("cannot bind {address}: {error} ({hint})"))
        };
        let (now, later) = addresses::split(key, addresses, |it| Some(*it), unbound);
        let bound = now.into_iter().map(|it| bind(*it).map_err(|error| failed(it, error)));
        Ok(Self { bound: bound.collect::<Result<_, _>>()?, later })
    }
}

/// The bound ports, which answer nothing yet.
pub(crate) struct Ports {
    dns: Listener<dns::Server>,
    consul: Listener<BoundSocket>,
}

impl Ports {
    pub(crate) fn bind(settings: &Settings, unbound: &UnboundAddresses) -> Result<Self, Failure> {
        let Settings { dns_listen, consul_listen, .. } = settings;
        Ok(Self {
            dns: Listener::bind("dns_listen", dns_listen, dns::Server::bind, unbound)?,
            consul: Listener::bind("consul_listen", consul_listen, BoundSocket::tcp, unbound)?,
        })
    }

    pub(super) fn listeners(&self) -> Listeners {
        Listeners { dns: !self.dns.bound.is_empty(), consul: !self.consul.bound.is_empty() }
    }

    /// Returns the lines for the banner.
    pub(crate) fn addresses(&self) -> Vec<(&'static str, String)> {
        let dns = self.dns.bound.iter().map(|server| ("dns", server.local_addr().to_string()));
        let consul = self.consul.bound.iter().map(|socket| ("consul", socket.address.to_string()));
        dns.chain(consul).collect()
    }
}

/// Starts a runtime on a thread of its own.
fn spawn_thread(name: &str) -> io::Result<(Handle, Stop)> {
    let mut builder = runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().max_blocking_threads(CATALOG_DISK_THREADS).build()?;
    let handle = runtime.handle().clone();
    // Both channels signal by being dropped.
    let (mut stop_signal, stop) = oneshot::channel();
    let (alive, is_dead) = oneshot::channel::<()>();
    thread::Builder::new().name(name.to_owned()).spawn(move || {
        runtime.block_on(stop_signal.closed());
        runtime.shutdown_background();
        #[cfg(target_os = "linux")]
        swim_util::shell::wait_for_kills();
        drop(alive);
    })?;
    Ok((handle, Stop { stop, is_dead }))
}

/// Ends a thread when it is dropped.
struct Stop {
    stop: oneshot::Receiver<()>,
    is_dead: oneshot::Receiver<()>,
}

/// The running catalog.
pub(crate) struct Services {
    pub(crate) catalog: Catalog,
    checks: Stop,
    servers: Vec<Stop>,
}

impl Services {
    /// Starts the checks and the servers. Handlers subscribe to instances by `changes`.
    pub(super) async fn start(
        node: &Node,
        settings: &Settings,
        ports: Ports,
        access: &watch::Sender<Access>,
        shares: Shares,
        changes: mpsc::UnboundedReceiver<Subscription>,
    ) -> Result<Self, Failure> {
        let failed = cannot("start the catalog");
        let (runtime, checks) = spawn_thread("checks").map_err(failed)?;
        let policy = policy(node, settings);
        let (own, data_dir) = (node.clone(), settings.data_dir.clone());
        let (services, publishes) = (settings.services.clone(), settings.publish_check_output);
        let started = runtime.spawn(boxed(async move {
            let data_dir = data_dir.as_deref();
            match publishes {
                None => Catalog::start_before(&own, data_dir, &services).await,
                Some(true) => Catalog::start_with_shared_output(&own, data_dir, &services).await,
                Some(false) => Catalog::start_with_local_output(&own, data_dir, &services).await,
            }
        }));
        let catalog = started.await.map_err(|error| failed(error.into()))?;
        if ports.dns.bound.is_empty() && ports.consul.bound.is_empty() {
            catalog.serve_no_members();
        }
        catalog.set_policy(policy).await;
        catalog.limit_checks(shares.checks);
        let configured = catalog.configure(settings.services.clone()).await;
        configured.map_err(|error| {
            let hint = match error {
                CatalogError::Keys(_) => format!(" (stored keys count too: {FEWER_KEYS})"),
                _ => String::new(),
            };
            Failure::Usage(format!("services: {error}{hint}"))
        })?;
        runtime.spawn(boxed(swim_handlers::services::forward(catalog.clone(), changes)));
        runtime.spawn(catalog.log_outages());
        let servers = serve(node, &catalog, settings, ports, access, shares).map_err(failed)?;
        Ok(Self { catalog, checks, servers })
    }

    /// Closes the ports of DNS and of Consul's API, so that their clients ask another agent.
    pub(crate) fn close_ports(&mut self) {
        self.servers.clear();
    }

    /// Stores the latest reports, and kills the commands of the checks.
    pub(crate) async fn stop(self, deadline: Instant) {
        // The catalog logs a disk that fails.
        let _ = timeout_at(deadline.min(Instant::now() + SAVE_TIMEOUT), self.catalog.save()).await;
        drop(self.checks.stop);
        let left = deadline.saturating_duration_since(Instant::now());
        let _ = timeout(left.clamp(KILL_TIMES[0], KILL_TIMES[1]), self.checks.is_dead).await;
    }
}

fn policy(node: &Node, settings: &Settings) -> Policy {
    // No error, because `swim meta set` can add the zone later.
    if settings.prefer_zone && !node.members().local().metadata.contains_key(Policy::ZONE) {
        warn!("prefer_zone has no effect, because this agent has no zone: add --meta zone=NAME");
    }
    let mut policy = Policy::default();
    policy.prefer_zone = settings.prefer_zone;
    policy.avoid_hosts = settings.avoid_hosts;
    policy
}

fn serve(
    node: &Node,
    catalog: &Catalog,
    settings: &Settings,
    ports: Ports,
    access: &watch::Sender<Access>,
    shares: Shares,
) -> io::Result<Vec<Stop>> {
    let mut threads = Vec::new();
    let log = |server: &str, ended: io::Result<()>| {
        if let Err(error) = ended {
            error!("the server for {server} has ended: {error}");
        }
    };
    if !ports.dns.bound.is_empty() {
        let responder =
            Responder::new(catalog.clone(), settings.dns_domain.clone()).ttl(settings.dns_ttl);
        let connections = (shares.dns / settings.dns_listen.len()).max(1);
        let (runtime, stop) = spawn_thread("dns")?;
        let bound = ports.dns.bound.into_iter().map(|server| boxed(ready(server)));
        let later = ports.dns.later.into_iter().map(|it| boxed(it.bind(dns::Server::bind)));
        for server in bound.chain(later) {
            let responder = responder.clone();
            runtime.spawn(boxed(async move {
                log("DNS", server.await.max_connections(connections).serve(responder).await);
            }));
        }
        threads.push(stop);
    }
    if !ports.consul.bound.is_empty() {
        let router = if settings.consul_writes { router_with_writes } else { router };
        let (routes, shortages) = (router(catalog.clone()), node.shortages().clone());
        let Listener { mut bound, later } = ports.consul;
        bound.extend(later.into_iter().map(BoundSocket::later));
        let serving = consul::serve(bound, routes, access.clone(), shares.consul, shortages);
        let (runtime, stop) = spawn_thread("consul")?;
        runtime.spawn(boxed(async move { log("Consul's clients", serving.await) }));
        threads.push(stop);
    }
    Ok(threads)
}
