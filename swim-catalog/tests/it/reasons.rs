//! Why an instance does not pass, as other members see it. Virtual time.

use swim_catalog::{Catalog, CatalogError, Check, Service, Status};
use swim_cluster::Node;
use swim_cluster::kv::Limits;
use swim_cluster::swim_transport::Network;
use tokio::time::{sleep, timeout};

use crate::support::{SECOND, address, alone, cluster, until};

fn with_ttl(name: &str) -> Service {
    let mut service = Service::new(name, 80);
    service.checks.push(Check::ttl(3_600 * SECOND));
    service
}

/// Returns the state of the last instance of `web`, a second later.
async fn shown(catalog: &Catalog) -> String {
    sleep(SECOND).await;
    let info = catalog.infos(Some("web")).pop().unwrap();
    format!("{} {}", info.status, info.reason.unwrap_or_default())
}

#[tokio::test(start_paused = true)]
async fn new_output_is_published_once_a_minute() {
    let (_, catalogs) = cluster(&Network::new(), 2).await;
    catalogs[1].report("web", Err("disk\nfull".to_owned())).unwrap();
    assert_eq!(shown(&catalogs[0]).await, "critical ttl: disk full");
    let mut watch = catalogs[0].watch();
    while timeout(SECOND, watch.next_info()).await.is_ok() {}
    catalogs[1].report("web", Err("ä".repeat(500))).unwrap();
    assert_eq!(shown(&catalogs[0]).await, "critical ttl: disk full");
    assert!(timeout(60 * SECOND, watch.next_info()).await.is_err());
    assert_eq!(shown(&catalogs[0]).await, format!("critical ttl: {}", "ä".repeat(97)));
    catalogs[1].report("web", Ok("fine".to_owned())).unwrap();
    assert_eq!(shown(&catalogs[0]).await, "passing ");
}

#[tokio::test(start_paused = true)]
async fn reasons_give_way_to_statuses_and_services() {
    let node = Node::builder().name("n1").transport(Network::new().bind(address(1)).unwrap());
    let node = node.kv(Limits::default().per_member(1_000)).spawn().await.unwrap();
    let catalog = Catalog::start(&node, None).await;
    catalog.register(with_ttl("web")).await.unwrap();
    catalog.report("web", Err("x".repeat(200))).unwrap();
    assert!(shown(&catalog).await.len() > 200);
    let mut large = Service::new("large", 80);
    large.tags = vec!["a".repeat(380), "b".repeat(380)];
    catalog.register(large).await.unwrap();
    assert_eq!(shown(&catalog).await, "critical ");
    catalog.report_status("web", Status::Warning, &"x".repeat(200)).unwrap();
    assert_eq!(shown(&catalog).await, "warning ");
    catalog.set_host_maintenance(Some(&"x".repeat(200))).await.unwrap();
    assert_eq!(shown(&catalog).await, "maintenance ");
}

#[tokio::test(start_paused = true)]
async fn reasons_of_one_member_are_bounded() {
    let catalog = alone().await;
    let names = Vec::from_iter((0..100).map(|number| format!("s{number}")));
    catalog.configure(names.iter().map(|name| with_ttl(name)).collect()).await.unwrap();
    names.iter().for_each(|name| catalog.report(name, Err("x".repeat(200))).unwrap());
    until(|| catalog.summary().failing == 100).await;
    let bytes: usize = catalog.infos(None).iter().flat_map(|it| &it.reason).map(String::len).sum();
    assert!((7_000..8_192).contains(&bytes), "{bytes}");
}

#[tokio::test(start_paused = true)]
async fn report_reaches_only_its_check() {
    let (catalog, mut web) = (alone().await, with_ttl("web"));
    web.checks[0].initial_status = Some(Status::Passing);
    web.checks.push(web.checks[0].clone());
    (web.checks[1].id, web.checks[1].name) = (Some("q".to_owned()), Some("queue".to_owned()));
    catalog.register(web).await.unwrap();
    assert_eq!(shown(&catalog).await, "passing ");
    assert_eq!(catalog.report_to_check("q", Status::Warning, "long").unwrap(), "web");
    assert_eq!(shown(&catalog).await, "warning queue: long");
    assert_eq!(catalog.choose("web").len(), 1);
    catalog.report_to_check("service:web:1", Status::Critical, "").unwrap();
    catalog.report_to_check("q", Status::Passing, "").unwrap();
    assert_eq!(shown(&catalog).await, "critical ttl: critical");
    let unknown = catalog.report_to_check("service:web", Status::Passing, "");
    assert_eq!(unknown, Err(CatalogError::UnknownCheck("service:web".to_owned())));
    assert!(catalog.report_status("web", Status::Maintenance, "").is_err());
}

#[tokio::test(start_paused = true)]
async fn service_is_lost_with_its_last_host() {
    let (nodes, catalogs) = cluster(&Network::new(), 4).await;
    catalogs[2].register(Service::new("db", 1)).await.unwrap();
    catalogs[3].register(Service::new("job", 1)).await.unwrap();
    until(|| catalogs[0].summary().services == 3).await;
    nodes[3].leave().await.unwrap();
    nodes[2].abort().await;
    until(|| catalogs[0].summary().services == 1).await;
    let [lost] = &catalogs[0].lost()[..] else { panic!("{:?}", catalogs[0].lost()) };
    assert_eq!((&*lost.service, &*lost.member, lost.status), ("db", "n3", Status::Critical));
    // The dead member is reaped meanwhile.
    sleep(600 * SECOND).await;
    assert_eq!((catalogs[0].summary().lost, catalogs[0].dead_listings(None).count()), (1, 2));

    catalogs[1].register(Service::new("db", 1)).await.unwrap();
    until(|| catalogs[0].lost().is_empty()).await;
    nodes[0].force_leave("n3", false).await.unwrap();
    until(|| catalogs[0].dead_listings(None).count() == 0).await;
}

#[tokio::test(start_paused = true)]
async fn last_running_member_lists_lost_services() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    catalogs[1].register(Service::new("db", 1)).await.unwrap();
    sleep(SECOND).await;
    nodes[1].abort().await;
    sleep(60 * SECOND).await;
    assert!(catalogs[0].lost().iter().map(|it| &it.service).eq(["db"]));
}
