//! Runs a cluster with the codec that the documentation of `swim-wire` shows.

use swim_cluster::swim_transport::Network;
use swim_cluster::{NodeBuilder, conformance};

#[expect(dead_code, reason = "its `main`")]
#[path = "../../../swim-wire/examples/postcard_codec.rs"]
mod example;

#[tokio::test(start_paused = true)]
async fn documented_codec_passes_the_cluster_checks() {
    let network = Network::new();
    let report = conformance::run_with(async |number, builder: NodeBuilder| {
        let transport = network.bind(([10, 0, 0, number], 7946).into())?;
        Ok(builder.codec(example::Postcard::new("swim")).transport(transport).spawn().await?)
    });
    report.await.assert_passed();
}
