//! Clients keep their answers when hosts do not come back. Virtual time.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use axum::body::{Body, to_bytes};
use axum::http::Request;
use hickory_proto::op::ResponseCode::{NXDomain, NoError, ServFail};
use swim_catalog::{Catalog, Service, consul};
use swim_cluster::swim_transport::{Direction, Faulty, Network, Protocol};
use swim_cluster::{Node, Options};
use tokio::time::{Instant, sleep, timeout};
use tower_service::Service as _;

use crate::doubt::{code, count_records};
use crate::minority::split;
use crate::storage::directory;
use crate::support::{SECOND, address, until};

const LIST: &str = "/v1/catalog/services";

/// Follows the virtual time, so that the stored times of members do too.
fn wall_clock() -> SystemTime {
    thread_local! {
        static START: (SystemTime, Instant) = (SystemTime::now(), Instant::now());
    }
    START.with(|(time, instant)| *time + instant.elapsed())
}

/// Hosts with data directories, of which the first is the seed.
pub(crate) struct Hosts {
    pub(crate) network: Network,
    folder: PathBuf,
    pause: Duration,
    starts: u32,
    /// The host whose UDP is blocked from its next start on.
    without_udp: Option<u8>,
    /// The host whose clock is two minutes ahead from its next start on.
    ahead: Option<u8>,
}

/// A member with the service `web`, and one that has the member's name.
pub(crate) struct Host {
    pub(crate) node: Node,
    pub(crate) catalog: Catalog,
}

impl Hosts {
    fn new(test: &str, pause: Duration) -> Self {
        Self {
            network: Network::new(),
            folder: directory(test),
            pause,
            starts: 0,
            without_udp: None,
            ahead: None,
        }
    }

    pub(crate) async fn cluster<const N: usize>(test: &str, pause: Duration) -> (Self, [Host; N]) {
        let mut hosts = Self::new(test, pause);
        let mut running = Vec::new();
        for number in 1..=N as u8 {
            running.push(hosts.start(number).await);
        }
        sleep(pause + 10 * SECOND).await;
        (hosts, running.try_into().ok().unwrap())
    }

    pub(crate) async fn start(&mut self, number: u8) -> Host {
        self.starts += 1;
        let host = self.start_without_services(number).await;
        host.add_services().await;
        host
    }

    /// The host gets the same boot time as the previous one.
    pub(crate) async fn start_without_services(&self, number: u8) -> Host {
        let name = format!("n{number}");
        let folder = self.folder.join(&name);
        let builder = Node::builder().name(&name).data_dir(&folder).join([address(1).to_string()]);
        let boot_epoch = 200 * self.starts + if self.ahead == Some(number) { 120 } else { 0 };
        let options = Options { boot_epoch, seed: Some(1), ..Options::default() };
        let builder = builder.options(options).tolerate_pause(self.pause).system_clock(wall_clock);
        let transport = Faulty::new(self.network.bind(address(number)).unwrap(), 1);
        if self.without_udp == Some(number) {
            transport.faults().block_protocol(Protocol::Udp, Direction::Both);
        }
        let node = builder.transport(transport).spawn().await.unwrap();
        let catalog = Catalog::start(&node, Some(&folder)).await;
        Host { node, catalog }
    }
}

impl Host {
    async fn add_services(&self) {
        let services = vec![Service::new("web", 80), Service::new(self.node.name(), 81)];
        self.catalog.configure(services).await.unwrap();
    }

    pub(crate) async fn stop(self) {
        self.node.stop_for_restart().await.unwrap();
    }

    /// Returns the status, the text and the index of an answer of Consul's API.
    async fn get(&self, path: &str) -> (u16, String, String) {
        let request = Request::get(path).body(Body::empty()).unwrap();
        let answer = consul::router(self.catalog.clone()).call(request).await.unwrap();
        let (head, body) = answer.into_parts();
        let text = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
        let index = head.headers.get("x-consul-index").map_or("", |it| it.to_str().unwrap());
        (head.status.as_u16(), text, index.to_owned())
    }

    pub(crate) async fn has_lists(&self) -> bool {
        self.get(LIST).await.0 == 200
    }

    pub(crate) async fn seconds_until_lists(&self) -> u32 {
        for seconds in 0..1_000 {
            if self.has_lists().await {
                return seconds;
            }
            sleep(SECOND).await;
        }
        panic!("no list: {}", self.get(LIST).await.1);
    }
}

