//! Members with catalogs on an in-memory network.

use std::net::SocketAddr;
use std::time::Duration;

use swim_catalog::{Catalog, Check, Service};
use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use tokio::time::{Instant, sleep};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn address(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7946).into()
}

/// Starts a node. All but number 1 join through that one.
pub(crate) async fn node(network: &Network, number: u8, name: &str) -> Node {
    let options = Options { seed: Some(number.into()), boot_epoch: 1, ..Options::default() };
    let builder = Node::builder().name(name).transport(network.bind(address(number)).unwrap());
    let seeds = (number != 1).then(|| address(1).to_string());
    builder.options(options).join(seeds).spawn().await.unwrap()
}

/// Starts the members `n1` and so on. Each has an instance of `web` with a TTL check that passes.
pub(crate) async fn cluster(network: &Network, count: u8) -> (Vec<Node>, Vec<Catalog>) {
    let (mut nodes, mut catalogs) = (Vec::new(), Vec::new());
    for number in 1..=count {
        let node = node(network, number, &format!("n{number}")).await;
        let (catalog, mut web) = (Catalog::start(&node, None).await, Service::new("web", 80));
        web.checks.push(Check::ttl(3_600 * SECOND));
        catalog.register(web).await.unwrap();
        catalog.report("web", Ok(String::new())).unwrap();
        nodes.push(node);
        catalogs.push(catalog);
    }
    until(|| catalogs.iter().all(|it| healthy(it).len() == usize::from(count))).await;
    sleep(5 * SECOND).await;
    (nodes, catalogs)
}

/// Starts a member without others.
pub(crate) async fn alone() -> Catalog {
    let catalog = Catalog::start(&node(&Network::new(), 1, "n1").await, None).await;
    until(|| catalog.summary().synced).await;
    catalog
}

/// Returns the members with a healthy instance of `web`.
pub(crate) fn healthy(catalog: &Catalog) -> Vec<String> {
    let instances = catalog.instances("web").into_iter();
    instances.filter(|it| it.is_healthy()).map(|it| it.member.clone()).collect()
}

/// Returns the time until a condition holds.
pub(crate) async fn until(mut holds: impl FnMut() -> bool) -> Duration {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < 90 * SECOND, "the condition never held");
        sleep(SECOND / 200).await;
    }
    start.elapsed()
}

/// Returns a size or a number of seeds: `full` with `SWIM_SWEEP=1`, as in CI, and else `quick`.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if is_sweep() { full } else { quick }
}

fn is_sweep() -> bool {
    std::env::var_os("SWIM_SWEEP").is_some_and(|it| it == "1")
}

/// Returns true if a slow test must return at once, and reports it as skipped. The machine lacks
/// nothing, so `SWIM_REQUIRE=1` does not apply. The harness would hide the output of `eprintln!`.
pub(crate) fn skip_unless_sweep() -> bool {
    if is_sweep() {
        return false;
    }
    let thread = std::thread::current();
    let line = format!("SKIPPED: {}: it needs SWIM_SWEEP=1\n", thread.name().unwrap_or("a test"));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
    true
}
