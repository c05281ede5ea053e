//! The mark of a rolling deploy, and when it begins and ends. Virtual time.

use std::pin::pin;

use swim_catalog::internal::deploy::{Change, Drain, DrainRefusal, StepFailure, StepPlan};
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

fn plan(service: &str) -> StepPlan {
    let (wait, watch) = (60 * SECOND, 10 * SECOND);
    StepPlan { service: service.to_owned(), wait, watch, ..StepPlan::default() }
}

/// Begins a step of a run of `swim deploy`.
async fn step_of(run: u64, catalog: &Catalog) -> Result<Drain, DrainRefusal> {
    let draining = [("web".to_owned(), Default::default())];
    catalog.set_draining(draining.into()).await;
    let change = Change { run: Some(run), version: Some(format!("v{run}")), by: String::new() };
    Drain::begin(catalog, StepPlan { change: Some(change), ..plan("web") }).await
}

async fn refusal(catalog: &Catalog) -> Option<DrainRefusal> {
    match Drain::begin(catalog, plan("web")).await {
        Ok(drain) => drain.undo("").await,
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
    nodes[0].force_leave("n2", true).await.unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn host_that_has_left_counts_until_reaped() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    nodes[1].leave().await.unwrap();
    sleep(60 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
    sleep(300 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn leave_of_another_service_blocks_nothing() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    catalogs[1].deregister("web").await.unwrap();
    catalogs[1].register(Service::new("db", 1)).await.unwrap();
    sleep(SECOND).await;
    nodes[1].leave().await.unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, None);
}

#[tokio::test(start_paused = true)]
async fn wait_ends_with_the_last_other_instance() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    let drain = Drain::begin(&catalogs[0], plan("web")).await.unwrap();
    until(|| healthy(&catalogs[1]) == ["n2"]).await;
    catalogs[1].report("web", Err(String::new())).unwrap();
    let waited = timeout(SECOND, drain.wait()).await;
    assert_eq!(waited, Ok(Err(DrainRefusal::LastInstance)));
    drain.undo("").await;
    until(|| healthy(&catalogs[1]) == ["n1"]).await;
}

#[tokio::test(start_paused = true)]
async fn wait_ends_when_the_other_host_leaves() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    let drain = Drain::begin(&catalogs[0], plan("web")).await.unwrap();
    nodes[1].leave().await.unwrap();
    assert_eq!(drain.wait().await, Err(DrainRefusal::LastInstance));
}

#[tokio::test(start_paused = true)]
async fn marked_host_without_instance_counts_until_pruned() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    Drain::begin(&catalogs[1], plan("web")).await.unwrap().fail(StepFailure::new("why")).await;
    catalogs[1].deregister("web").await.unwrap();
    until(|| catalogs[0].instances("web").len() == 1).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
    nodes[1].leave().await.unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(refusal(&catalogs[0]).await, Some(DrainRefusal::LastInstance));
    nodes[0].force_leave("n2", true).await.unwrap();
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
    let drain = Drain::begin(&catalog, plan("WEB")).await.unwrap();
    assert_eq!(refusal(&catalog).await, Some(DrainRefusal::Deploying));
    assert_eq!(refusal(&catalog).await, Some(DrainRefusal::Deploying));
    assert!(Drain::begin(&catalog, plan("db")).await.is_ok());
    drop(drain);
    assert_eq!(refusal(&catalog).await, None);
}

#[tokio::test(start_paused = true)]
async fn only_later_results_confirm_a_version() {
    let (catalog, mut web) = (alone().await, web("web"));
    web.checks.push(Check::ttl(3_600 * SECOND));
    web.checks[0].failures = Some(3);
    let drain = Drain::begin(&catalog, plan("web")).await.unwrap();
    let confirm = || drain.confirm(Instant::now() + 10 * SECOND);
    assert_eq!(confirm().await.unwrap_err().why, "the service has no instance");
    catalog.register(web).await.unwrap();
    catalog.report("web", Ok(String::new())).unwrap();
    assert_eq!(confirm().await.unwrap_err().why, "the check ttl of web has no new result");

    let mut confirmed = pin!(confirm());
    assert!(timeout(SECOND, &mut confirmed).await.is_err());
    // The status stays `passing`, because of the threshold.
    catalog.report("web", Err("no database".to_owned())).unwrap();
    let StepFailure { why, cause } = confirmed.await.unwrap_err();
    assert_eq!([why, cause], ["the check ttl of web fails", "no database"]);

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
    let drain = Drain::begin(&catalog, plan("web")).await.unwrap();
    catalog.register(web).await.unwrap();
    assert_eq!(state(&catalog, "new"), out("deploy in progress"));
    drain.fail(StepFailure::new("why")).await;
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
    Drain::begin(&catalog, plan("web")).await.unwrap().fail(StepFailure::new("why")).await;
    assert_eq!(state(&catalog, "a"), out("bad RAM; deploy failed: why"));
    Drain::begin(&catalog, plan("web")).await.unwrap().succeed().await;
    assert_eq!(state(&catalog, "a"), out("bad RAM"));

    let drain = Drain::begin(&catalog, plan("web")).await.unwrap();
    catalog.set_maintenance("a", false).await.unwrap();
    assert_eq!(state(&catalog, "a"), out("deploy in progress"));
    drain.succeed().await;
    assert_eq!(state(&catalog, "a").0, Status::Passing);
}