#[tokio::test(start_paused = true)]
async fn returning_host_answers_as_its_peer() {
    let (mut hosts, [_seed, parked, lost]) = Hosts::cluster("as-peer", 120 * SECOND).await;
    parked.node.leave().await.unwrap();
    lost.stop().await;
    sleep(200 * SECOND).await;
    let returned = hosts.start(2).await;
    assert!(returned.seconds_until_lists().await <= 2);
    assert_eq!(code(&returned.catalog, "n3.service.swim."), NXDomain);
    assert!(!returned.catalog.summary().stale);
    assert!(returned.node.members().awaits_members(), "handlers keep their wait");
}

#[tokio::test(start_paused = true)]
async fn peer_that_has_just_joined_confirms_nothing() {
    let (mut hosts, [seed, late]) = Hosts::cluster("new-peer", 30 * SECOND).await;
    tokio::join!(seed.stop(), late.stop());
    let newcomer = hosts.start(3).await;
    sleep(60 * SECOND).await;
    let seed = hosts.start(1).await;
    newcomer.node.joined().await.unwrap();
    sleep(25 * SECOND).await;
    assert_eq!(code(&seed.catalog, "n2.service.swim."), ServFail);
    let (_, error, _) = seed.get(LIST).await;
    assert!(error.contains("could lack: n2;") && error.contains("swim force-leave"), "{error}");
    assert!(seed.seconds_until_lists().await <= 7);
}

#[tokio::test(start_paused = true)]
async fn host_without_its_seed_serves_itself() {
    let (mut hosts, [seed, last]) = Hosts::cluster("no-seed", 5 * SECOND).await;
    seed.node.leave().await.unwrap();
    last.stop().await;
    let last = hosts.start(2).await;
    for seconds in [12, 900] {
        sleep(seconds * SECOND).await;
        let codes = ["web.service.swim.", "n1.service.swim."].map(|it| code(&last.catalog, it));
        assert_eq!(codes, [NoError, ServFail]);
    }
    let (_, error, _) = last.get(LIST).await;
    assert!(error.contains(&address(1).to_string()) && error.contains("remove join"), "{error}");
    last.node.set_seeds(Vec::<String>::new()).await.unwrap();
    assert!(last.seconds_until_lists().await <= 1);
}

#[tokio::test(start_paused = true)]
async fn lone_seed_waits_for_a_reboot() {
    for (pause, expected) in [(5, 120..=122), (200, 200..=202)] {
        let test = format!("lone-{pause}");
        let (mut hosts, [seed, other]) = Hosts::cluster(&test, pause * SECOND).await;
        tokio::join!(seed.stop(), other.stop());
        let seconds = hosts.start(1).await.seconds_until_lists().await;
        assert!(expected.contains(&seconds), "{seconds} s with a pause of {pause} s");
    }
}

#[tokio::test(start_paused = true)]
async fn lone_seed_gives_no_short_list_of_targets() {
    for is_removed in [false, true] {
        let test = format!("lone-targets-{is_removed}");
        let (mut hosts, [seed, _others @ ..]) = Hosts::cluster::<3>(&test, 5 * SECOND).await;
        split(&hosts.network, 1, 3);
        seed.stop().await;
        let Host { node, catalog } = hosts.start(1).await;
        // The members are still awaited at first, and then missing.
        for seconds in [130, 400] {
            sleep(seconds * SECOND).await;
            assert!(catalog.error_of_targets(false).unwrap().ends_with("run swim force-leave"));
            assert_eq!(catalog.error_of_targets(true), None);
        }
        if is_removed {
            for name in ["n2", "n3"] {
                node.force_leave(name, false).await.unwrap();
            }
        } else {
            hosts.network.heal_all();
            hosts.network.set_delay(address(1), SECOND / 5);
        }
        until(|| catalog.error_of_targets(false).is_none()).await;
        assert_eq!(catalog.instances("web").len(), if is_removed { 1 } else { 3 });
    }
}

