//! A member in doubt never answers that a live service has no instance.

use std::path::Path;

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, Service};
use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use tokio::time::sleep;

use crate::storage::directory;
use crate::support::{SECOND, address, cluster, healthy, node, until};

fn count_records(catalog: &Catalog, name: &str) -> usize {
    let mut question = Message::query();
    question.queries.push(Query::query(Name::from_ascii(name).unwrap(), RecordType::SRV));
    let mut responder = Responder::new(catalog.clone(), Domain::default());
    let answer = responder.answer(&question.to_vec().unwrap(), Carrier::Stream).unwrap();
    Message::from_vec(&answer).unwrap().answers.len()
}

#[tokio::test(start_paused = true)]
async fn survivor_drops_the_dead_while_another_is_healthy() {
    let network = Network::new();
    let (_nodes, catalogs) = cluster(&network, 2).await;
    let mut tagged = Service::new("web", 81);
    (tagged.id, tagged.tags) = (Some("tagged".to_owned()), vec!["v2".to_owned()]);
    catalogs[1].register(tagged).await.unwrap();
    catalogs[1].register(Service::new("db", 82)).await.unwrap();
    sleep(SECOND).await;
    network.cut(address(1), address(2));
    let survivor = &catalogs[0];
    until(|| healthy(survivor) == ["n1"]).await;
    // The dead member is reaped meanwhile.
    sleep(3_000 * SECOND).await;
    let names = ["web.service.swim.", "v2.web.service.swim.", "db.service.swim."];
    assert_eq!(names.map(|name| count_records(survivor, name)), [1, 1, 1]);
    assert!(survivor.summary().stale);

    survivor.set_maintenance("web", true).await.unwrap();
    until(|| healthy(survivor) == ["n2", "n2"]).await;
    survivor.set_maintenance("web", false).await.unwrap();
    until(|| healthy(survivor) == ["n1"]).await;
    catalogs[1].deregister("tagged").await.unwrap();
    network.heal_all();
    until(|| healthy(survivor) == ["n1", "n2"] && !survivor.summary().stale).await;
    assert_eq!(names.map(|name| count_records(survivor, name)), [2, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn joiner_without_its_peers_answers_in_the_end() {
    let network = Network::new();
    let (nodes, _catalogs) = cluster(&network, 2).await;
    nodes[0].kv().set("large", [1; 50_000]).await.unwrap();
    sleep(SECOND).await;
    (1..=3).for_each(|number| network.set_delay(address(number), SECOND / 100));
    let joiner = node(&network, 3, "n3").await;
    joiner.joined().await.unwrap();
    (1..=2).for_each(|old| network.cut(address(old), address(3)));
    let catalog = Catalog::start(&joiner, None).await;
    catalog.register(Service::new("web", 80)).await.unwrap();
    sleep(290 * SECOND).await;
    assert!(!catalog.summary().synced);
    sleep(20 * SECOND).await;
    assert_eq!(count_records(&catalog, "web.service.swim."), 1);
}

async fn start_seed(network: &Network, number: u8, boot_epoch: u32, folder: &Path) -> Node {
    let builder =
        Node::builder().name(format!("n{number}")).data_dir(folder.join(number.to_string()));
    let builder = builder.options(Options { boot_epoch, ..Options::default() });
    let builder = builder.transport(network.bind(address(number)).unwrap());
    builder.join([1, 2].map(|seed| address(seed).to_string())).spawn().await.unwrap()
}

/// Real time, because the data directories have threads.
#[tokio::test]
async fn seeds_that_restart_together_wait_for_others() {
    let (network, folder) = (Network::new(), directory("restart-together"));
    let seeds =
        [start_seed(&network, 1, 1, &folder).await, start_seed(&network, 2, 1, &folder).await];
    let other = Catalog::start(&node(&network, 3, "n3").await, None).await;
    other.register(Service::new("web", 80)).await.unwrap();
    until(|| seeds.iter().all(|seed| seed.members().live_count() == 3)).await;
    for seed in seeds {
        seed.leave().await.unwrap();
    }
    (1..=2).for_each(|seed| network.cut(address(seed), address(3)));
    let mut catalogs = Vec::new();
    for number in 1..=2 {
        catalogs.push(Catalog::start(&start_seed(&network, number, 2, &folder).await, None).await);
    }
    sleep(SECOND).await;
    assert!(catalogs.iter().all(|it| !it.summary().synced));
    network.heal_all();
    for catalog in &catalogs {
        until(|| catalog.summary().synced).await;
        assert_eq!(healthy(catalog), ["n3"]);
    }
}
