//! `X-Consul-Index` moves with each change of an answer, and not with others. Virtual time.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderValue, Request};
use serde_json::Value;
use swim_catalog::{Catalog, Service, consul};
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;
use tower_service::Service as _;

use crate::support::{SECOND, address, cluster, node};

#[derive(Debug, PartialEq)]
struct Answer {
    index: u64,
    known_leader: HeaderValue,
    body: Value,
}

async fn get(router: &Router, path: &str) -> Answer {
    let request = Request::get(format!("/v1/{path}")).body(Body::empty()).unwrap();
    let (head, body) = router.clone().call(request).await.unwrap().into_parts();
    assert_eq!(head.status, 200, "{path}");
    Answer {
        index: head.headers["x-consul-index"].to_str().unwrap().parse().unwrap(),
        known_leader: head.headers["x-consul-knownleader"].clone(),
        body: serde_json::from_slice(&to_bytes(body, usize::MAX).await.unwrap()).unwrap(),
    }
}

/// The last answer to each of several queries.
struct Answers(Router, Vec<(String, Answer)>);

impl Answers {
    async fn of(catalog: &Catalog) -> Self {
        let (router, mut answers) = (consul::router(catalog.clone()), Vec::new());
        let second = get(&router, "catalog/node/n2").await.body;
        for path in [
            "health/service/web?filter=Node.Meta.rack==r1",
            "catalog/service/web?node-meta=rack:r1",
            "catalog/services?node-meta=rack:r1",
            "catalog/nodes?node-meta=rack:r1",
            "health/node/n1",
            "health/node/n2?filter=Status==passing",
            "catalog/node/N2",
            &format!("catalog/node-services/{}", second["Node"]["ID"].as_str().unwrap()),
            "health/node/n3",
            "catalog/node/n4",
        ] {
            answers.push((path.to_owned(), get(&router, path).await));
        }
        Self(router, answers)
    }

    /// Asks again after some seconds, and returns the paths whose index has moved.
    async fn moved_after(&mut self, seconds: u32) -> Vec<&str> {
        sleep(seconds * SECOND).await;
        let mut moved = Vec::new();
        for (path, old) in &mut self.1 {
            let new = get(&self.0, path).await;
            if new != *old {
                assert!(new.index > old.index, "{path}: {old:?}, then {new:?}");
                moved.push(path.as_str());
            }
            *old = new;
        }
        moved
    }
}

#[tokio::test(start_paused = true)]
async fn status_moves_no_index_of_others() {
    let (_nodes, catalogs) = cluster(&Network::new(), 3).await;
    catalogs[2].register(Service::new("db", 1)).await.unwrap();
    sleep(2 * SECOND).await;
    let mut answers = Answers::of(&catalogs[0]).await;
    catalogs[2].set_maintenance("db", true).await.unwrap();
    assert_eq!(answers.moved_after(2).await, ["health/node/n3"]);
}

#[tokio::test(start_paused = true)]
async fn index_rises_with_each_new_answer() {
    let network = Network::new();
    let (mut nodes, catalogs) = cluster(&network, 3).await;
    let mut answers = Answers::of(&catalogs[0]).await;
    for step in 0..12 {
        match step {
            0 => nodes[1].update_metadata("rack", "r1").await.unwrap(),
            1 => catalogs[1].report("web", Err("down".to_owned())).unwrap(),
            2 => catalogs[1].register(Service::new("db", 1)).await.unwrap(),
            3 => catalogs[0].deregister("web").await.unwrap(),
            4 => catalogs[0].set_host_maintenance(Some("reboot")).await.unwrap(),
            // The path with this spelling means the new member, until that leaves.
            5 => nodes.push(node(&network, 5, "N2").await),
            6 => nodes[3].leave().await.unwrap(),
            7 => nodes.push(node(&network, 4, "n4").await),
            8 => nodes[2].abort().await,
            9 => (2..=4).for_each(|other| network.cut(address(1), address(other))),
            10 => network.heal_all(),
            _ => nodes[1].leave().await.unwrap(),
        }
        let mut moves = 0;
        for seconds in [1, 10, 40] {
            moves += answers.moved_after(seconds).await.len();
        }
        assert_ne!(moves, 0, "step {step}");
    }
}
