//! The choice among healthy instances: avoided hosts, and zones. Virtual time.

use std::collections::BTreeSet;

use hickory_proto::rr::RecordType;
use swim_catalog::{Catalog, Policy, Service};
use swim_cluster::diagnostics::Impairment;
use swim_cluster::swim_transport::{Hooked, Network};
use swim_cluster::{Node, Options, Query};
use tokio::time::sleep;

use crate::dns::records;
use crate::faulty::Losses;
use crate::support::{SECOND, address, healthy, sized, skip_unless_sweep, until};

/// Members with an instance of `web` each. The first one is asked.
struct Cluster {
    network: Network,
    losses: Losses,
    tolerate_pause: u32,
    members: Vec<(Node, Catalog)>,
}

impl Cluster {
    async fn new(count: u8) -> Self {
        Self::tolerating(count, 5).await
    }

    async fn tolerating(count: u8, tolerate_pause: u32) -> Self {
        let (network, losses) = (Network::new(), Losses::none());
        let mut cluster = Self { network, losses, tolerate_pause, members: Vec::new() };
        for number in 1..=count {
            let member = cluster.start(number, 1).await;
            cluster.members.push(member);
        }
        sleep(10 * SECOND).await;
        assert_eq!(cluster.chosen().len(), usize::from(count));
        cluster
    }

    async fn start(&self, number: u8, boot_epoch: u32) -> (Node, Catalog) {
        let options = Options { seed: Some(number.into()), boot_epoch, ..Options::default() };
        let transport =
            Hooked::new(self.network.bind(address(number)).unwrap(), self.losses.clone());
        let builder = Node::builder().name(number.to_string()).options(options);
        let builder = builder.tolerate_pause(self.tolerate_pause * SECOND).transport(transport);
        let node =
            builder.join((number > 1).then(|| address(1).to_string())).spawn().await.unwrap();
        let catalog = Catalog::start(&node, None).await;
        catalog.register(Service::new("web", 80)).await.unwrap();
        (node, catalog)
    }

    fn asked(&self) -> &Catalog {
        &self.members[0].1
    }

    fn chosen(&self) -> Vec<u8> {
        let chosen = self.asked().choose("web").into_iter();
        let numbers: BTreeSet<u8> = chosen.map(|it| it.member.parse().unwrap()).collect();
        numbers.into_iter().collect()
    }

    fn reasons(&self) -> Vec<Impairment> {
        self.asked().avoided(None).into_values().collect()
    }

    /// Returns the number of seconds in which the choice is this one.
    async fn count(&self, seconds: u32, expected: &[u8]) -> u32 {
        let mut count = 0;
        for _ in 0..seconds {
            sleep(SECOND).await;
            count += u32::from(self.chosen() == expected);
        }
        count
    }

    async fn change_policy(&self, change: fn(&mut Policy)) {
        let mut policy = Policy::default();
        change(&mut policy);
        self.asked().set_policy(policy).await;
    }

    async fn set_zones(&self, zones: &str) {
        for ((node, _), zone) in self.members.iter().zip(zones.chars()) {
            node.update_metadata(Policy::ZONE, zone).await.unwrap();
        }
        sleep(2 * SECOND).await;
    }

    /// Gives a member further instances of `web` on these ports.
    async fn add_ports(&self, number: usize, ports: &[u16]) {
        for port in ports {
            let mut service = Service::new("web", *port);
            service.id = Some(port.to_string());
            self.members[number - 1].1.register(service).await.unwrap();
        }
        sleep(SECOND).await;
    }

    async fn take_out(&self, number: usize, is_out: bool) {
        self.members[number - 1].1.set_maintenance("web", is_out).await.unwrap();
        sleep(SECOND / 4).await;
    }
}

fn all_if(is_lossy: bool, share: f64) -> (f64, f64) {
    if is_lossy { (share, share) } else { (0.0, 0.0) }
}

#[tokio::test(start_paused = true)]
async fn lossy_host_is_avoided_until_it_recovers() {
    let (seeds, mut avoided) = (sized(1, 4), 0);
    for seed in 1..=seeds {
        let cluster = Cluster::new(5).await;
        cluster.losses.set_seed(seed);
        cluster.losses.set(|[_, high]| all_if(high == 5, 0.6));
        sleep(20 * SECOND).await;
        avoided += cluster.count(100, &[1, 2, 3, 4]).await;
        assert_eq!(
            (cluster.reasons(), healthy(cluster.asked()).len()),
            (vec![Impairment::Lossy], 5)
        );
        cluster.change_policy(|policy| policy.avoid_hosts = false).await;
        assert_eq!((cluster.chosen().len(), cluster.reasons()), (5, vec![]));
        cluster.change_policy(|_| {}).await;
        cluster.losses.set(|_| (0.0, 0.0));
        assert!(until(|| cluster.chosen().len() == 5).await < 30 * SECOND);
    }
    assert!(u64::from(avoided) >= 85 * seeds, "{avoided} s in {seeds} runs of 100 s");
}

