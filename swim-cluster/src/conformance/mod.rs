//! Tests that a cluster works over your [`Transport`]. Needs the feature `conformance`.
//!
//! A transport can carry a join and still lose all large data, or garble every datagram. So [`run`]
//! starts three nodes, sends keys, requests, events and datagrams between them, and crashes and
//! restarts one. Its [`Report`] names each [`Check`] that fails or is switched off.
//!
//! Always run [`swim_transport::conformance`] too. It tests rules of single methods that a quiet
//! cluster does not depend on, such as cancel safety.
//!
//! ```
//! use swim_cluster::conformance;
//! use swim_cluster::swim_transport::Network;
//!
//! # #[tokio::main(flavor = "current_thread", start_paused = true)]
//! # async fn main() {
//! let network = Network::new();
//! let bind = async |number| network.bind(([10, 0, 0, number], 7946).into());
//! conformance::run(bind).await.assert_passed();
//! # }
//! ```
//!
//! Use paused time only if the transport works entirely in memory. A run takes some seconds, and
//! each wait fails after 30 seconds.

mod datagrams;
mod delivery;
mod membership;
mod report;
mod tap;
mod wait;

use std::error::Error;
use std::time::Duration;

use swim_core::Options;
use swim_transport::Transport;
use tokio::time::sleep;

use crate::builder::NodeBuilder;
use crate::context::NO_SIGNATURES;
use crate::diagnostics::WatchState;
use crate::node::Node;
use datagrams::Taps;
pub use report::{Check, Report};
use report::{Finding, Outcome};
use tap::Tap;
use wait::within;

const NODES: u8 = 3;
/// Time in which the tasks of a dropped transport end and free its address.
const RESTART_PAUSE: Duration = Duration::from_millis(500);

/// Runs all checks on the nodes `n1`, `n2` and `n3`.
///
/// `bind` returns the transport of the node with a number from 1 to 3. Give each its own IP. After
/// the crash, `bind` is called for number 3 again. Return the same address then, to test that peers
/// replace their old connections.
pub async fn run<T: Transport, E: Into<Box<dyn Error>>>(
    mut bind: impl AsyncFnMut(u8) -> Result<T, E>,
) -> Report {
    let spawn = async |number, builder| {
        let transport = bind(number).await.map_err(Into::into)?;
        let (node, tap) = Tap::spawn(builder, transport).await?;
        Ok((node, Some(tap)))
    };
    run_nodes(spawn).await
}

/// Like [`run`], but `start` spawns each node from a builder that has its name and options.
///
/// Use it to add settings such as a codec or an advertised address, or to run each node on its own
/// runtime. It has no access to the transports, so **it does not find damaged datagrams**. It only
/// checks that each node receives some.
pub async fn run_with(
    mut start: impl AsyncFnMut(u8, NodeBuilder) -> Result<Node, Box<dyn Error>>,
) -> Report {
    run_nodes(async |number, builder| Ok((start(number, builder).await?, None))).await
}

async fn run_nodes(
    mut spawn: impl AsyncFnMut(u8, NodeBuilder) -> Result<(Node, Option<Tap>), Box<dyn Error>>,
) -> Report {
    // The system time would not distinguish two starts while the runtime's time is paused.
    let mut boot_epoch = 0;
    let start = async |number: u8, taps: &mut Taps| {
        boot_epoch += 1;
        let options = Options { seed: Some(number.into()), boot_epoch, ..Options::lan() };
        let builder = NodeBuilder::default().name(format!("n{number}")).options(options);
        let failure = format!("n{number} did not start");
        let spawned = within(&failure, spawn(number, builder)).await?;
        let (node, tap) =
            spawned.map_err(|error| Finding::Failed(format!("{failure}: {error}")))?;
        if node.context.lacks_signatures {
            node.abort().await;
            return Err(Finding::Failed(NO_SIGNATURES.to_owned()));
        }
        delivery::echo_requests(&node);
        if let Some(tap) = tap {
            taps.add(tap);
        }
        Ok(node)
    };
    let mut nodes = Vec::new();
    let report = check_all(&mut nodes, start).await;
    for node in nodes {
        node.abort().await;
    }
    report
}

async fn check_all(
    nodes: &mut Vec<Node>,
    mut start: impl AsyncFnMut(u8, &mut Taps) -> Outcome<Node>,
) -> Report {
    let (mut report, mut taps) = (Report::new(), Taps::default());
    let started = async {
        for number in 1..=NODES {
            nodes.push(start(number, &mut taps).await?);
        }
        Ok(())
    };
    report.add(Check::Start, started.await);
    if !report.failed().is_empty() {
        return report;
    }
    report.add(Check::Addresses, membership::addresses(nodes));
    // Damaged datagrams explain a failed join better than its timeout.
    let joined = membership::join(nodes).await;
    report.add(Check::Join, joined.or_else(|failure| taps.check_intact().and(Err(failure))));
    if !report.failed().is_empty() {
        return report;
    }

    report.add(Check::SmallKeys, delivery::keys(nodes, 16).await);
    report.add(Check::LargeKeys, delivery::keys(nodes, 60_000).await);
    report.add(Check::SmallRequests, delivery::requests(nodes, 16).await);
    report.add(Check::LargeRequests, delivery::requests(nodes, 300_000).await);
    report.add(Check::SmallEvents, delivery::events(nodes, 16).await);
    report.add(Check::LargeEvents, delivery::events(nodes, 20_000).await);
    let datagrams = async {
        delivery::datagrams(nodes).await?;
        if taps.can_test() { taps.check_paths().await } else { Ok(()) }
    };
    report.add(Check::Datagrams, datagrams.await);
    report.add(Check::NoFalseDeaths, membership::no_false_deaths(nodes));

    let victim = nodes.pop().expect("all nodes have started");
    let watched = if report.switched_off().contains(&Check::Datagrams) {
        Err(Finding::SwitchedOff("members need datagrams to confirm a crash".into()))
    } else {
        membership::watched(&victim).await
    };
    let is_behind_proxy =
        victim.info().await.is_ok_and(|it| matches!(it.watch, WatchState::Indirect(_)));
    report.add(Check::Crash, membership::crash(&victim, nodes).await);
    if !is_behind_proxy {
        report.add(Check::CrashEvidence, watched.and_then(|()| membership::crash_evidence(nodes)));
    }

    let restarted = async {
        sleep(RESTART_PAUSE).await;
        nodes.push(start(NODES, &mut taps).await?);
        membership::join(nodes).await?;
        membership::restarted(nodes, victim.name(), victim.members().local().incarnation).await?;
        // Large data needs new streams. An earlier failure is named only once.
        let len = if report.failed().is_empty() { 50_000 } else { 16 };
        delivery::requests(nodes, len).await
    };
    report.add(Check::Restart, restarted.await);

    // A fault of datagrams is named only once. The burst comes last, because it may block a link.
    if taps.can_test() && report.has_passed(Check::Datagrams) && nodes.len() == NODES.into() {
        report.add(Check::DatagramsAfterRestart, taps.check_paths().await);
    }
    if report.has_passed(Check::DatagramsAfterRestart) {
        report.add(Check::IntactDatagrams, taps.check_all_sizes().await);
    }
    report
}
