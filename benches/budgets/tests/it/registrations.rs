//! The allocations for a change of one service, among few and among many. Virtual time.

use std::fs;
use std::net::Ipv4Addr;
use std::time::Duration;

use allocation_counter::{AllocationInfo, measure};
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use swim_catalog::{Catalog, Check, Service, consul};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use swim_cluster::swim_transport::internal::blocking::REPEATABLE_RUNTIME;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tower_service::Service as _;

use crate::support::{sized, stopped_clock};

const FEW: usize = 40;
/// Time in which the catalog's tasks complete the work for a change.
const SETTLING: Duration = Duration::from_millis(20);

/// A member whose writes to the data directory run on the thread of the test.
struct Member {
    catalog: Catalog,
    router: Router,
    runtime: Runtime,
    _directory: TempDir,
}

fn service(id: &str, port: u16) -> Service {
    let mut check = Check::ttl(Duration::from_hours(1));
    check.remove_after = Some(Duration::from_hours(2));
    let mut service = Service::new("job", port);
    (service.id, service.checks) = (Some(id.to_owned()), vec![check]);
    service
}

/// Registers a service with a field that only `services.extended.json` has.
async fn register_by_consul(mut router: Router, id: String) {
    let check = r#"{"TTL": "1h", "DeregisterCriticalServiceAfter": "2h"}"#;
    let body = format!(
        r#"{{"Name": "job", "ID": "{id}", "Port": 80, "EnableTagOverride": true, "Check": {check}}}"#
    );
    let request = Request::put("/v1/agent/service/register").body(Body::from(body)).unwrap();
    assert_eq!(router.call(request).await.unwrap().status(), 200);
}

impl Member {
    /// Starts a member with this many registered services, and as many configured ones.
    fn start(count: usize) -> Self {
        let (mut builder, directory) =
            (tokio::runtime::Builder::new_current_thread(), tempfile::tempdir().unwrap());
        let runtime =
            builder.name(REPEATABLE_RUNTIME).enable_time().start_paused(true).build().unwrap();
        let (catalog, router) = runtime.block_on(async {
            let transport = Network::new().bind((Ipv4Addr::LOCALHOST, 1).into()).unwrap();
            let builder = Node::builder().name("a").system_clock(stopped_clock);
            let node = builder.transport(transport).spawn().await.unwrap();
            let catalog = Catalog::start_offline(&node, Some(directory.path())).await;
            let configured = (0..count).map(|it| service(&format!("fixed-{it}"), 80));
            catalog.configure(configured.collect()).await.unwrap();
            let router = consul::router_with_writes(catalog.clone());
            let register = |it| register_by_consul(router.clone(), format!("job-{it}"));
            JoinSet::from_iter((0..count).map(register)).join_all().await;
            sleep(Duration::from_secs(1)).await;
            (catalog, router)
        });
        assert!(fs::metadata(directory.path().join("services.json")).unwrap().len() > 0);
        Self { catalog, router, runtime, _directory: directory }
    }

    fn cost(&self, change: impl Future<Output = ()>) -> AllocationInfo {
        measure(|| {
            self.runtime.block_on(async {
                change.await;
                sleep(SETTLING).await;
            });
        })
    }
}

#[test]
fn change_of_one_service_copies_no_others() {
    let many = sized(1_000, 4_000);
    let [among_few, among_many] = [FEW, many].map(|count| {
        let member = Member::start(count);
        let catalog = &member.catalog;
        let register = async |port| catalog.register(service("new", port)).await.unwrap();
        let by_consul = register_by_consul(member.router.clone(), "job-7".to_owned());
        [
            ("add", member.cost(register(1))),
            ("unchanged", member.cost(register(1))),
            ("unchanged, by Consul", member.cost(by_consul)),
            ("change", member.cost(register(2))),
            (
                "maintain",
                member.cost(async { catalog.start_maintenance("new", "a").await.unwrap() }),
            ),
            ("remove", member.cost(async { catalog.deregister("new").await.unwrap() })),
        ]
    });
    for ((step, few), (_, info)) in among_few.iter().zip(&among_many) {
        let figures = |it: &AllocationInfo| (it.count_total, it.bytes_total);
        let text =
            format!("{step}: {:?} among {FEW}, {:?} among {many}", figures(few), figures(info));
        println!("allocations and bytes, {text}");
        if step.starts_with("unchanged") {
            assert!(info.count_total <= few.count_total * 11 / 10, "{text}");
            assert!(info.bytes_total <= few.bytes_total * 11 / 10, "{text}");
        } else {
            // A copy would take at least one allocation for each service.
            assert!(info.count_total <= few.count_total + many as u64 / 2, "{text}");
        }
    }
}