#[tokio::test(start_paused = true)]
async fn survivor_knows_as_much_as_before() {
    let (mut hosts, [seed, second, third]) = Hosts::cluster("survivor", 5 * SECOND).await;
    tokio::join!(second.stop(), third.stop());
    sleep(60 * SECOND).await;
    seed.stop().await;
    let seed = hosts.start(1).await;
    assert!((10..=12).contains(&seed.seconds_until_lists().await));
    assert!(seed.catalog.summary().stale);
    assert_eq!(seed.catalog.error_of_targets(false), None);
    let names = ["web.service.swim.", "n2.service.swim."];
    assert_eq!(names.map(|name| count_records(&seed.catalog, name)), [1, 1]);
    for unknown in ["other.service.swim.", "v2.web.service.swim."] {
        assert_eq!(code(&seed.catalog, unknown), ServFail, "{unknown}");
    }
    assert_eq!(seed.get("/v1/health/service/other").await.1.trim(), "[]");

    let (_, stored, index) = seed.get("/v1/health/service/n2?passing").await;
    assert!(stored.contains(&address(2).ip().to_string()), "{stored}");
    let blocking = format!("/v1/health/service/n2?passing&index={index}");
    let (answer, removal) =
        tokio::join!(timeout(SECOND, seed.get(&blocking)), seed.node.force_leave("n2", false));
    removal.unwrap();
    assert_eq!(answer.unwrap().1.trim(), "[]");
}

