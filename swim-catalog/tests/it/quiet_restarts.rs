//! The instances of a member that stops for a restart. Virtual time.

use swim_catalog::{Catalog, Service};
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::support::{SECOND, address, cluster, healthy, node, until};

#[tokio::test(start_paused = true)]
async fn instance_stays_until_its_new_keys_arrive() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 3).await;
    let restarts = async {
        let mut run = (nodes[2].clone(), catalogs[2].clone());
        for _ in 0..3 {
            run.0.stop_for_restart().await.unwrap();
            sleep(3 * SECOND).await;
            run.0 = node(&network, 3, "n3").await;
            run.0.kv().set("user's key", "").await.unwrap();
            sleep(2 * SECOND).await;
            run.1 = Catalog::start(&run.0, None).await;
            run.1.register(Service::new("web", 80)).await.unwrap();
            sleep(6 * SECOND).await;
        }
    };
    tokio::select! {
        () = restarts => {}
        after = until(|| catalogs[0].choose("web").len() < 3) => panic!("a gap after {after:?}"),
    }
}

/// The reader misses the announcement of the new keys, and the comparisons that follow it.
#[tokio::test(start_paused = true)]
async fn instance_outlasts_lost_announcement_of_new_keys() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 3).await;
    nodes[2].stop_for_restart().await.unwrap();
    let next = node(&network, 3, "n3").await;
    until(|| nodes[0].kv().of("n3").is_none()).await;
    sleep(3 * SECOND).await;

    network.cut(address(1), address(2));
    network.cut(address(1), address(3));
    let catalog = Catalog::start(&next, None).await;
    catalog.register(Service::new("web", 81)).await.unwrap();
    sleep(5 * SECOND / 2).await;
    network.heal_all();
    let port = || catalogs[0].instances("web").get(2).map(|it| it.address.port());
    assert_eq!(port(), Some(80));
    until(|| port() != Some(80)).await;
    assert_eq!(port(), Some(81));
}

#[tokio::test(start_paused = true)]
async fn instance_ends_unless_it_is_published_again() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 3).await;
    nodes[2].stop_for_restart().await.unwrap();
    let _without_services = node(&network, 3, "n3").await;
    assert!(until(|| healthy(&catalogs[0]) == ["n1", "n2"]).await < 16 * SECOND);
    nodes[1].stop_for_restart().await.unwrap();
    let until_death = until(|| healthy(&catalogs[0]) == ["n1"]).await;
    assert!((5 * SECOND..7 * SECOND).contains(&until_death), "{until_death:?}");
}

#[tokio::test(start_paused = true)]
async fn instance_outlasts_slow_transfer_of_new_keys() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 2).await;
    nodes[1].stop_for_restart().await.unwrap();
    network.set_rate(address(2), Some(32_000));
    let next = node(&network, 2, "n2").await;
    next.kv().set("large", vec![7; 60_000]).await.unwrap();
    let catalog = Catalog::start(&next, None).await;
    catalog.register(Service::new("web", 81)).await.unwrap();
    let took = until(|| catalogs[0].instances("web")[1].address.port() == 81).await;
    assert!(took > 10 * SECOND, "{took:?}");
}
