//! The instances that members know after failures. Virtual time.

use swim_catalog::{Catalog, Check, Service, Status};
use swim_cluster::MemberState;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::support::{SECOND, address, alone, cluster, healthy, node, until};

#[tokio::test(start_paused = true)]
async fn failed_check_reaches_all_even_if_most_hosts_are_down() {
    let (nodes, catalogs) = cluster(&Network::new(), 9).await;
    catalogs[8].report("web", Err("broken".to_owned())).unwrap();
    assert!(until(|| catalogs.iter().all(|it| healthy(it).len() == 8)).await < SECOND * 15 / 100);
    for node in &nodes[3..] {
        node.abort().await;
    }
    until(|| catalogs[..3].iter().all(|it| it.instances("web").len() == 3)).await;
    catalogs[1].report("web", Err("broken".to_owned())).unwrap();
    let took = until(|| catalogs[..3].iter().all(|it| healthy(it) == ["n1", "n3"])).await;
    assert!(took < SECOND * 15 / 100, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn suspects_stay_and_an_isolated_member_keeps_its_answers() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 4).await;
    (1..4).for_each(|number| network.cut(address(number), address(4)));
    until(|| nodes[0].members().count(MemberState::Suspect) == 1).await;
    assert_eq!(healthy(&catalogs[0]).len(), 4);
    sleep(300 * SECOND).await;
    assert_eq!(healthy(&catalogs[0]), ["n1", "n2", "n3"]);
    assert_eq!((healthy(&catalogs[3]).len(), catalogs[3].summary().stale), (4, true));
    catalogs[0].deregister("web").await.unwrap();
    network.heal_all();
    until(|| catalogs.iter().all(|it| healthy(it) == ["n2", "n3", "n4"] && !it.summary().stale))
        .await;
}

#[tokio::test(start_paused = true)]
async fn end_of_an_isolation_drops_only_the_dead() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 6).await;
    (1..6).for_each(|number| network.cut(address(number), address(6)));
    sleep(30 * SECOND).await;
    nodes[4].abort().await;
    let mut watch = catalogs[5].watch();
    for _ in 0..6 {
        watch.next().await;
    }
    network.heal_all();
    let gone = watch.next().await.unwrap();
    assert_eq!((gone.instance.member.as_str(), gone.is_gone), ("n5", true));
    // The mark of a minority lasts until the keys of the returned members can have arrived.
    let marked = until(|| {
        assert_eq!(healthy(&catalogs[5]).len(), 5);
        !catalogs[5].summary().stale
    });
    assert!(marked.await <= 4 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn host_is_back_only_with_its_keys() {
    let network = Network::new();
    let (_nodes, catalogs) = cluster(&network, 2).await;
    catalogs[0].deregister("web").await.unwrap();
    network.cut(address(1), address(2));
    // Both reap the other, and drop its keys.
    sleep(700 * SECOND).await;
    network.set_delay(address(2), SECOND / 10);
    network.heal_all();
    until(|| {
        assert_eq!(catalogs[0].instances("web").len(), 1);
        !catalogs[0].summary().stale
    })
    .await;
    assert_eq!(healthy(&catalogs[0]), ["n2"]);
}

#[tokio::test(start_paused = true)]
async fn new_service_inherits_no_maintenance() {
    let catalog = alone().await;
    catalog.configure(vec![Service::new("web", 80)]).await.unwrap();
    catalog.set_maintenance("web", true).await.unwrap();
    catalog.configure(Vec::new()).await.unwrap();
    catalog.register(Service::new("web", 81)).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(healthy(&catalog), ["n1"]);
}

#[tokio::test(start_paused = true)]
async fn watch_reports_maintenance_and_a_leave() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let mut watch = catalogs[0].watch();
    let mut next = async || {
        let change = watch.next().await.unwrap();
        (change.instance.member.clone(), change.instance.status, change.is_gone)
    };
    assert_eq!([next().await.0, next().await.0], ["n1", "n2"]);
    catalogs[1].set_maintenance("web", true).await.unwrap();
    assert_eq!(next().await, ("n2".to_owned(), Status::Maintenance, false));
    nodes[1].leave().await.unwrap();
    assert_eq!(next().await, ("n2".to_owned(), Status::Maintenance, true));
}

#[tokio::test(start_paused = true)]
async fn ttl_check_starts_unhealthy_and_expires() {
    let (catalog, mut web) = (alone().await, Service::new("Web", 80));
    web.checks.push(Check::ttl(10 * SECOND));
    catalog.register(web).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(catalog.instances("WEB")[0].status, Status::Starting);
    catalog.report("Web", Ok(String::new())).unwrap();
    until(|| healthy(&catalog).len() == 1).await;
    assert_eq!(until(|| healthy(&catalog).is_empty()).await.as_secs_f64().round(), 10.0);
    assert_eq!(catalog.checks("Web")[0].output, "no report for 10s");
}

#[tokio::test(start_paused = true)]
async fn output_and_unchanged_results_are_not_published() {
    let (nodes, catalogs) = cluster(&Network::new(), 1).await;
    let version = || nodes[0].kv().of("n1").unwrap().version();
    let before = version();
    for round in 0..5 {
        catalogs[0].report("web", Ok(format!("output {round}"))).unwrap();
        sleep(SECOND).await;
    }
    assert_eq!((version(), catalogs[0].checks("web")[0].output.as_str()), (before, "output 4"));
}

#[tokio::test(start_paused = true)]
async fn unreadable_keys_are_no_instances() {
    let node = node(&Network::new(), 1, "n1").await;
    let catalog = Catalog::start(&node, None).await;
    let record =
        |name| format!(r#"{{"name":"{name}","port":1,"weight":1,"status":"new","later":1}}"#);
    for (id, value) in [("a", "{".to_owned()), ("b", record("no label")), ("c", record("web"))] {
        node.kv().set(format!("{}{id}", swim_catalog::KEY_PREFIX), value).await.unwrap();
    }
    sleep(SECOND).await;
    let found: Vec<_> = catalog.all().iter().map(|it| (it.id.clone(), it.status)).collect();
    assert_eq!(found, [("c".to_owned(), Status::Critical)]);
}
