//! The mark of a rolling deploy, and when it begins and ends. Virtual time.

use std::pin::pin;

use swim_catalog::internal::{Drain, DrainRefusal};
use swim_catalog::{Catalog, Check, Service, Status};
use swim_cluster::swim_transport::Network;
use tokio::time::{Instant, sleep, timeout};

use crate::support::{SECOND, alone, cluster, healthy, until};

fn web(id: &str) -> Service {
    let mut web = Service::new("Web", 80);
    web.id = Some(id.to_owned());
    web
}

fn state(catalog: &Catalog, id: &str) -> (Status, String) {
    let own = catalog.own_service(id).unwrap();
    (own.status, own.maintenance.unwrap_or_default())
}

fn out(reason: &str) -> (Status, String) {
    (Status::Maintenance, reason.to_owned())
}

async fn refusal(catalog: &Catalog) -> Option<DrainRefusal> {
    match Drain::begin(catalog, "web", "q").await {
        Ok(drain) => drain.undo().await,
        Err(refusal) => return Some(refusal),
    }
    None
}

#[tokio::test(start_paused = true)]
async fn last_healthy_instance_stays() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    catalogs[1].report("web", Err(String::new())).unwrap();
    until(|| healthy(&catalogs[0]) == ["n1"]).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
    assert_eq!(refusal(&catalogs[1]).await, None);
    catalogs[0].set_maintenance("web", true).await.unwrap();
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn backup_counts_as_healthy() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    let mut backup = web("web");
    backup.set_priority(2);
    catalogs[1].register(backup).await.unwrap();
    until(|| catalogs[0].instances("web")[1].priority() == 2).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn dead_host_is_another_host() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    nodes[1].abort().await;
    until(|| catalogs[0].dead_listings(Some("web")).next().is_some()).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
    nodes[0].force_leave("n2", false).await.unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn wait_ends_with_the_last_other_instance() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    let drain = Drain::begin(&catalogs[0], "web", "q").await.unwrap();
    until(|| healthy(&catalogs[1]) == ["n2"]).await;
    catalogs[1].report("web", Err(String::new())).unwrap();
    let waited = timeout(SECOND, drain.wait(60 * SECOND)).await;
    assert_eq!(waited, Ok(Err(DrainRefusal::LastInstance)));
    drain.undo().await;
    until(|| healthy(&catalogs[1]) == ["n1"]).await;
}

#[tokio::test(start_paused = true)]
async fn wait_ends_when_the_other_host_leaves() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let drain = Drain::begin(&catalogs[0], "web", "q").await.unwrap();
    nodes[1].leave().await.unwrap();
    assert_eq!(drain.wait(60 * SECOND).await, Err(DrainRefusal::LastInstance));
}

#[tokio::test(start_paused = true)]
async fn marked_host_without_instance_counts_until_it_leaves() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    Drain::begin(&catalogs[1], "web", "q").await.unwrap().fail("why").await;
    catalogs[1].deregister("web").await.unwrap();
    until(|| catalogs[0].instances("web").len() == 1).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
    nodes[1].leave().await.unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn only_host_needs_a_whole_view() {
    let (nodes, catalogs) = cluster(&Network::new(), 4).await;
    for catalog in &catalogs[1..] {
        catalog.deregister("web").await.unwrap();
    }
    until(|| healthy(&catalogs[0]) == ["n1"]).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
    for node in &nodes[1..] {
        node.abort().await;
    }
    until(|| catalogs[0].summary().stale).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
}

#[tokio::test(start_paused = true)]
async fn one_step_runs_at_a_time() {
    let catalog = alone().await;
    let drain = Drain::begin(&catalog, "WEB", "q").await.unwrap();
    assert_eq!(refusal(&catalog).await, Some(DrainRefusal::Deploying));
    assert_eq!(refusal(&catalog).await, Some(DrainRefusal::Deploying));
    assert!(Drain::begin(&catalog, "db", "q").await.is_ok());
    drop(drain);
    assert_eq!(refusal(&catalog).await, None);
}

#[tokio::test(start_paused = true)]
async fn only_later_results_confirm_a_version() {
    let (catalog, mut web) = (alone().await, web("web"));
    web.checks.push(Check::ttl(3_600 * SECOND));
    web.checks[0].failures = Some(3);
    let drain = Drain::begin(&catalog, "web", "q").await.unwrap();
    let confirm = || drain.confirm(Instant::now() + 10 * SECOND);
    assert_eq!(confirm().await.unwrap_err(), "the service has no instance");
    catalog.register(web).await.unwrap();
    catalog.report("web", Ok(String::new())).unwrap();
    assert_eq!(confirm().await.unwrap_err(), "the check ttl of web has no new result");

    let mut confirmed = pin!(confirm());
    assert!(timeout(SECOND, &mut confirmed).await.is_err());
    // The status stays `passing`, because of the threshold.
    catalog.report("web", Err("secret".to_owned())).unwrap();
    assert_eq!(confirmed.await.unwrap_err(), "the check ttl of web fails");

    let mut confirmed = pin!(confirm());
    assert!(timeout(SECOND, &mut confirmed).await.is_err());
    catalog.report_status("web", Status::Warning, "").unwrap();
    assert_eq!(confirmed.await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn mark_covers_new_instances_and_suspends_removal() {
    let (catalog, mut web) = (alone().await, web("new"));
    web.checks.push(Check::ttl(SECOND));
    web.checks[0].remove_after = Some(60 * SECOND);
    let drain = Drain::begin(&catalog, "web", "q").await.unwrap();
    catalog.register(web).await.unwrap();
    assert_eq!(state(&catalog, "new"), out("deploy in progress"));
    drain.fail("why").await;
    sleep(600 * SECOND).await;
    assert_eq!(state(&catalog, "new"), out("deploy failed: why"));
    catalog.set_maintenance("new", false).await.unwrap();
    sleep(59 * SECOND).await;
    assert_eq!(state(&catalog, "new").0, Status::Critical);
    sleep(2 * SECOND).await;
    assert_eq!(catalog.own_services(), []);
}

#[tokio::test(start_paused = true)]
async fn mark_and_maintenance_are_separate() {
    let catalog = alone().await;
    catalog.register(web("a")).await.unwrap();
    catalog.start_maintenance("a", "bad RAM").await.unwrap();
    Drain::begin(&catalog, "web", "q").await.unwrap().fail("why").await;
    assert_eq!(state(&catalog, "a"), out("bad RAM; deploy failed: why"));
    Drain::begin(&catalog, "web", "q").await.unwrap().succeed().await;
    assert_eq!(state(&catalog, "a"), out("bad RAM"));

    let drain = Drain::begin(&catalog, "web", "q").await.unwrap();
    catalog.set_maintenance("a", false).await.unwrap();
    assert_eq!(state(&catalog, "a"), out("deploy in progress"));
    drain.succeed().await;
    assert_eq!(state(&catalog, "a").0, Status::Passing);
}

#[tokio::test(start_paused = true)]
async fn mark_without_instance_ends_by_its_name() {
    let catalog = alone().await;
    Drain::begin(&catalog, "web", "q").await.unwrap().fail("why").await;
    catalog.set_maintenance("web", false).await.unwrap();
    catalog.register(web("a")).await.unwrap();
    assert_eq!(state(&catalog, "a").0, Status::Passing);
}
