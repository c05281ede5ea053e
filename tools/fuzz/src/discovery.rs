//! The input of service discovery: DNS messages, and the instances that members publish.

use std::time::Duration;

use swim_catalog::dns::{Carrier, Domain, Responder};
use swim_catalog::{Catalog, KEY_PREFIX, Service};
use swim_cluster::Node;
use swim_transport::Network;

/// Publishes the bytes as an instance, reads them as a service, and sends them as a question. An
/// answer must have the ID of its question, and fit into a datagram.
pub fn discovery(bytes: &[u8]) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().expect("a runtime").block_on(run(bytes));
}

async fn run(bytes: &[u8]) {
    let transport = Network::new().bind(([10, 0, 0, 1], 7946).into()).expect("a free address");
    let node = Node::builder().name("a").transport(transport).spawn().await.expect("a node");
    let catalog = Catalog::start(&node, None).await;
    catalog.register(Service::new("web", 80)).await.expect("a valid service");
    let _ = node.kv().set(format!("{KEY_PREFIX}x"), bytes).await;
    if let Ok(service) = serde_json::from_slice::<Service>(bytes) {
        let _ = service.validate();
    }
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert!(catalog.summary().synced && !catalog.instances("web").is_empty());
    let mut responder = Responder::new(catalog, Domain::default());
    for carrier in [Carrier::Datagram, Carrier::Stream] {
        if let Some(answer) = responder.answer(bytes, carrier) {
            assert!(answer[..2] == bytes[..2] && answer.len() <= 512, "{answer:?}");
            assert_eq!(responder.answer(&answer, carrier), None, "two servers would never stop");
        }
    }
}
