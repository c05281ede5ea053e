//! The memory that registered services take on their own member. Virtual time.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use allocation_counter::measure;
use axum::body::Body;
use axum::http::Request;
use swim_catalog::{Catalog, Check, Service, consul};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::runtime::Runtime;
use tower_service::Service as _;

use crate::services::kept;
use crate::support::{skip_unless_sweep, stopped_clock};

fn start() -> (Runtime, Node, Catalog) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let (node, catalog) = runtime.block_on(async {
        let transport = Network::new().bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 1))).unwrap();
        let builder = Node::builder().name("a").system_clock(stopped_clock);
        let node = builder.transport(transport).spawn().await.unwrap();
        let catalog = Catalog::start_offline(&node, None).await;
        (node, catalog)
    });
    (runtime, node, catalog)
}

fn service(number: usize, checks: usize, notes: usize) -> Service {
    let mut check = Check::ttl(Duration::from_secs(3_600));
    check.notes = Some("n".repeat(notes));
    let mut service = Service::new("job", 80);
    (service.id, service.checks) = (Some(format!("job-{number}")), vec![check; checks]);
    service
}

#[test]
fn registered_service_takes_few_kilobytes() {
    const SERVICES: usize = 200;
    let (runtime, _node, catalog) = start();
    let register = |number| runtime.block_on(catalog.register(service(number, 1, 20))).unwrap();
    let bytes = kept(measure(|| (0..SERVICES).for_each(register))) / SERVICES as i64;
    println!("a registered service: {bytes} bytes");
    assert!(bytes <= 4_000, "{bytes}");
}

#[test]
fn checks_at_their_limit_take_bounded_memory() {
    if skip_unless_sweep() {
        return;
    }
    let (runtime, _node, catalog) = start();
    let register = |number| runtime.block_on(catalog.register(service(number, 8, 4_096)));
    let mut count = 0;
    let bytes = kept(measure(|| count = (0..1_000).take_while(|it| register(*it).is_ok()).count()));
    println!("{count} services with long notes: {bytes} bytes");
    assert!((850..1_000).contains(&count) && bytes <= 75 << 20, "{count}, {bytes}");

    let refusal = register(count).unwrap_err().to_string();
    assert!(refusal.contains("at most 32 MiB"), "{refusal}");
    register(0).expect("a service that does not grow is accepted");
    runtime.block_on(catalog.deregister("job-0")).unwrap();
    register(count).expect("a removal makes room");

    let mut router = consul::router(catalog.clone());
    for path in ["/v1/agent/services", "/v1/agent/checks", "/v1/agent/health/service/name/job"] {
        let (request, mut unread) = (Request::get(path).body(Body::empty()).unwrap(), None);
        let info = measure(|| unread = Some(runtime.block_on(router.call(request)).unwrap()));
        assert_eq!(unread.unwrap().headers()["content-type"], "application/json");
        assert!(info.bytes_max <= 1 << 20, "{path}: {}", info.bytes_max);
    }
}
