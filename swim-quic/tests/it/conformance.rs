//! The rules of `Transport`.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use swim_quic::{Mode, QuicTransport};
use swim_transport::{Hooked, Network, conformance};

use crate::connections::quic;
use crate::support::Authority;

async fn check(mode: Mode) {
    let authority = Authority::new();
    let number = AtomicU32::new(0);
    conformance::run_all(async || {
        let name = format!("node-{}", number.fetch_add(1, Relaxed));
        let address = "127.0.0.1:0".parse().expect("an address");
        let identity = authority.identity(&name);
        QuicTransport::bind(address, identity, mode).await.expect("a free port")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quic_passes_the_conformance_tests() {
    check(Mode::Require).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quic_beside_udp_passes_the_conformance_tests() {
    check(Mode::Send).await;
}

#[tokio::test(start_paused = true)]
async fn wrapped_quic_keeps_its_names_and_watches() {
    let (network, authority) = (Network::new(), Authority::new());
    let bind = async |number| {
        let inner = quic(&network, number, authority.identity(&format!("n{number}")));
        std::io::Result::Ok(Hooked::new(inner, ()))
    };
    swim_cluster::conformance::run(bind).await.assert_passed();
}