#[tokio::test(start_paused = true)]
async fn long_isolation_prefers_own_instances() {
    for (pause, wait) in [(5, 60), (90, 90)] {
        let test = format!("long-isolation-{pause}");
        let (hosts, [last, _others @ ..]) = Hosts::cluster::<4>(&test, pause * SECOND).await;
        (2..=4).for_each(|other| hosts.network.cut(address(1), address(other)));
        until(|| last.node.members().is_isolated()).await;
        let names = ["web.service.swim.", "n2.service.swim."];
        let counts = || names.map(|name| count_records(&last.catalog, name));
        sleep((wait - 1) * SECOND).await;
        assert_eq!(counts(), [4, 1]);
        assert!(until(|| counts() == [1, 1]).await < 5 * SECOND);
        for (query, instances) in [
            ("", 4),
            ("passing", 1),
            ("passing&filter=Service.Port==80", 1),
            ("passing&filter=Node.Node!=n1", 3),
        ] {
            let (_, text, _) = last.get(&format!("/v1/health/service/web?{query}")).await;
            assert_eq!(text.matches("serfHealth").count(), instances, "{query}");
        }
        hosts.network.heal_all();
        until(|| counts() == [4, 1]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stored_instance_stays_until_its_keys_arrive() {
    let (mut hosts, [seed, _other]) = Hosts::cluster("healed", 5 * SECOND).await;
    hosts.network.cut(address(1), address(2));
    sleep(60 * SECOND).await;
    seed.stop().await;
    let seed = hosts.start(1).await;
    seed.seconds_until_lists().await;
    hosts.network.heal_all();
    hosts.network.set_delay(address(2), SECOND / 5);
    until(|| {
        assert_eq!(count_records(&seed.catalog, "n2.service.swim."), 1);
        !seed.catalog.summary().stale
    })
    .await;
}

/// Restarts `N` hosts at once. They have no services yet.
async fn restart_all<const N: usize>(test: &str, without_udp: Option<u8>) -> Vec<Host> {
    let test = format!("{test}-{}", without_udp.unwrap_or(0));
    let (mut hosts, before) = Hosts::cluster::<N>(&test, 20 * SECOND).await;
    for host in before {
        host.stop().await;
    }
    hosts.without_udp = without_udp;
    hosts.starts += 1;
    let mut running = Vec::new();
    for number in 1..=N as u8 {
        running.push(hosts.start_without_services(number).await);
    }
    running
}

#[tokio::test(start_paused = true)]
async fn blocked_udp_shortens_no_answer_after_restarts() {
    for (blocked, millis) in [(1, 0), (3, 0), (1, 1_500), (3, 1_500), (5, 1_500)] {
        let running = restart_all::<5>(&format!("no-udp-{millis}"), Some(blocked)).await;
        sleep(Duration::from_millis(millis)).await;
        for host in &running {
            host.add_services().await;
        }
        let is_current = |host: &&Host| {
            let summary = host.catalog.summary();
            let is_current = summary.synced && !summary.stale;
            let (name, count) = (host.node.name(), host.catalog.instances("web").len());
            assert!(!is_current || count == 5, "{name} has {count}: {blocked}, {millis}");
            is_current
        };
        let time = until(|| running.iter().filter(is_current).count() == 5).await;
        assert!(time < 15 * SECOND, "{time:?}: {blocked}, {millis}");
    }
}

#[tokio::test(start_paused = true)]
async fn clock_ahead_shortens_no_answer_after_restarts() {
    for (ahead, millis) in [1, 3, 5].into_iter().flat_map(|it| [(it, 0), (it, 300)]) {
        let test = format!("ahead-{ahead}-{millis}");
        let (mut hosts, before) = Hosts::cluster::<5>(&test, 20 * SECOND).await;
        for host in before {
            host.stop().await;
        }
        hosts.ahead = Some(ahead);
        hosts.starts += 1;
        let mut running = Vec::new();
        for number in 1..=5 {
            running.push(hosts.start_without_services(number).await);
            sleep(Duration::from_millis(millis)).await;
        }
        let is_current = |host: &&Host| {
            let summary = host.catalog.summary();
            let is_current = summary.synced && !summary.stale;
            let (name, count) = (host.node.name(), host.catalog.instances("web").len());
            assert!(!is_current || count == 5, "{name} has {count}: {test}");
            is_current
        };
        sleep(SECOND / 4).await;
        for host in &running {
            host.add_services().await;
        }
        until(|| running.iter().filter(is_current).count() == 5).await;
    }
}

#[tokio::test(start_paused = true)]
async fn many_hosts_without_services_hide_no_instance() {
    let running = restart_all::<24>("one-service", Some(5)).await;
    sleep(SECOND * 3 / 2).await;
    running[4].add_services().await;
    let is_current = |host: &&Host| {
        let summary = host.catalog.summary();
        let is_current = summary.synced && !summary.stale;
        assert!(!is_current || host.catalog.instances("web").len() == 1, "{}", host.node.name());
        is_current
    };
    let time = until(|| running.iter().filter(is_current).count() == running.len()).await;
    assert!(time < 15 * SECOND, "{time:?}");
}

#[tokio::test(start_paused = true)]
async fn hosts_without_services_delay_lists_only_briefly() {
    for (without_udp, seconds) in [(None, 3), (Some(3), 12)] {
        let running = restart_all::<5>("no-services", without_udp).await;
        let has_lists = |it: &Host| it.catalog.summary().synced && !it.catalog.summary().stale;
        let time = until(|| running.iter().all(has_lists)).await;
        assert!(time <= seconds * SECOND, "{time:?} with {without_udp:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn survivors_of_the_first_fetch_give_lists() {
    let (mut hosts, mut running) = (Hosts::new("first-fetch", 5 * SECOND), Vec::new());
    for number in 1..=5 {
        running.push(hosts.start(number).await);
    }
    // The last one gets all members with its join.
    running.swap(1, 4);
    running[1].node.joined().await.unwrap();
    for lost in running.split_off(2) {
        lost.node.abort().await;
    }
    let host = &running[1];
    let seconds = host.seconds_until_lists().await;
    assert!(seconds < 30, "{seconds} s");
    assert_eq!(count_records(&host.catalog, "web.service.swim."), 2);
    assert!(timeout(SECOND, host.node.kv().synced()).await.is_err(), "it may be cut off");
}

#[tokio::test(start_paused = true)]
async fn restart_in_a_minority_denies_no_service() {
    let (mut hosts, [_seed, near, far @ ..]) = Hosts::cluster::<5>("minority", 300 * SECOND).await;
    for number in 3..=5 {
        (1..=2).for_each(|near| hosts.network.cut(address(near), address(number)));
    }
    near.stop().await;
    // The seed gets no ack meanwhile, and then passes on none of its suspects.
    sleep(45 * SECOND).await;
    let near = hosts.start(2).await;
    timeout(20 * SECOND, near.node.joined()).await.unwrap().unwrap();
    for _ in 0..60 {
        assert_eq!(code(&near.catalog, "n3.service.swim."), ServFail);
        assert_eq!(near.get(LIST).await.0, 503);
        sleep(SECOND).await;
    }
    for host in &far {
        near.node.force_leave(host.node.name(), false).await.unwrap();
    }
    assert!(near.seconds_until_lists().await <= 2);
}
