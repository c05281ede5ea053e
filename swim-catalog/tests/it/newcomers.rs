//! A member that starts is never surer than its peers say that they are. Virtual time.

use tokio::time::{Instant, sleep};

use crate::shrinking::{Host, Hosts};
use crate::support::{SECOND, address, until};

/// Cuts the seed and the newcomers 8 and 9 off from the members 2 to 7.
fn cut_off(hosts: &Hosts) {
    for near in [1, 8, 9] {
        (2..8).for_each(|far| hosts.network.cut(address(near), address(far)));
    }
}

fn has(host: &Host, service: &str) -> bool {
    !host.catalog.instances(service).is_empty()
}

fn is_sure(host: &Host) -> bool {
    let summary = host.catalog.summary();
    summary.synced && !summary.stale
}

/// Restarts the seed while it is cut off from the member 2, and starts two newcomers.
async fn beside_waiting_seed(test: &str) -> (Hosts, Host, [Host; 3]) {
    let (mut hosts, [seed, late]) = Hosts::cluster(test, 20 * SECOND).await;
    cut_off(&hosts);
    seed.stop().await;
    let running = [hosts.start(1).await, hosts.start(8).await, hosts.start(9).await];
    (hosts, late, running)
}

#[tokio::test(start_paused = true)]
async fn newcomers_share_the_wait_of_their_seed() {
    let (hosts, _late, running) = beside_waiting_seed("shared-wait").await;
    for _ in 0..100 {
        sleep(SECOND / 10).await;
        for host in &running {
            assert!(!host.has_lists().await, "{}", host.node.name());
        }
    }
    assert!(has(&running[2], "n8"), "the known instances are served");
    hosts.network.heal_all();
    let is_done = |host: &Host| {
        assert!(!is_sure(host) || has(host, "n2"), "{}", host.node.name());
        is_sure(host)
    };
    until(|| running.iter().filter(|it| is_done(it)).count() == 3).await;
}

#[tokio::test(start_paused = true)]
async fn shared_wait_ends_with_that_of_the_seed() {
    let (_hosts, _late, [seed, newcomers @ ..]) = beside_waiting_seed("wait-ends").await;
    assert!(seed.seconds_until_lists().await >= 20);
    for host in &newcomers {
        assert!(host.seconds_until_lists().await <= 3);
    }
    assert!(until(|| newcomers.iter().all(is_sure)).await < 3 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn doubt_does_not_outlast_its_origin() {
    let (_hosts, _late, [seed, newcomers @ ..]) = beside_waiting_seed("origin-leaves").await;
    sleep(3 * SECOND).await;
    seed.node.leave().await.unwrap();
    assert!(until(|| newcomers.iter().all(is_sure)).await < 8 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn doubt_passes_to_another_origin() {
    for leaver in [0, 1] {
        let test = format!("other-origin-{leaver}");
        let (mut hosts, all) = Hosts::cluster::<7>(&test, 5 * SECOND).await;
        for near in [1, 2, 8, 9] {
            (3..8).for_each(|far| hosts.network.cut(address(near), address(far)));
        }
        sleep(20 * SECOND).await;
        let newcomers = [hosts.start(8).await, hosts.start(9).await];
        sleep(5 * SECOND).await;
        all[leaver].node.leave().await.unwrap();
        for _ in 0..300 {
            assert!(!newcomers.iter().any(is_sure), "{test}");
            sleep(SECOND / 10).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn newcomer_of_a_cut_off_seed_marks_its_answers() {
    for seconds in [40, 400] {
        let test = format!("cut-off-seed-{seconds}");
        let (mut hosts, _all) = Hosts::cluster::<4>(&test, 5 * SECOND).await;
        cut_off(&hosts);
        sleep(seconds * SECOND).await;
        let (newcomer, end) = (hosts.start(8).await, Instant::now() + 60 * SECOND);
        while Instant::now() < end {
            assert!(!is_sure(&newcomer), "{test}");
            sleep(SECOND / 10).await;
        }
        assert!(newcomer.has_lists().await && newcomer.node.info().await.unwrap().ready);
        let doubt = newcomer.node.kv().views().borrow().progress.doubt.clone();
        let doubt = doubt.unwrap().reason().unwrap();
        assert!(doubt.contains("\"n1\" may be cut off"), "{doubt}");
        hosts.network.heal_all();
        until(|| is_sure(&newcomer)).await;
        assert!(has(&newcomer, "n2"), "{test}");
    }
}

#[tokio::test(start_paused = true)]
async fn survivor_takes_over_no_doubt() {
    let (mut hosts, [seed, survivor, parked]) = Hosts::cluster("survivor", 20 * SECOND).await;
    seed.node.leave().await.unwrap();
    parked.node.leave().await.unwrap();
    let seed = hosts.start(1).await;
    until(|| {
        assert!(is_sure(&survivor));
        is_sure(&seed)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn complete_peer_ends_the_wait_for_keys() {
    let (mut hosts, [_seed, host]) = Hosts::cluster("confirmed", 5 * SECOND).await;
    let _without_services = hosts.start_without_services(3).await;
    sleep(12 * SECOND).await;
    host.stop().await;
    let host = hosts.start(2).await;
    assert!(until(|| is_sure(&host)).await < SECOND);
}

#[tokio::test(start_paused = true)]
async fn complete_peer_covers_a_suspect_without_keys() {
    let (mut hosts, [_seed, host]) = Hosts::cluster("suspect", 60 * SECOND).await;
    let without_services = hosts.start_without_services(3).await;
    sleep(12 * SECOND).await;
    without_services.stop().await;
    sleep(5 * SECOND).await;
    host.stop().await;
    assert!(hosts.start(2).await.seconds_until_lists().await <= 1);
}
