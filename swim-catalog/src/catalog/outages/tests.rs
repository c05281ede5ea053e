//! Tests of the lines of one member, whose cluster runs on virtual time.

use std::fmt::{Debug, Write as _};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use swim_cluster::swim_transport::Network;
use swim_cluster::{Node, Options};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracing::instrument::WithSubscriber as _;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::{Catalog, Check, Service, Status};

/// Collects lines in the form `WARN message; field: value`.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "swim_catalog::outages"
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = event.metadata().level().to_string();
        event.record(&mut |field: &tracing::field::Field, value: &dyn Debug| {
            let value = format!("{value:?}").replace('"', "");
            let _ = match field.name() {
                "message" => write!(line, " {value}"),
                name => write!(line, "; {name}: {value}"),
            };
        });
        self.0.lock().unwrap().push(line);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

impl Lines {
    fn of(catalog: &Catalog) -> (Self, JoinHandle<()>) {
        let lines = Self::default();
        (lines.clone(), tokio::spawn(catalog.log_outages().with_subscriber(lines)))
    }

    /// Waits, and returns the lines since the last call.
    async fn after(&self, seconds: u64) -> Vec<String> {
        sleep(Duration::from_secs(seconds)).await;
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

fn address(number: u8) -> SocketAddr {
    ([10, 0, 0, number], 7946).into()
}

async fn member(network: &Network, number: u8, boot_epoch: u32) -> Catalog {
    let options = Options { seed: Some(number.into()), boot_epoch, ..Options::lan() };
    let builder = Node::builder().name(format!("n{number}")).options(options);
    let builder = builder.join((number > 1).then(|| address(1).to_string()));
    let node = builder.transport(network.bind(address(number)).unwrap()).spawn().await.unwrap();
    Catalog::start(&node, None).await
}

async fn add(catalog: &Catalog, name: &str) {
    let mut service = Service::new(name, 80);
    let mut check = Check::ttl(Duration::from_hours(24));
    check.initial_status = Some(Status::Passing);
    service.checks.push(check);
    catalog.register(service).await.unwrap();
    pass(catalog, name);
}

fn pass(catalog: &Catalog, name: &str) {
    catalog.report(name, Ok(String::new())).unwrap();
}

fn fail(catalog: &Catalog, name: &str) {
    catalog.report(name, Err("disk full".to_owned())).unwrap();
}

/// Starts five members. `n2` has `web`, and the lines are those of `n1`.
async fn cluster() -> (Network, Vec<Catalog>, Lines) {
    let (network, mut members) = (Network::new(), Vec::new());
    for number in 1..=5 {
        members.push(member(&network, number, 1).await);
    }
    add(&members[1], "web").await;
    let (lines, _) = Lines::of(&members[0]);
    assert_eq!(lines.after(20).await, ["INFO service is up; service: web"]);
    (network, members, lines)
}

/// Asserts that there is one line, and that it has these parts.
#[track_caller]
fn assert_line(lines: &[String], parts: &[&str]) {
    assert!(lines.len() == 1 && parts.iter().all(|it| lines[0].contains(it)), "{lines:#?}");
}

fn seconds(line: &str, field: &str) -> u64 {
    let value = line.split_once(&format!("; {field}: ")).map_or("0s", |it| it.1);
    swim_util::duration::parse(value.split(';').next().unwrap()).unwrap().as_secs()
}

#[tokio::test(start_paused = true)]
async fn only_the_last_instance_begins_an_outage() {
    let (_network, members, lines) = cluster().await;
    add(&members[2], "web").await;
    sleep(Duration::from_secs(5)).await;
    members[1].start_maintenance("web", "upgrade").await.unwrap();
    assert_eq!(lines.after(5).await, [""; 0]);
    fail(&members[2], "web");
    let why = "cause: failed check; member: n3; reason: ttl: disk full";
    assert_eq!(lines.after(120).await, [format!("WARN service is down; service: web; {why}")]);
    pass(&members[2], "web");
    let back = lines.after(5).await;
    assert_line(&back, &["INFO service is back; service: web", why]);
    assert!((119..=121).contains(&seconds(&back[0], "down_for")), "{back:?}");
}

#[tokio::test(start_paused = true)]
async fn new_cause_of_an_outage_is_logged() {
    let (network, members, lines) = cluster().await;
    members[1].set_host_maintenance(Some("reboot")).await.unwrap();
    assert_line(&lines.after(5).await, &["is down", "maintenance of its host", "reason: reboot"]);
    members[1].node().abort().await;
    assert_line(&lines.after(30).await, &["still down", "its member is dead; member: n2"]);
    // The member returns before its service does.
    let restarted = member(&network, 2, 2).await;
    assert_eq!(lines.after(5).await, [""; 0]);
    add(&restarted, "web").await;
    assert_line(&lines.after(5).await, &["is back", "maintenance of its host"]);
}

#[tokio::test(start_paused = true)]
async fn returning_primary_blames_no_failed_backup() {
    let (network, members, lines) = cluster().await;
    add(&members[2], "web").await;
    fail(&members[2], "web");
    lines.after(5).await;
    members[1].node().abort().await;
    assert_line(&lines.after(30).await, &["is down", "its member is dead; member: n2"]);
    let restarted = member(&network, 2, 2).await;
    assert_eq!(lines.after(5).await, [""; 0]);
    add(&restarted, "web").await;
    assert_line(&lines.after(5).await, &["is back", "member: n2"]);
}

#[tokio::test(start_paused = true)]
async fn service_without_instances_is_gone() {
    let (network, members, lines) = cluster().await;
    members[1].deregister("web").await.unwrap();
    assert_line(&lines.after(120).await, &["INFO service is gone", "its instance was removed"]);
    add(&members[2], "web").await;
    assert_line(&lines.after(120).await, &["is back", "down_for: "]);
    members[2].node().leave().await.unwrap();
    assert_line(&lines.after(120).await, &["WARN service is gone", "has left", "member: n3"]);
    add(&members[3], "web").await;
    assert_line(&lines.after(120).await, &["is back"]);
    members[3].node().abort().await;
    assert_line(&lines.after(120).await, &["WARN service is down", "dead; member: n4"]);
    let _without_service = member(&network, 4, 2).await;
    assert_line(&lines.after(120).await, &["is gone", "its instance was removed"]);
}

#[tokio::test(start_paused = true)]
async fn late_member_claims_no_start_of_outage() {
    let (network, members, _) = cluster().await;
    fail(&members[1], "web");
    sleep(Duration::from_secs(60)).await;
    let late = member(&network, 6, 1).await;
    let (lines, _) = Lines::of(&late);
    assert_line(&lines.after(30).await, &["INFO service is down, and this agent has never seen"]);
    pass(&members[1], "web");
    assert_line(&lines.after(5).await, &["service is up", "down_for_at_least: "]);
}

#[tokio::test(start_paused = true)]
async fn flapping_is_summarized_without_losing_outages() {
    let (_network, members, lines) = cluster().await;
    for _ in 0..100 {
        fail(&members[1], "web");
        sleep(Duration::from_secs(3)).await;
        pass(&members[1], "web");
        sleep(Duration::from_secs(3)).await;
    }
    let lines = lines.after(60).await;
    assert!(lines.len() <= 6 + 11 && lines.last().unwrap().contains("is back"), "{lines:#?}");
    let count = |line: &String| {
        let earlier = line.split_once("earlier_outages: ").map_or("0", |it| it.1);
        let earlier: usize = earlier.split(';').next().unwrap().parse().unwrap();
        earlier + usize::from(line.contains("is back"))
    };
    assert_eq!(lines.iter().map(count).sum::<usize>(), 100, "{lines:#?}");
}

#[tokio::test(start_paused = true)]
async fn outage_without_a_first_line_still_warns() {
    let (_network, members, lines) = cluster().await;
    for seconds in [3, 3, 3, 20] {
        fail(&members[1], "web");
        sleep(Duration::from_secs(seconds)).await;
        pass(&members[1], "web");
        sleep(Duration::from_secs(3)).await;
    }
    let lines = lines.after(120).await;
    assert!(lines.last().unwrap().starts_with("WARN service is back"), "{lines:#?}");
}

#[tokio::test(start_paused = true)]
async fn partition_names_each_service_in_few_lines() {
    let (network, members, lines) = cluster().await;
    let names = Vec::from_iter((0..300).map(|number| format!("service-{number}")));
    for (at, name) in names.iter().enumerate() {
        members[2 + at % 3].register(Service::new(name, 80)).await.unwrap();
    }
    lines.after(60).await;
    let assert_last_lines = |lines: Vec<String>, parts: &[&str]| {
        assert!(lines.len() <= 12, "{lines:#?}");
        for name in &names {
            let last = lines.iter().rfind(|it| it.contains(&format!("{name} (on n"))).unwrap();
            assert!(parts.iter().all(|it| last.contains(it)), "{name}: {last}");
        }
    };
    for (near, far) in (1..=2).flat_map(|near| (3..=5).map(move |far| (near, far))) {
        network.cut(address(near), address(far));
    }
    assert_last_lines(lines.after(60).await, &["down", "is dead", "this agent may be wrong"]);
    network.heal_all();
    assert_last_lines(lines.after(90).await, &["is back", "down for "]);
}

#[tokio::test(start_paused = true)]
async fn isolated_member_reports_what_clients_still_get() {
    let (network, members, lines) = cluster().await;
    (2..=5).for_each(|other| network.cut(address(1), address(other)));
    assert_line(&lines.after(120).await, &["may be down", "because it receives nothing"]);
    assert_eq!(members[0].choose("web").len(), 1);
    network.heal_all();
    assert_line(&lines.after(60).await, &["service is reachable again"]);
}

#[tokio::test(start_paused = true)]
async fn stop_logs_the_outages_that_go_on() {
    let (_network, members, _) = cluster().await;
    let (lines, task) = Lines::of(&members[2]);
    sleep(Duration::from_secs(5)).await;
    fail(&members[1], "web");
    lines.after(30).await;
    // Its own leave takes no service from the member's clients.
    members[2].node().leave().await.unwrap();
    task.await.unwrap();
    assert_line(&lines.after(0).await, &["service is still down", "down_for: "]);
}
