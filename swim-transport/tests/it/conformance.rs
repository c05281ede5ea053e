//! Every transport of this crate passes the conformance tests.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use swim_transport::{
    Faulty, Hooked, MemoryTransport, NetTransport, Network, Transport, conformance,
};
use tokio::io::BufWriter;

use crate::skip::has_ipv6;

const V4: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
const V6: SocketAddr = SocketAddr::new(std::net::IpAddr::V6(Ipv6Addr::LOCALHOST), 0);

fn net(addr: SocketAddr) -> NetTransport {
    NetTransport::bind(addr).expect("the loopback interface has a free port")
}

fn memory(network: &Network) -> MemoryTransport {
    network.bind(V4).expect("the network has a free port")
}

#[tokio::test]
async fn udp_and_tcp_conform_over_ipv4() {
    conformance::run_all(async || net(V4)).await;
}

#[tokio::test]
async fn udp_and_tcp_conform_over_ipv6() {
    if !has_ipv6() {
        return;
    }
    conformance::run_all(async || net(V6)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn udp_and_tcp_conform_on_several_threads() {
    conformance::run_all(async || net(V4)).await;
}

#[tokio::test(start_paused = true)]
async fn memory_conforms_with_paused_time() {
    let network = Network::new();
    conformance::run_all(async || memory(&network)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_conforms_on_several_threads() {
    let network = Network::new();
    conformance::run_all(async || memory(&network)).await;
}

#[tokio::test]
async fn memory_conforms_with_small_mtu_and_queue() {
    let network = Network::new().with_mtu(512).with_queue(16);
    conformance::run_all(async || memory(&network)).await;
}

#[tokio::test(start_paused = true)]
async fn memory_conforms_with_rate_and_delay() {
    let network = Network::new();
    conformance::run_all(async || {
        let transport = memory(&network);
        network.set_rate(transport.local_addr(), Some(100_000_000));
        network.set_delay(transport.local_addr(), std::time::Duration::from_millis(3));
        transport
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn memory_conforms_behind_faulty_without_faults() {
    let network = Network::new();
    conformance::run_all(async || Faulty::new(memory(&network), 1)).await;
}

#[tokio::test]
async fn udp_and_tcp_conform_behind_faulty() {
    conformance::run_all(async || Faulty::new(net(V4), 1)).await;
}

#[tokio::test(start_paused = true)]
async fn shared_transport_conforms() {
    let network = Network::new();
    conformance::run_all(async || Arc::new(memory(&network))).await;
}

#[tokio::test]
async fn udp_and_tcp_conform_behind_hooks() {
    conformance::run_all(async || Hooked::new(net(V4), ())).await;
}

#[tokio::test(start_paused = true)]
async fn streams_that_buffer_conform() {
    let network = Network::new();
    let make = async || Hooked::new(memory(&network), ()).map_streams(|it, _| BufWriter::new(it));
    conformance::run_all(make).await;
}
