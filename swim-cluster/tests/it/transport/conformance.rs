//! The conformance test of a cluster names the defects of transports. Virtual time.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::support::sweep;
use swim_cluster::conformance::{self, Check, Report};
use swim_transport::{
    Connector, Direction, Faulty, Hooked, Hooks, MemoryTransport, Network, Transport,
};
use tokio::io::AsyncReadExt as _;

use crate::support::rerouted::firewalled;
use crate::support::{addr, buffered};

async fn run<T: Transport>(wrap: impl Fn(MemoryTransport) -> T) -> Report {
    let network = Network::new();
    conformance::run(async |number| network.bind(addr(number)).map(&wrap)).await
}

#[tokio::test(start_paused = true)]
async fn wrapper_without_hooks_switches_nothing_off() {
    run(|inner| Hooked::new(inner, ())).await.assert_passed();
}

#[tokio::test(start_paused = true)]
async fn streams_may_buffer() {
    run(buffered).await.assert_passed();
}

#[tokio::test(start_paused = true)]
async fn loss_of_some_datagrams_is_no_defect() {
    for seed in sweep(0..5) {
        let lossy = |inner| {
            let transport = Faulty::new(inner, seed);
            transport.faults().set_loss(0.1);
            transport
        };
        run(lossy).await.assert_passed();
    }
}

#[tokio::test(start_paused = true)]
async fn loss_of_large_data_is_named() {
    let truncating = |inner| {
        Hooked::new(inner, ()).map_streams(|stream, _| {
            let (reader, writer) = tokio::io::split(stream);
            tokio::io::join(reader.take(1_000), writer)
        })
    };
    let report = run(truncating).await;
    let large = [Check::LargeKeys, Check::LargeRequests, Check::LargeEvents];
    assert_eq!(report.failed(), large, "{report}");
    assert!(report.to_string().contains("60000 bytes did not get from n1 to n2"), "{report}");
}

struct WithoutSignatures;

impl<T: Transport> Hooks<T> for WithoutSignatures {
    fn authenticated_names(&self, _: &T, peer: SocketAddr) -> Option<Arc<[String]>> {
        let number = (1..=3).find(|number| addr(*number) == peer);
        Some(number.map(|number| format!("n{number}")).into_iter().collect())
    }
}

#[tokio::test(start_paused = true)]
async fn names_without_signatures_are_named() {
    let report = run(|inner| Hooked::new(inner, WithoutSignatures)).await;
    assert_eq!(report.failed(), [Check::Start], "{report}");
    assert!(report.to_string().contains("implement `sign` and `verify`"), "{report}");
}

struct WithoutEvidence;

impl<T: Transport> Hooks<T> for WithoutEvidence {
    fn reports_crashes(&self, _: &T) -> bool {
        false
    }
}

#[tokio::test(start_paused = true)]
async fn missing_crash_evidence_passes_only_if_accepted() {
    let report = run(|inner| Hooked::new(inner, WithoutEvidence)).await;
    report.assert_passed_without(&[Check::CrashEvidence]);
    assert!(report.to_string().contains("reports_crashes"), "{report}");
    assert!(std::panic::catch_unwind(|| report.assert_passed()).is_err());
}

struct HidesRefusals;

impl<T: Transport> Hooks<T> for HidesRefusals {
    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        inner.connect(to).await.map_err(io::Error::other)
    }
}

#[tokio::test(start_paused = true)]
async fn promised_crash_evidence_must_work() {
    let report = run(|inner| Hooked::new(inner, HidesRefusals)).await;
    assert_eq!(report.failed(), [Check::CrashEvidence], "{report}");
}

struct WithoutStreams;

impl<T: Transport> Hooks<T> for WithoutStreams {
    async fn connect(&self, _: &mut Connector<'_, T>, _: SocketAddr) -> io::Result<T::Stream> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[tokio::test(start_paused = true)]
async fn join_without_streams_names_the_cause() {
    let report = run(|inner| Hooked::new(inner, WithoutStreams)).await;
    assert_eq!(report.failed(), [Check::Join], "{report}");
    assert!(report.to_string().contains("needs streams, which `QuicTransport::over`"), "{report}");
}

#[tokio::test(start_paused = true)]
async fn missing_datagrams_are_named() {
    let network = Network::new();
    let bind = async |number| io::Result::Ok(firewalled(&network, number, Direction::Both));
    let report = conformance::run(bind).await;
    report.assert_passed_without(&[Check::Datagrams, Check::CrashEvidence]);
    assert_eq!(report.switched_off(), [Check::Datagrams, Check::CrashEvidence], "{report}");
}

#[tokio::test(start_paused = true)]
async fn shared_ip_is_named() {
    let network = Network::new();
    let report = conformance::run(async |_| network.bind((addr(1).ip(), 0).into())).await;
    report.assert_passed_without(&[Check::Addresses]);
    assert_eq!(report.switched_off(), [Check::Addresses], "{report}");
}

#[tokio::test(start_paused = true)]
async fn failed_bind_is_named() {
    let network = Network::new();
    let report = conformance::run(async |_| network.bind(addr(1))).await;
    assert_eq!(report.failed(), [Check::Start], "{report}");
    assert!(report.to_string().contains("n2 did not start: cannot bind"), "{report}");
}

struct BehindProxy;

impl<T: Transport> Hooks<T> for BehindProxy {
    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        let (stream, _) = inner.accept().await?;
        Ok((stream, addr(200)))
    }
}

#[tokio::test(start_paused = true)]
async fn streams_may_come_from_a_proxy() {
    run(|inner| Hooked::new(inner, BehindProxy)).await.assert_passed();
}