#[tokio::test(start_paused = true)]
async fn most_of_twenty_avoid_lossy_host_within_minute() {
    if skip_unless_sweep() {
        return;
    }
    let cluster = Cluster::new(20).await;
    cluster.losses.set(|[_, high]| all_if(high == 20, 0.6));
    sleep(60 * SECOND).await;
    let members = cluster.members[..19].iter();
    let avoiding = members.filter(|(_, catalog)| catalog.choose("web").len() == 19).count();
    assert!(avoiding >= 10, "{avoiding}");
}

#[tokio::test(start_paused = true)]
async fn little_loss_and_blocked_udp_are_no_reason() {
    let cluster = Cluster::new(5).await;
    cluster.losses.set(|pair| match pair {
        [_, 5] | [1, 4] => (1.0, 0.0),
        [_, high] => all_if(high == 3, 0.05),
    });
    assert_eq!(cluster.count(200, &[1, 2, 3, 4, 5]).await, 200);
}

#[tokio::test(start_paused = true)]
async fn host_behind_a_bridge_is_avoided() {
    let cluster = Cluster::new(3).await;
    cluster.network.cut(address(1), address(3));
    assert!(until(|| cluster.chosen() == [1, 2]).await < 8 * SECOND);
    assert_eq!(cluster.count(150, &[1, 2]).await, 150);
    assert_eq!(cluster.reasons(), [Impairment::Unreachable]);
    assert_eq!(cluster.members[1].1.choose("web").len(), 3);

    let mut answers = cluster.members[0].0.query(Query::ping()).await.unwrap();
    while answers.next().await.is_some() {}
    assert_eq!((answers.missing().count(), answers.relayed()), (0, ["3".to_owned()].into()));
}

#[tokio::test(start_paused = true)]
async fn lossy_asker_avoids_no_host() {
    let cluster = Cluster::tolerating(5, 60).await;
    cluster.losses.set(|[low, _]| all_if(low == 1, 0.5));
    sleep(30 * SECOND).await;
    assert!(cluster.count(100, &[1, 2, 3, 4, 5]).await >= 80);
}

#[tokio::test(start_paused = true)]
async fn outages_of_the_asker_blame_no_host() {
    let cluster = Cluster::new(6).await;
    for _ in 0..6 {
        cluster.losses.set(|[low, _]| all_if(low == 1, 1.0));
        sleep(7 * SECOND).await;
        cluster.losses.set(|_| (0.0, 0.0));
        sleep(6 * SECOND).await;
    }
    assert_eq!(cluster.count(10, &[1, 2, 3, 4, 5, 6]).await, 10);
}

#[tokio::test(start_paused = true)]
async fn at_most_half_of_a_zone_is_avoided() {
    let cluster = Cluster::new(7).await;
    cluster.set_zones("aaabbcc").await;
    cluster.change_policy(|policy| policy.prefer_zone = true).await;
    cluster.losses.set(|pair| all_if(matches!(pair, [1, 2 | 3]), 1.0));
    sleep(30 * SECOND).await;
    assert_eq!((cluster.chosen(), cluster.reasons().len()), (vec![1, 3], 1));
    cluster.change_policy(|_| {}).await;
    assert_eq!(cluster.chosen(), [1, 4, 5, 6, 7]);
}

#[tokio::test(start_paused = true)]
async fn limit_of_half_counts_the_address_records() {
    let cluster = Cluster::new(7).await;
    for number in 4..=7 {
        cluster.take_out(number, true).await;
    }
    cluster.add_ports(1, &[81, 82]).await;
    cluster.losses.set(|pair| all_if(matches!(pair, [1, 2 | 3]), 1.0));
    until(|| cluster.chosen() == [1]).await;
    assert_eq!(records(cluster.asked(), RecordType::A), "10.0.0.1, 10.0.0.3");

    cluster.take_out(3, true).await;
    cluster.add_ports(2, &[81, 82, 83, 84]).await;
    assert_eq!(records(cluster.asked(), RecordType::A), "10.0.0.1");
}

