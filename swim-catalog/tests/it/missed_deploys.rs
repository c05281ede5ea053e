//! A host that has missed a deploy is the last choice. Virtual time.

use std::time::Duration;

use swim_catalog::internal::deploy::{Change, Target};
use swim_catalog::{Catalog, Service, Status};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::support::{SECOND, address, cluster, healthy, until};

async fn record(catalog: &Catalog, run: u64, version: &str) {
    catalog.set_draining([("web".to_owned(), Default::default())].into()).await;
    let change = Change { run: Some(run), version: Some(version.to_owned()), by: String::new() };
    catalog.record_version("web", change).await.unwrap();
}

async fn finish(catalog: &Catalog, run: u64, version: &str) {
    record(catalog, run, version).await;
    let target = Target { run, version: version.to_owned(), skipped: [].into() };
    catalog.set_target("web", target).await.unwrap();
}

/// Starts hosts, of which only the first `current` have the last deploy.
pub(crate) async fn hosts(
    network: &Network,
    count: u8,
    current: usize,
) -> (Vec<Node>, Vec<Catalog>) {
    let (nodes, catalogs) = cluster(network, count).await;
    for (at, catalog) in catalogs.iter().enumerate() {
        finish(catalog, 1, "v1").await;
        if at < current {
            finish(catalog, 2, "v2").await;
        }
    }
    sleep(SECOND).await;
    (nodes, catalogs)
}

fn chosen(catalog: &Catalog) -> Vec<String> {
    catalog.choose("web").iter().map(|it| it.member.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn outdated_host_serves_only_while_it_is_needed() {
    let (_nodes, catalogs) = hosts(&Network::new(), 3, 2).await;
    for catalog in &catalogs {
        assert_eq!([healthy(catalog), chosen(catalog)], [["n1", "n2"]; 2]);
        assert_eq!(catalog.missed_deploys(), ["web"]);
        assert_eq!(catalog.count_versions()["web"], 2);
    }
    let outdated = catalogs[0].infos(None).pop().unwrap();
    assert_eq!(
        (outdated.status, &*outdated.reason.unwrap()),
        (Status::Maintenance, "missed a deploy")
    );

    catalogs[..2].iter().for_each(|it| it.report("web", Err(String::new())).unwrap());
    until(|| {
        assert!(!chosen(&catalogs[0]).is_empty());
        chosen(&catalogs[0]) == ["n3"]
    })
    .await;
    catalogs[1].report("web", Ok(String::new())).unwrap();
    until(|| chosen(&catalogs[0]) == ["n2"]).await;
    record(&catalogs[2], 3, "v1").await;
    until(|| chosen(&catalogs[0]) == ["n2", "n3"]).await;
    assert_eq!(catalogs[0].missed_deploys(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn half_of_the_hosts_remain() {
    let (_nodes, catalogs) = hosts(&Network::new(), 4, 1).await;
    assert!(catalogs.iter().all(|it| chosen(it) == ["n1", "n4"]));
}

#[tokio::test(start_paused = true)]
async fn only_instance_that_fits_a_client_stays() {
    let (_nodes, catalogs) = hosts(&Network::new(), 2, 1).await;
    let mut tagged = Service::new("web", 80);
    tagged.tags = vec!["eu".to_owned()];
    catalogs[1].register(tagged).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(chosen(&catalogs[0]), ["n1"]);
    let with_tag = catalogs[0].listings(None).with_needed(|it| it.has_tag("eu"));
    assert!(with_tag.iter().all(|it| it.is_healthy()));

    catalogs[0].register(Service::without_port("web")).await.unwrap();
    until(|| chosen(&catalogs[0]) == ["n2"]).await;
    assert_eq!(catalogs[0].choose("web")[0].status, Status::Passing);
}

#[tokio::test(start_paused = true)]
async fn backup_does_not_make_an_answer_empty() {
    let (_nodes, catalogs) = hosts(&Network::new(), 3, 2).await;
    let mut backup = Service::new("web", 80);
    backup.set_priority(2);
    catalogs[0].register(backup).await.unwrap();
    catalogs[1].register(Service::without_port("web")).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(chosen(&catalogs[0]), ["n3"]);
}

#[tokio::test(start_paused = true)]
async fn isolated_outdated_host_serves_its_own_clients() {
    let network = Network::new();
    let (_nodes, catalogs) = hosts(&network, 3, 2).await;
    [1, 2].into_iter().for_each(|other| network.cut(address(3), address(other)));
    until(|| chosen(&catalogs[2]) == ["n3"]).await;
    network.heal_all();
    sleep(Duration::from_secs(60)).await;
    assert!(catalogs.iter().all(|it| chosen(it) == ["n1", "n2"]));
}