#[tokio::test(start_paused = true)]
async fn mark_without_instance_ends_by_its_name() {
    let catalog = alone().await;
    Drain::begin(&catalog, plan("web")).await.unwrap().fail(StepFailure::new("why")).await;
    catalog.set_maintenance("web", false).await.unwrap();
    catalog.register(web("a")).await.unwrap();
    assert_eq!(state(&catalog, "a").0, Status::Passing);
}

#[tokio::test(start_paused = true)]
async fn last_hosts_never_go_out_together() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    let begin = async |at: usize| Drain::begin(&catalogs[at], plan("web")).await.err();
    let refusals = tokio::join!(begin(0), begin(1));
    assert_eq!(refusals, (Some(DrainRefusal::AllAtOnce), Some(DrainRefusal::AllAtOnce)));
    assert_eq!(healthy(&catalogs[0]), ["n1", "n2"]);
}

#[tokio::test(start_paused = true)]
async fn host_that_turns_critical_ends_its_run() {
    let (_nodes, catalogs) = cluster(&Network::new(), 3).await;
    let mut first = step_of(1, &catalogs[0]).await.unwrap();
    first.begin_update().await.unwrap();
    first.succeed().await;
    let second = step_of(1, &catalogs[1]).await.unwrap();
    catalogs[0].report("web", Err(String::new())).unwrap();
    assert_eq!(second.wait().await, Err(DrainRefusal::Broken("n1".to_owned())));
    second.undo("").await;
    catalogs[0].stop_run("web", 1).await.unwrap();
    assert_eq!(catalogs[0].deploys(None)[0].record.working_version(), None);
    assert_eq!(catalogs[1].deploys(None)[1].record.version(), None);
    assert!(step_of(2, &catalogs[1]).await.is_ok(), "the next run may repair it");
}

#[tokio::test(start_paused = true)]
async fn older_and_cancelled_runs_are_refused() {
    let catalog = alone().await;
    let mut drain = step_of(5, &catalog).await.unwrap();
    drain.begin_update().await.unwrap();
    drain.succeed().await;
    assert_eq!(step_of(4, &catalog).await.err(), Some(DrainRefusal::OlderRun));
    let drain = step_of(6, &catalog).await.unwrap();
    catalog.stop_run("web", 6).await.unwrap();
    assert_eq!(drain.wait().await, Err(DrainRefusal::Cancelled));
}

#[tokio::test(start_paused = true)]
async fn failure_in_the_watch_brings_the_mark_back() {
    let (_nodes, catalogs) = cluster(&Network::new(), 1).await;
    let drain = step_of(1, &catalogs[0]).await.unwrap();
    drain.put_back().await;
    assert_eq!(drain.watch().await, Ok(()));
    let crash = async {
        sleep(3 * SECOND).await;
        catalogs[0].report("web", Err("no database".to_owned())).unwrap();
    };
    let failure = tokio::join!(drain.watch(), crash).0.unwrap_err();
    assert_eq!(failure.text(), "critical after 3 s: no database");
    drain.fail(failure).await;
    assert_eq!(state(&catalogs[0], "web"), out("deploy failed: critical after 3 s"));
}

#[tokio::test(start_paused = true)]
async fn each_replaced_instance_needs_a_successor() {
    let catalog = alone().await;
    let add = async |id| {
        let mut web = web(id);
        web.checks.push(Check::ttl(3_600 * SECOND));
        web.checks[0].remove_after = Some(3_600 * SECOND);
        catalog.register(web).await.unwrap();
        catalog.report(id, Ok(String::new())).unwrap();
    };
    let ids = || Vec::from_iter(catalog.own_services().iter().map(|it| it.service.id().to_owned()));
    add("a1").await;
    add("b1").await;
    let mut drain = step_of(1, &catalog).await.unwrap();
    drain.begin_update().await.unwrap();
    let mut confirmed = pin!(drain.confirm(Instant::now() + 60 * SECOND));
    assert!(timeout(SECOND, &mut confirmed).await.is_err());
    // The other one only stops to report.
    catalog.report("a1", Err(String::new())).unwrap();
    add("a2").await;
    assert!(timeout(SECOND, &mut confirmed).await.is_err());
    assert_eq!(ids(), ["a2", "b1"]);
    add("b2").await;
    assert_eq!(confirmed.await, Ok(()));
    assert_eq!(ids(), ["a2", "b2"]);
}

#[tokio::test(start_paused = true)]
async fn former_host_loses_its_record_and_its_mark() {
    let catalog = alone().await;
    step_of(1, &catalog).await.unwrap().fail(StepFailure::new("why")).await;
    assert_eq!((catalog.failed_deploys().len(), catalog.deploys(None).len()), (1, 1));
    catalog.set_draining(Default::default()).await;
    assert_eq!((catalog.failed_deploys().len(), catalog.deploys(None).len()), (0, 0));
}
