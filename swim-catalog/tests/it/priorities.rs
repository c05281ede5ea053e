//! Backups: clients get only the best priority that has a healthy instance. Virtual time.

use hickory_proto::rr::RecordType::{A, AAAA, SRV};
use serde_json::{Value, json};
use swim_catalog::{Catalog, KEY_PREFIX, Policy, Service, Status};
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::consul_clients::{Client, REGISTER};
use crate::dns::records;
use crate::support::{SECOND, alone, cluster, node, until};

fn web(id: &str, priority: u16) -> Service {
    let mut service = Service::new("web", 80);
    service.id = Some(id.to_owned());
    service.set_priority(priority);
    service
}

fn chosen(catalog: &Catalog) -> Vec<String> {
    catalog.choose("web").iter().map(|it| it.member.clone()).collect()
}

async fn by_consul(catalog: &Catalog, query: &str) -> Vec<Value> {
    Client::new(catalog).column(&format!("health/service/web?{query}"), "/Node/Node").await
}

#[tokio::test(start_paused = true)]
async fn backup_gets_clients_only_without_a_better_instance() {
    let (nodes, catalogs) = cluster(&Network::new(), 4).await;
    let asked = &catalogs[0];
    asked.register(web("web", 9)).await.unwrap();
    let backup = json!({"Name": "web", "Port": 80, "Meta": {"swim_priority": "2"}});
    Client::new(&catalogs[1]).put(REGISTER, backup).await;
    // The zone comes after the priority.
    nodes[0].update_metadata("zone", "a").await.unwrap();
    let mut policy = Policy::default();
    policy.prefer_zone = true;
    asked.set_policy(policy).await;
    sleep(SECOND).await;
    assert_eq!(chosen(asked), ["n3", "n4"]);
    assert_eq!(records(asked, A), "10.0.0.3, 10.0.0.4");
    assert_eq!(by_consul(asked, "passing").await, ["n3", "n4"]);
    for query in ["", "passing&filter=Service.Port==80"] {
        assert_eq!(by_consul(asked, query).await.len(), 4, "{query}");
    }

    catalogs[2].report_status("web", Status::Warning, "").unwrap();
    nodes[3].abort().await;
    until(|| chosen(asked) == ["n3"]).await;
    assert_eq!(by_consul(asked, "passing").await, ["n2"]);
    catalogs[2].set_maintenance("web", true).await.unwrap();
    until(|| chosen(asked) == ["n2"]).await;
    assert_eq!(records(asked, SRV), "2 1 80 n2.node.consul.");
    catalogs[2].set_maintenance("web", false).await.unwrap();
    until(|| chosen(asked) == ["n3"]).await;
}

#[tokio::test(start_paused = true)]
async fn backup_does_not_fill_the_other_family() {
    let (catalog, mut backup) = (alone().await, web("backup", 2));
    backup.set_address("fd00::1");
    backup.tags = vec!["spare".to_owned()];
    catalog.configure(vec![web("active", 0), backup]).await.unwrap();
    sleep(SECOND).await;
    assert_eq!([records(&catalog, A), records(&catalog, AAAA)], ["10.0.0.1", ""]);
    assert_eq!(by_consul(&catalog, "passing&tag=spare").await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn long_isolated_member_uses_its_own_backup() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 3).await;
    catalogs[0].configure(vec![web("web", 2), web("last", 3)]).await.unwrap();
    sleep(SECOND).await;
    for other in &nodes[1..] {
        network.cut(nodes[0].advertise_addr(), other.advertise_addr());
    }
    sleep(120 * SECOND).await;
    assert_eq!(Vec::from_iter(catalogs[0].choose("web").iter().map(|it| it.priority())), [2]);
}

#[test]
fn priority_is_stored_only_as_metadata() {
    let read = |json| serde_json::from_value::<Service>(json).map_err(|it| it.to_string());
    let stored = json!({"name": "a", "weight": 1, "metadata": {"swim_priority": "2"}});
    assert_eq!(json!(read(json!({"name": "a", "priority": 2})).unwrap()), stored);
    let both = json!({"name": "a", "priority": 3, "metadata": {"swim_priority": "2"}});
    assert!(read(both).unwrap_err().contains("differ"));
}

#[tokio::test(start_paused = true)]
async fn only_a_new_invalid_priority_is_refused() {
    let node = node(&Network::new(), 1, "n1").await;
    let (catalog, mut service) = (Catalog::start(&node, None).await, Service::new("web", 80));
    service.metadata.insert("swim_priority".to_owned(), "high".to_owned());
    assert!(catalog.register(service).await.unwrap_err().to_string().contains("0 to 65535"));
    let published = json!({
        "name": "web", "port": 80, "status": "passing", "weight": 1,
        "metadata": {"swim_priority": "high"},
    });
    node.kv().set(format!("{KEY_PREFIX}web"), published.to_string()).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(catalog.choose("web")[0].priority(), 1);
}
