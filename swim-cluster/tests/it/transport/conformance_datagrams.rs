//! The conformance test names broken datagrams, and accepts those that are only unusual. Virtual
//! time.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::conformance::{self, Check, Report};
use swim_transport::{Faulty, Hooked, Hooks, Network, Transport};

use crate::support::identifying::identifying;
use crate::support::rerouted::two_addresses;
use crate::support::{addr, sweep};

const MTU: usize = 1_400;

/// A received datagram, which a fault may change.
struct Arrival<'a> {
    bytes: &'a mut BytesMut,
    source: SocketAddr,
    receiver: SocketAddr,
    /// Number of the datagrams that the receiver got before.
    count: usize,
    has_restarted: bool,
    is_lost: bool,
}

type Fault = fn(&mut Arrival<'_>);

struct Broken {
    fault: Fault,
    count: AtomicUsize,
    has_restarted: bool,
}

impl<T: Transport> Hooks<T> for Broken {
    async fn receive(
        &self,
        inner: &T,
        bytes: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        loop {
            let mut arrival = Arrival {
                source: inner.recv_from(bytes).await?,
                bytes,
                receiver: inner.local_addr(),
                count: self.count.fetch_add(1, Relaxed),
                has_restarted: self.has_restarted,
                is_lost: false,
            };
            (self.fault)(&mut arrival);
            if !arrival.is_lost {
                return Ok((arrival.source, None));
            }
        }
    }

    /// Otherwise the missing evidence of the crash would reveal some faults.
    fn reports_crashes(&self, _: &T) -> bool {
        false
    }
}

async fn run(fault: Fault) -> Report {
    let (network, mut binds) = (Network::new().with_mtu(MTU), 0);
    let bind = async |number| {
        binds += 1;
        let broken = Broken { fault, count: AtomicUsize::new(0), has_restarted: binds > 3 };
        network.bind(addr(number)).map(|inner| Hooked::new(inner, broken))
    };
    let report = conformance::run(bind).await;
    assert_eq!(binds, 4, "{report}");
    report
}

async fn assert_named(fault: Fault, check: Check, text: &str) {
    let report = run(fault).await;
    assert_eq!(report.failed(), [check], "{text}:\n{report}");
    assert!(report.to_string().contains(text), "{text}:\n{report}");
}

fn flip_last_byte(arrival: &mut Arrival<'_>) {
    if let Some(byte) = arrival.bytes.last_mut() {
        *byte ^= 0x80;
    }
}

#[tokio::test(start_paused = true)]
async fn garbled_datagrams_are_named() {
    assert_named(|it| it.bytes.fill(0), Check::Datagrams, "garbled").await;
    assert_named(|it| it.bytes.extend([0]), Check::Datagrams, "garbled").await;
}

#[tokio::test(start_paused = true)]
async fn flipped_byte_is_named_beside_its_effects() {
    // The last bytes of an event's datagram have its age and its label, and not its payload.
    let flip: Fault =
        |it| it.bytes.iter_mut().rev().skip(16).take(1).for_each(|byte| *byte ^= 0x80);
    let report = run(flip).await;
    assert_eq!(
        report.failed(),
        [Check::SmallKeys, Check::SmallEvents, Check::Datagrams],
        "{report}"
    );
    assert!(report.to_string().contains("garbled"), "{report}");
}

#[tokio::test(start_paused = true)]
async fn one_garbled_datagram_is_named() {
    let fault: Fault = |it| {
        if it.has_restarted && it.count == 40 {
            flip_last_byte(it);
        }
    };
    assert_named(fault, Check::IntactDatagrams, "reached n3 garbled").await;
}

#[tokio::test(start_paused = true)]
async fn cut_datagrams_are_named() {
    assert_named(|it| it.bytes.truncate(512), Check::Datagrams, "to 512 bytes").await;
    let text = "cut from 1400 to 1399 bytes";
    assert_named(|it| it.bytes.truncate(MTU - 1), Check::IntactDatagrams, text).await;
}

#[tokio::test(start_paused = true)]
async fn wrong_sources_are_named() {
    assert_named(|it| it.source.set_port(9), Check::Datagrams, "wrong source 10.0.0.1:9").await;
    let other_ip: Fault = |it| it.source.set_ip(addr(77).ip());
    assert_named(other_ip, Check::Datagrams, "wrong source 10.0.0.77:7946").await;
    let other_node: Fault = |it| {
        if it.receiver == addr(1) {
            it.source = addr(2);
        }
    };
    let text = "from n3 at 10.0.0.3:7946 reached n1 with the wrong source 10.0.0.2:7946";
    assert_named(other_node, Check::Datagrams, text).await;
}

#[tokio::test(start_paused = true)]
async fn one_dead_direction_is_named() {
    let fault: Fault = |it| it.is_lost = it.source == addr(2) && it.receiver == addr(1);
    assert_named(fault, Check::Datagrams, "got from n2 to n1").await;
}

#[tokio::test(start_paused = true)]
async fn loss_of_all_full_datagrams_is_named() {
    let fault: Fault = |it| it.is_lost = it.bytes.len() > 1_200;
    assert_named(fault, Check::Datagrams, "no datagram of 1232 bytes").await;
}

#[tokio::test(start_paused = true)]
async fn restarted_node_without_datagrams_is_named() {
    let check = Check::DatagramsAfterRestart;
    assert_named(|it| it.is_lost = it.has_restarted, check, "got from n1 to n3").await;
    let from_one_peer: Fault = |it| it.is_lost = it.has_restarted && it.source == addr(2);
    assert_named(from_one_peer, check, "got from n2 to n3").await;
}

#[tokio::test(start_paused = true)]
async fn path_may_carry_less_than_max_datagram() {
    let report = run(|it| it.is_lost = it.bytes.len() > 1_232).await;
    report.assert_passed_without(&[Check::CrashEvidence]);
    assert!(report.to_string().contains("ok      IntactDatagrams"), "{report}");
}

#[tokio::test(start_paused = true)]
async fn small_datagrams_are_no_defect() {
    for mtu in [128, 512] {
        let network = Network::new().with_mtu(mtu);
        conformance::run(async |number| network.bind(addr(number))).await.assert_passed();
    }
}

#[tokio::test(start_paused = true)]
async fn bad_slow_path_is_no_defect() {
    for seed in sweep(0..5) {
        let network = Network::new();
        let bind = async |number| {
            network.set_rate(addr(number), Some(1_000_000));
            network.set_delay(addr(number), Duration::from_millis(30));
            let transport = Faulty::new(network.bind(addr(number)).unwrap(), seed);
            transport.faults().set_loss(0.2);
            transport.faults().set_duplication(0.2);
            io::Result::Ok(transport)
        };
        conformance::run(bind).await.assert_passed();
    }
}

#[tokio::test(start_paused = true)]
async fn other_source_that_takes_answers_is_no_defect() {
    let network = Network::new();
    let bind = async |number| io::Result::Ok(two_addresses(&network, number, number + 100));
    conformance::run(bind).await.assert_passed();
}

#[tokio::test(start_paused = true)]
async fn authentication_is_no_defect() {
    let network = Network::new();
    let bind = async |number| io::Result::Ok(identifying(&network, number, true, true));
    conformance::run(bind).await.assert_passed_without(&[Check::CrashEvidence]);
}
