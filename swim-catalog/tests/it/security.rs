//! Tests of how far one member can change and read the services of another. Virtual time.

use swim_catalog::{Catalog, CatalogError, Check, KEY_PREFIX, Service};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::support::{SECOND, address, cluster, healthy, node, until};

#[tokio::test(start_paused = true)]
async fn member_adds_any_address_to_any_service() {
    let network = Network::new();
    let reader = Node::builder().name("n1").transport(network.bind(address(1)).unwrap());
    let reader = reader.allow(["10.0.0.0/24".parse().unwrap()]).spawn().await.unwrap();
    let reader = Catalog::start(&reader, None).await;
    reader.register(Service::new("web", 80)).await.unwrap();
    let other = Catalog::start(&node(&network, 2, "n2").await, None).await;
    let mut outside = Service::new("web", 80);
    outside.address = Some([192, 0, 2, 1].into());
    other.register(outside).await.unwrap();
    until(|| healthy(&reader) == ["n1", "n2"]).await;
    assert_eq!(reader.instances("web")[1].address.to_string(), "192.0.2.1:80");
}

#[tokio::test(start_paused = true)]
async fn member_changes_only_its_own_instances() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let before = catalogs[0].instances("web").remove(0);
    catalogs[1].deregister("web").await.unwrap();
    assert_eq!(catalogs[1].deregister("web").await, Err(CatalogError::Unknown("web".to_owned())));
    let value = r#"{"name":"web","member":"n1","port":1,"weight":1,"status":"critical"}"#;
    nodes[1].kv().set(format!("{KEY_PREFIX}web"), value).await.unwrap();
    sleep(SECOND).await;
    let after = catalogs[0].instances("web");
    assert_eq!((&after[0], after[1].member.as_str(), after[1].address.port()), (&before, "n2", 1));
}

#[tokio::test(start_paused = true)]
async fn checks_stay_on_their_member() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let mut db = Service::new("db", 1);
    db.checks.push(Check::ttl(3_600 * SECOND));
    db.checks[0].notes = Some("a secret".to_owned());
    catalogs[1].register(db).await.unwrap();
    catalogs[1].report("db", Err("full".to_owned())).unwrap();
    sleep(SECOND).await;
    let keys = nodes[0].kv().of("n2").unwrap();
    let value = keys.get(&format!("{KEY_PREFIX}db")).unwrap().trim_ascii();
    assert_eq!(
        value,
        br#"{"name":"db","port":1,"status":"critical","weight":1,"reason":"ttl: full"}"#
    );

    let value = r#"{"name":"x","port":1,"weight":1,"status":"passing","checks":[{"ttl":"1s"}]}"#;
    nodes[1].kv().set(format!("{KEY_PREFIX}x"), value).await.unwrap();
    sleep(5 * SECOND).await;
    assert!(catalogs[0].instances("x")[0].is_healthy() && catalogs[0].checks("x").is_empty());
}
