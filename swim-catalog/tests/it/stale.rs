//! Answers about a member whose latest services do not arrive, and after a stop. Virtual time.

use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{Name, RecordType};
use swim_catalog::dns::{Carrier, Responder};
use swim_catalog::{Catalog, Service, Status, consul};
use swim_cluster::Node;
use swim_cluster::kv::Limits;
use swim_cluster::swim_transport::{Direction, Faulty, Network, Protocol};
use tokio::time::sleep;
use tower_service::Service as _;

use crate::minority::split;
use crate::support::{SECOND, address, cluster, healthy, until};

/// Returns whether Consul's API marks an answer as stale, and the index of that answer.
async fn ask_consul(catalog: &Catalog, path: &str) -> (bool, String) {
    let request = Request::get(format!("/v1/health/{path}")).body(Body::empty()).unwrap();
    let response = consul::router(catalog.clone()).call(request).await.unwrap();
    let header = |name| response.headers()[name].to_str().unwrap();
    (header("x-consul-knownleader") == "false", header("x-consul-index").to_owned())
}

/// Returns the age that Consul's API gives for the answer about a service.
async fn age(catalog: &Catalog, service: &str) -> Duration {
    let request = Request::get(format!("/v1/health/service/{service}")).body(Body::empty());
    let response = consul::router(catalog.clone()).call(request.unwrap()).await.unwrap();
    let millis = response.headers()["x-consul-lastcontact"].to_str().unwrap();
    Duration::from_millis(millis.parse().unwrap())
}

fn is_stale_in_dns(catalog: &Catalog, service: &str) -> bool {
    let (mut question, name) = (Message::query(), format!("{service}.service.consul."));
    question.queries.push(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
    question.edns = Some(Edns::new());
    let mut responder = Responder::new(catalog.clone(), "consul".parse().unwrap());
    let answer = responder.answer(&question.to_vec().unwrap(), Carrier::Datagram).unwrap();
    answer.ends_with(&[0, 15, 0, 2, 0, 3])
}

#[tokio::test(start_paused = true)]
async fn only_answers_about_the_member_are_stale() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 3).await;
    let (asked, transport) = (&catalogs[0], Faulty::new(network.bind(address(4)).unwrap(), 1));
    let faults = transport.faults();
    let owner = Node::builder().name("n4").transport(transport).join([address(1).to_string()]);
    let node = owner.spawn().await.unwrap();
    let owner = Catalog::start(&node, None).await;
    owner.register(Service::new("db", 5432)).await.unwrap();
    sleep(40 * SECOND).await;
    let (_, index) = ask_consul(asked, "service/db").await;
    let (_, index_of_node) = ask_consul(asked, "node/n4").await;

    faults.block_protocol(Protocol::Tcp, Direction::Both);
    node.kv().set("large", [7; 2_000]).await.unwrap();
    let (is_stale, new) = ask_consul(asked, &format!("service/db?index={index}&wait=20s")).await;
    assert!(is_stale && new != index && is_stale_in_dns(asked, "db"));
    assert!(ask_consul(asked, "node/n4").await.0 && is_stale_in_dns(asked, "unknown"));
    assert!(ask_consul(asked, "node/n4").await.1 > index_of_node);
    assert!(ask_consul(asked, "node/0880952f-07ab-1be9-5aa0-733055a98647").await.0, "n4 by its ID");
    assert_eq!(asked.stale_members(Some("db")), ["n4"]);
    sleep(2 * SECOND).await;
    assert_eq!([age(asked, "db").await.as_secs(), age(asked, "web").await.as_secs()], [2, 0]);

    assert!(asked.stale_members(Some("web")).is_empty() && !asked.summary().stale);
    assert!(!ask_consul(asked, "service/web").await.0 && !is_stale_in_dns(asked, "web"));
    assert!(!ask_consul(asked, "node/n2").await.0);
    nodes[2].abort().await;
    until(|| healthy(asked) == ["n1", "n2"]).await;

    let missing = format!("service/none?index={}", ask_consul(asked, "service/none").await.1);
    faults.clear();
    let woken = tokio::time::timeout(90 * SECOND, ask_consul(asked, &missing)).await;
    assert!(!woken.unwrap().0);
    until(|| !is_stale_in_dns(asked, "db")).await;
}

