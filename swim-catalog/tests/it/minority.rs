//! The small side of a partition marks its answers, and no other cluster does. Virtual time.

use swim_catalog::Catalog;
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::shrinking::Hosts;
use crate::support::{SECOND, address, cluster, healthy, until};

/// Cuts the first `near` of `all` members off from the others.
pub(crate) fn split(network: &Network, near: u8, all: u8) {
    for far in near + 1..=all {
        (1..=near).for_each(|near| network.cut(address(near), address(far)));
    }
}

fn marks(catalogs: &[Catalog]) -> Vec<bool> {
    catalogs.iter().map(|it| it.summary().stale).collect()
}

#[tokio::test(start_paused = true)]
async fn only_the_minority_marks_its_answers() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 5).await;
    split(&network, 2, 5);
    // No answer is short without a mark, also between the deaths and between the returns.
    let count = || {
        let count = healthy(&catalogs[0]).len();
        assert!(count == 5 || catalogs[0].summary().stale, "{count}");
        count
    };
    until(|| count() == 2).await;
    // The dead members are reaped meanwhile.
    sleep(700 * SECOND).await;
    assert_eq!(marks(&catalogs), [true, true, false, false, false]);
    assert!(nodes[0].info().await.unwrap().ready);
    network.heal_all();
    until(|| count() == 5 && marks(&catalogs) == [false; 5]).await;
}

#[tokio::test(start_paused = true)]
async fn removal_of_the_lost_ends_the_mark() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 5).await;
    split(&network, 2, 5);
    until(|| marks(&catalogs[..2]) == [true; 2]).await;
    for name in ["n3", "n4", "n5"] {
        nodes[0].force_leave(name, false).await.unwrap();
    }
    assert!(until(|| marks(&catalogs[..2]) == [false; 2]).await < 3 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn mark_ends_with_the_listing_of_failures() {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for number in 1..=5 {
        let builder = Node::builder().name(format!("n{number}")).failed_retention(400 * SECOND);
        let builder = builder.transport(network.bind(address(number)).unwrap());
        nodes.push(builder.join([address(1).to_string()]).spawn().await.unwrap());
    }
    let catalog = Catalog::start(&nodes[0], None).await;
    sleep(10 * SECOND).await;
    split(&network, 2, 5);
    sleep(390 * SECOND).await;
    assert!(catalog.summary().stale);
    until(|| nodes[0].members().failed_count() == 0 && !catalog.summary().stale).await;
}

#[tokio::test(start_paused = true)]
async fn single_failures_and_leaves_cause_no_mark() {
    // In each step, so many members fail, and then so many leave.
    for steps in [&[(1, 0); 5][..], &[(0, 5)], &[(1, 0), (1, 0), (1, 2)], &[(3, 2)]] {
        let network = Network::new();
        let (mut nodes, catalogs) = cluster(&network, 7).await;
        for &(failures, leaves) in steps {
            split(&network, (nodes.len() - failures) as u8, 7);
            nodes.truncate(nodes.len() - failures);
            until(|| nodes.iter().all(|it| it.members().live_count() == nodes.len())).await;
            for node in nodes.split_off(nodes.len() - leaves) {
                node.leave().await.unwrap();
            }
        }
        sleep(5 * SECOND).await;
        assert_eq!(marks(&catalogs[..2]), [false; 2], "{steps:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn newcomers_end_the_mark_only_as_replacements() {
    let (mut hosts, [seed, _others @ ..]) = Hosts::cluster::<5>("replaced", 5 * SECOND).await;
    for near in [1, 2, 6, 7, 8] {
        (3..=5).for_each(|far| hosts.network.cut(address(near), address(far)));
    }
    let mut newcomers = Vec::new();
    for number in 6..=8 {
        sleep(20 * SECOND).await;
        assert!(seed.catalog.summary().stale, "before n{number}");
        newcomers.push(hosts.start(number).await);
    }
    until(|| newcomers.iter().chain([&seed]).all(|it| !it.catalog.summary().stale)).await;
}

#[tokio::test(start_paused = true)]
async fn restart_after_leaves_causes_no_mark() {
    let (mut hosts, [seed, second, third, fourth, _far @ ..]) =
        Hosts::cluster::<7>("leaves-restart", 5 * SECOND).await;
    split(&hosts.network, 4, 7);
    sleep(20 * SECOND).await;
    third.node.leave().await.unwrap();
    fourth.node.leave().await.unwrap();
    second.stop().await;
    let second = hosts.start(2).await;
    sleep(20 * SECOND).await;
    assert_eq!(marks(&[seed.catalog, second.catalog]), [false; 2]);
}

#[tokio::test(start_paused = true)]
async fn restart_of_a_minority_keeps_its_mark() {
    // The others are missing after the restart, or else stored as dead.
    for seconds in [0, 60] {
        let test = format!("minority-restarts-{seconds}");
        let (mut hosts, [seed, near, _far @ ..]) = Hosts::cluster::<5>(&test, 5 * SECOND).await;
        split(&hosts.network, 2, 5);
        sleep(seconds * SECOND).await;
        tokio::join!(seed.stop(), near.stop());
        let running = [hosts.start(1).await, hosts.start(2).await];
        for host in &running {
            host.seconds_until_lists().await;
            assert!(host.catalog.summary().stale, "{test}");
        }
        hosts.network.heal_all();
        until(|| running.iter().all(|it| !it.catalog.summary().stale)).await;
    }
}
