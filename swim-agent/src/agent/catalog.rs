//! Runs the catalog of services, and its servers for DNS and for the clients of Consul.
//!
//! The checks have a thread, and so have the servers. A flood of questions then delays no check,
//! and neither delays a probe.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;
use std::{io, thread};

use swim_admin::consul;
use swim_catalog::Catalog;
use swim_catalog::dns::{self, Responder};
use swim_cli::output::failure::{Failure, cannot};
use swim_cluster::Node;
use swim_handlers::Subscription;
use tokio::runtime::{self, Handle};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tracing::error;

use crate::agent::shares::{CATALOG_DISK_THREADS, Listeners, Shares};
use crate::settings::Settings;

/// Time limit for the last write.
const SAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for killing the commands of checks.
const STOP_TIMEOUT: Duration = Duration::from_millis(200);

/// The bound ports, which answer nothing yet.
pub(crate) struct Ports {
    dns: Option<dns::Server>,
    consul: Option<TcpListener>,
}

impl Ports {
    pub(crate) fn bind(settings: &Settings) -> Result<Self, Failure> {
        fn bind<T>(
            flag: &str,
            address: Option<SocketAddr>,
            bind: fn(SocketAddr) -> io::Result<T>,
        ) -> Result<Option<T>, Failure> {
            let Some(address) = address else { return Ok(None) };
            let hint = format!("set another address with {flag}");
            let failed =
                |error| Failure::Failed(format!("cannot bind {address}: {error} ({hint})"));
            bind(address).map(Some).map_err(failed)
        }
        Ok(Self {
            dns: bind("--dns-listen", settings.dns_listen, dns::Server::bind)?,
            consul: bind("--consul-listen", settings.consul_listen, consul::bind)?,
        })
    }

    pub(super) fn listeners(&self) -> Listeners {
        Listeners { dns: self.dns.is_some(), consul: self.consul.is_some() }
    }

    /// Returns the lines for the banner.
    pub(crate) fn addresses(&self) -> Vec<(&'static str, SocketAddr)> {
        let dns = self.dns.as_ref().map(|server| ("dns", server.local_addr()));
        let consul = self.consul.as_ref().and_then(|it| Some(("consul", it.local_addr().ok()?)));
        dns.into_iter().chain(consul).collect()
    }
}

/// Starts a runtime on a thread of its own.
fn spawn_thread(name: &str) -> io::Result<(Handle, Stop)> {
    let mut builder = runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().max_blocking_threads(CATALOG_DISK_THREADS).build()?;
    let (handle, (mut ended, stop)) = (runtime.handle().clone(), oneshot::channel());
    let (alive, is_dead) = oneshot::channel::<()>();
    thread::Builder::new().name(name.to_owned()).spawn(move || {
        runtime.block_on(ended.closed());
        runtime.shutdown_background();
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
    _servers: Option<Stop>,
}

impl Services {
    /// Starts the checks and the servers. Handlers subscribe to instances by `changes`.
    pub(super) async fn start(
        (node, settings): (&Node, &Settings),
        ports: Ports,
        shares: Shares,
        changes: mpsc::UnboundedReceiver<Subscription>,
    ) -> Result<Self, Failure> {
        let failed = cannot("start the catalog");
        let (runtime, checks) = spawn_thread("checks").map_err(failed)?;
        let (node, data_dir) = (node.clone(), settings.data_dir.clone());
        let services = settings.services.clone();
        let started = runtime.spawn(async move {
            Catalog::start_before(&node, data_dir.as_deref(), &services).await
        });
        let catalog = started.await.map_err(|error| failed(error.into()))?;
        catalog.limit_checks(shares.checks);
        let configured = catalog.configure(settings.services.clone()).await;
        configured.map_err(|error| Failure::Usage(format!("services: {error}")))?;
        runtime.spawn(swim_handlers::services::forward(catalog.clone(), changes));
        let servers = serve(&catalog, settings, ports, shares).map_err(failed)?;
        Ok(Self { catalog, checks, _servers: servers })
    }

    /// Stores the latest reports, and kills the commands of the checks.
    pub(crate) async fn stop(self) {
        // The catalog logs a disk that fails.
        let _ = timeout(SAVE_TIMEOUT, self.catalog.save()).await;
        drop(self.checks.stop);
        let _ = timeout(STOP_TIMEOUT, self.checks.is_dead).await;
    }
}

fn serve(
    catalog: &Catalog,
    settings: &Settings,
    ports: Ports,
    shares: Shares,
) -> io::Result<Option<Stop>> {
    if ports.addresses().is_empty() {
        return Ok(None);
    }
    let (runtime, stop) = spawn_thread("discovery")?;
    let log = |server: &str, ended: io::Result<()>| {
        if let Err(error) = ended {
            error!("the server for {server} has ended: {error}");
        }
    };
    if let Some(server) = ports.dns {
        let domain = settings.dns_domain.clone();
        let serving =
            server.max_connections(shares.dns).serve(Responder::new(catalog.clone(), domain));
        runtime.spawn(async move { log("DNS", serving.await) });
    }
    if let Some(listener) = ports.consul {
        let token = settings.http_token_file.as_ref().map(|file| file.token.clone());
        let serving = consul::serve(listener, catalog.clone(), token, shares.consul);
        runtime.spawn(async move { log("Consul's clients", serving.await) });
    }
    Ok(Some(stop))
}