#[tokio::test(start_paused = true)]
async fn stale_answer_has_the_age_of_the_doubt() {
    // The asked member is isolated, or has lost most members.
    for near in [1, 2] {
        let network = Network::new();
        let (_nodes, catalogs) = cluster(&network, 5).await;
        let asked = &catalogs[0];
        split(&network, near, 5);
        until(|| asked.summary().stale).await;
        assert!(age(asked, "web").await > Duration::ZERO);
        sleep(40 * SECOND).await;
        assert_eq!(age(asked, "web").await.as_secs(), 40);
        network.heal_all();
        until(|| !asked.summary().stale).await;
        assert_eq!(age(asked, "web").await, Duration::ZERO);
    }
}

#[tokio::test(start_paused = true)]
async fn answers_are_stale_after_an_abort() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let asked = &catalogs[0];
    let path = format!("service/web?index={}", ask_consul(asked, "service/web").await.1);
    let waiting = tokio::time::timeout(10 * SECOND, ask_consul(asked, &path));
    let (woken, ()) = tokio::join!(waiting, nodes[0].abort());
    assert!(woken.unwrap().0 && asked.summary().stale && is_stale_in_dns(asked, "web"));
    assert_eq!(healthy(asked), ["n1", "n2"]);
    assert!(asked.register(Service::new("db", 5432)).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn checks_end_after_an_abort() {
    let (nodes, catalogs) = cluster(&Network::new(), 1).await;
    nodes[0].abort().await;
    // A running check would note that its TTL is over.
    sleep(7_200 * SECOND).await;
    catalogs[0].report("web", Ok(String::new())).unwrap();
    let check = catalogs[0].checks("web").remove(0);
    assert_eq!((check.status, &*check.output), (Status::Critical, "the node was aborted"));
}

#[tokio::test(start_paused = true)]
async fn orderly_stop_changes_no_answer() {
    let (nodes, catalogs) = cluster(&Network::new(), 3).await;
    nodes[0].leave().await.unwrap();
    nodes[1].stop_for_restart().await.unwrap();
    sleep(SECOND).await;
    for catalog in &catalogs[..2] {
        assert!(!catalog.summary().stale && !is_stale_in_dns(catalog, "web"));
        assert_eq!(catalog.checks("web")[0].status, Status::Passing);
    }
}

#[tokio::test(start_paused = true)]
async fn services_stay_current_beside_too_many_keys() {
    let (network, mut nodes, mut catalogs) = (Network::new(), Vec::new(), Vec::new());
    for number in 1..=3 {
        let builder = Node::builder().name(format!("n{number}")).join([address(1).to_string()]);
        let builder = builder.kv(Limits::default().in_all(50_000));
        let builder = builder.initial_keys([("k", vec![0; 30_000])]);
        let node = builder.transport(network.bind(address(number)).unwrap()).spawn().await.unwrap();
        let catalog = Catalog::start(&node, None).await;
        catalog.register(Service::new("web", 80)).await.unwrap();
        catalogs.push(catalog);
        nodes.push(node);
    }
    sleep(40 * SECOND).await;
    let asked = &catalogs[0];
    assert_eq!(nodes[0].kv().stale_members(), ["n2", "n3"]);
    assert_eq!(healthy(asked), ["n1", "n2", "n3"]);
    assert!(!is_stale_in_dns(asked, "web") && !is_stale_in_dns(asked, "unknown"));
    catalogs[2].set_maintenance("web", true).await.unwrap();
    assert!(until(|| healthy(asked) == ["n1", "n2"]).await < 2 * SECOND);
}
