//! The small side of a partition marks its answers, and no other cluster does. Virtual time.

use std::collections::VecDeque;

use hickory_proto::op::ResponseCode::{NXDomain, NoError, ServFail};
use swim_catalog::{Catalog, Service};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::doubt::{code, error_text};
use crate::shrinking::Hosts;
use crate::support::{SECOND, address, cluster, healthy, node, sized, until};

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
async fn both_halves_of_an_even_split_mark() {
    for half in 2..=sized(4, 10) {
        let network = Network::new();
        let (nodes, catalogs) = cluster(&network, 2 * half).await;
        split(&network, half, 2 * half);
        until(|| nodes.iter().all(|it| it.members().live_count() == usize::from(half))).await;
        sleep(20 * SECOND).await;
        assert_eq!(marks(&catalogs), vec![true; nodes.len()]);
        network.heal_all();
        until(|| !marks(&catalogs).contains(&true)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_services_of_lost_members_get_errors() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 6).await;
    for (at, name) in [(5, "earlier"), (4, "far"), (1, "removed")] {
        catalogs[at].register(Service::new(name, 80)).await.unwrap();
    }
    sleep(SECOND).await;
    nodes[5].abort().await;
    sleep(30 * SECOND).await;
    split(&network, 2, 5);
    let (asked, far) = (&catalogs[0], "far.service.swim.");
    let code_of_far = || Some(code(asked, far)).filter(|it| *it != NXDomain).expect("no denial");
    until(|| code_of_far() == ServFail).await;
    assert!(error_text(asked, far).ends_with("run swim force-leave"));

    catalogs[1].deregister("removed").await.unwrap();
    for catalog in &catalogs[..2] {
        catalog.set_maintenance("web", true).await.unwrap();
    }
    // The dead members are reaped meanwhile, so their keys must be fetched again.
    sleep(400 * SECOND).await;
    for name in ["removed", "earlier", "web", "unknown", "v2.far"] {
        assert_eq!(code(asked, &format!("{name}.service.swim.")), NXDomain, "{name}");
    }
    network.heal_all();
    network.set_delay(address(5), SECOND / 5);
    until(|| code_of_far() == NoError).await;
}

#[tokio::test(start_paused = true)]
async fn later_deaths_do_not_keep_the_mark() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 5).await;
    for lost in &nodes[2..] {
        lost.abort().await;
    }
    for number in 6..=8 {
        until(|| nodes[0].members().live_count() == 2).await;
        let short_lived = node(&network, number, &format!("n{number}")).await;
        sleep(8 * SECOND).await;
        short_lived.abort().await;
    }
    sleep(20 * SECOND).await;
    assert_eq!(marks(&catalogs[..2]), [true; 2]);
    for name in ["n3", "n4", "n5"] {
        nodes[0].force_leave(name, false).await.unwrap();
    }
    assert!(until(|| marks(&catalogs[..2]) == [false; 2]).await < 3 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn steady_churn_causes_no_mark() {
    let network = Network::new();
    let (nodes, catalogs) = cluster(&network, 8).await;
    let mut spots = VecDeque::from(nodes[2..].to_vec());
    // Each host vanishes while the one before it is still suspected.
    for number in 9..=sized(24, 60) {
        let vanishing = spots.pop_front().unwrap();
        (1..=60).for_each(|other| network.cut(address(other), vanishing.advertise_addr()));
        vanishing.abort().await;
        for step in 0..40 {
            if step == 20 {
                spots.push_back(node(&network, number, &format!("n{number}")).await);
            }
            sleep(SECOND / 10).await;
            assert_eq!(marks(&catalogs[..2]), [false; 2], "at n{number}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn hosts_that_vanish_in_turn_cause_no_mark() {
    for size in 4..=sized(5, 12) {
        let network = Network::new();
        let (nodes, catalogs) = cluster(&network, size).await;
        for rest in (2..size).rev() {
            split(&network, rest, size);
            let survivors = &nodes[..usize::from(rest)];
            until(|| {
                assert_eq!(marks(&catalogs[..2]), [false; 2], "{rest} of {size}");
                survivors.iter().all(|it| it.members().live_count() == survivors.len())
            })
            .await;
        }
        sleep(5 * SECOND).await;
        assert_eq!(marks(&catalogs[..2]), [false; 2], "{size}");
    }
}

#[tokio::test(start_paused = true)]
async fn workers_with_new_names_end_each_mark() {
    let (mut hosts, [mut seed, one, two]) = Hosts::cluster("new-names", 5 * SECOND).await;
    let mut workers = [one, two];
    for boot in 2..=4 {
        seed.stop().await;
        for worker in workers {
            worker.stop().await;
        }
        seed = hosts.start(1).await;
        workers = [hosts.start(2 * boot).await, hosts.start(2 * boot + 1).await];
        sleep(20 * SECOND).await;
        assert!(workers.iter().chain([&seed]).all(|it| !it.catalog.summary().stale), "{boot}");
    }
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
        if seconds > 0 {
            assert_eq!(code(&running[0].catalog, "n3.service.swim."), ServFail);
        }
        hosts.network.heal_all();
        until(|| running.iter().all(|it| !it.catalog.summary().stale)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn restart_into_a_partition_denies_no_service() {
    let (mut hosts, [seed, near, _far @ ..]) =
        Hosts::cluster::<4>("restart-into-partition", 5 * SECOND).await;
    near.node.leave().await.unwrap();
    near.catalog.save().await.unwrap();
    drop(near);
    split(&hosts.network, 2, 4);
    until(|| seed.catalog.summary().lost == 2).await;
    sleep(20 * SECOND).await;
    for _ in 0..2 {
        let near = hosts.start(2).await;
        for _ in 0..600 {
            assert_ne!(code(&near.catalog, "n3.service.swim."), NXDomain);
            sleep(SECOND / 20).await;
        }
        assert_eq!(code(&near.catalog, "n3.service.swim."), ServFail);
        assert_eq!(near.catalog.lost(), seed.catalog.lost());
        assert_eq!(code(&near.catalog, "unknown.service.swim."), NXDomain);
        near.catalog.save().await.unwrap();
        near.stop().await;
    }

    // The last survivor gives clients none of these instances.
    seed.stop().await;
    let near = hosts.start(2).await;
    near.node.set_seeds(Vec::<String>::new()).await.unwrap();
    near.seconds_until_lists().await;
    assert!(near.catalog.choose("n3").is_empty());

    hosts.network.heal_all();
    near.node.join(vec![address(3).to_string()]).await.unwrap();
    until(|| code(&near.catalog, "n3.service.swim.") == NoError).await;
    until(|| near.catalog.lost().iter().all(|it| it.member == "n1")).await;
}

#[tokio::test(start_paused = true)]
async fn killed_minority_denies_no_service() {
    let (mut hosts, [seed, near, _far @ ..]) =
        Hosts::cluster::<4>("killed-minority", 5 * SECOND).await;
    sleep(20 * SECOND).await;
    tokio::join!(seed.stop(), near.stop());
    split(&hosts.network, 2, 4);
    for host in &[hosts.start(1).await, hosts.start(2).await] {
        host.seconds_until_lists().await;
        sleep(700 * SECOND).await;
        assert_eq!(code(&host.catalog, "n3.service.swim."), ServFail);
    }
}