#[tokio::test(start_paused = true)]
async fn unreachable_host_goes_before_flapping_one() {
    let cluster = Cluster::new(7).await;
    for number in 4..=7 {
        cluster.take_out(number, true).await;
    }
    for _ in 0..3 {
        cluster.losses.set(|pair| all_if(pair.contains(&2), 1.0));
        until(|| healthy(cluster.asked()).len() == 2).await;
        cluster.losses.set(|_| (0.0, 0.0));
        until(|| healthy(cluster.asked()).len() == 3).await;
        sleep(10 * SECOND).await;
    }
    assert_eq!(cluster.reasons(), [Impairment::Flapping]);
    cluster.network.cut(address(1), address(3));
    sleep(25 * SECOND).await;
    assert_eq!(cluster.members[0].0.members().impairment("2"), Some(Impairment::Flapping));
    assert_eq!(cluster.chosen(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn other_zones_fill_in_a_missing_family() {
    let cluster = Cluster::new(2).await;
    let mut service = Service::new("web", 80);
    (service.id, service.address) = (Some("v6".to_owned()), "fd00::2".parse().ok());
    cluster.members[1].1.register(service).await.unwrap();
    cluster.set_zones("ab").await;
    cluster.change_policy(|policy| policy.prefer_zone = true).await;
    let answers = [RecordType::A, RecordType::AAAA].map(|kind| records(cluster.asked(), kind));
    assert_eq!(answers, ["10.0.0.1", "fd00::2"]);
}

#[tokio::test(start_paused = true)]
async fn quiet_time_grows_with_each_further_death() {
    let cluster = Cluster::new(4).await;
    for (rest, quiet_time) in [(20, 0), (20, 30), (20, 60), (600, 0)] {
        sleep(rest * SECOND).await;
        cluster.losses.set(|[_, high]| all_if(high == 4, 1.0));
        until(|| healthy(cluster.asked()).len() == 3).await;
        sleep(3 * SECOND).await;
        cluster.losses.set(|_| (0.0, 0.0));
        until(|| healthy(cluster.asked()).len() == 4).await;
        assert_eq!(cluster.reasons().contains(&Impairment::Flapping), quiet_time > 0);
        let waited = until(|| cluster.chosen().len() == 4).await.as_secs();
        assert!((quiet_time..=quiet_time + 1).contains(&(waited + 1)), "{waited} s");
    }
}

#[tokio::test(start_paused = true)]
async fn orderly_restarts_cost_nothing() {
    let mut cluster = Cluster::new(4).await;
    for boot_epoch in 2..6 {
        cluster.members.pop().unwrap().0.leave().await.unwrap();
        sleep(SECOND).await;
        let member = cluster.start(4, boot_epoch).await;
        cluster.members.push(member);
        assert_eq!(cluster.count(4, &[1, 2, 3, 4]).await, 4);
    }
}

#[tokio::test(start_paused = true)]
async fn silent_host_is_avoided_unlike_paused_agent() {
    let cluster = Cluster::tolerating(4, 60).await;
    for _ in 0..3 {
        cluster.network.freeze(address(4));
        assert_eq!(cluster.count(20, &[1, 2, 3, 4]).await, 20);
        cluster.network.thaw(address(4));
        assert_eq!(cluster.count(3, &[1, 2, 3, 4]).await, 3);
    }
    cluster.losses.set(|[_, high]| all_if(high == 4, 1.0));
    assert!(until(|| cluster.reasons() == [Impairment::Unreachable]).await < 10 * SECOND);
    cluster.losses.set(|_| (0.0, 0.0));
    assert!(until(|| cluster.chosen().len() == 4).await < 5 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn other_zones_fill_in_below_two_thirds() {
    let cluster = Cluster::new(7).await;
    cluster.change_policy(|policy| policy.prefer_zone = true).await;
    assert_eq!(cluster.chosen().len(), 7, "the asker has no zone");
    cluster.set_zones("aabbbb").await;
    assert_eq!(cluster.chosen(), [1, 2]);
    cluster.take_out(7, true).await;
    assert_eq!(cluster.chosen(), [1, 2], "two of six in two zones are just enough");
    cluster.take_out(2, true).await;
    assert_eq!(cluster.chosen(), [1, 3, 4, 5, 6]);
    cluster.take_out(1, true).await;
    assert_eq!(cluster.chosen(), [3, 4, 5, 6]);
    cluster.set_zones("bab").await;
    cluster.take_out(2, false).await;
    assert_eq!(cluster.chosen(), [3, 4, 5, 6]);
}
