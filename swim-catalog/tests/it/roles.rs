//! The reported roles agree with the answers of DNS and of Consul's `passing`. Virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType::{A, AAAA};
use swim_catalog::internal::Role::{
    self, Active, Avoided, Backup, ConsulOnly, DnsOnly, OtherZone, OutOfReach,
};
use swim_catalog::{Catalog, Policy, Service, Status};
use swim_cluster::Node;
use swim_cluster::swim_transport::Network;
use tokio::time::sleep;

use crate::consul_clients::Client;
use crate::dns::records;
use crate::doubt::code;
use crate::missed_deploys::hosts;
use crate::support::{SECOND, address, cluster, until};

/// Returns the roles of the instances of `web`, also on dead members, by their addresses.
fn roles(catalog: &Catalog, tags: &[String]) -> BTreeMap<IpAddr, Option<Role>> {
    let mut found = BTreeMap::new();
    for listings in [catalog.listings(Some("web")), catalog.dead_listings(Some("web"))] {
        let mut roles = catalog.roles(tags);
        found.extend(listings.map(|it| (it.info().location.ip().unwrap(), roles.of(&it))));
    }
    found
}

/// Compares the roles with what clients get. Returns them in the order of the addresses.
async fn checked_roles(catalog: &Catalog) -> Vec<Option<Role>> {
    let roles = roles(catalog, &[]);
    let with = |role| -> BTreeSet<IpAddr> {
        let given = roles.iter().filter(|(_, it)| [Some(Active), Some(role)].contains(it));
        given.map(|(ip, _)| *ip).collect()
    };
    let dns = [A, AAAA].map(|kind| records(catalog, kind)).join(", ");
    assert_eq!(with(DnsOnly), dns.split(", ").filter_map(|it| it.parse().ok()).collect());
    let rows = Client::new(catalog).column("health/service/web?passing", "").await;
    let addresses = rows.iter().map(|row| {
        let both = [&row["Service"]["Address"], &row["Node"]["Address"]];
        both.into_iter().find_map(|it| it.as_str()?.parse().ok()).unwrap()
    });
    assert_eq!(with(ConsulOnly), addresses.collect());
    roles.into_values().collect()
}

/// Waits for these roles. Until then they must agree with the answers, and the fingerprint, by which
/// the web page notices a change, must change with them.
async fn until_roles<const N: usize>(catalog: &Catalog, expected: [impl Into<Option<Role>>; N]) {
    let expected = expected.map(Into::into);
    let mut last = (checked_roles(catalog).await, catalog.fingerprint());
    for _ in 0..400 {
        sleep(SECOND / 4).await;
        let now = (checked_roles(catalog).await, catalog.fingerprint());
        assert!(now.0 == last.0 || now.1 != last.1, "{last:?} has become {now:?}");
        if now.0 == expected {
            return;
        }
        last = now;
    }
    panic!("the roles are {:?}, and not {expected:?}", last.0);
}

fn backup() -> Service {
    let mut service = Service::new("web", 80);
    service.set_priority(2);
    service
}

async fn prefer_zones(catalog: &Catalog, nodes: &[Node], zones: &str) {
    for (node, zone) in nodes.iter().zip(zones.chars()) {
        node.update_metadata(Policy::ZONE, zone).await.unwrap();
    }
    let mut policy = Policy::default();
    policy.prefer_zone = true;
    catalog.set_policy(policy).await;
}

#[tokio::test(start_paused = true)]
async fn backup_follows_the_status_of_the_primary() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    let [asked, primary] = &catalogs[..] else { unreachable!() };
    asked.register(backup()).await.unwrap();
    until_roles(asked, [Backup, Active]).await;
    primary.report_status("web", Status::Warning, "").unwrap();
    until_roles(asked, [ConsulOnly, DnsOnly]).await;
    primary.report_status("web", Status::Critical, "").unwrap();
    until_roles(asked, [Some(Active), None]).await;
    primary.report_status("web", Status::Passing, "").unwrap();
    until_roles(asked, [Backup, Active]).await;
    primary.set_host_maintenance(Some("reboot")).await.unwrap();
    until_roles(asked, [Some(Active), None]).await;
}

#[tokio::test(start_paused = true)]
async fn other_zone_is_idle_unless_a_family_needs_it() {
    let (nodes, catalogs) = cluster(&Network::new(), 2).await;
    prefer_zones(&catalogs[0], &nodes, "ab").await;
    until_roles(&catalogs[0], [Active, OtherZone]).await;
    nodes[1].update_metadata(Policy::ZONE, "a").await.unwrap();
    until_roles(&catalogs[0], [Active, Active]).await;
    nodes[0].update_metadata(Policy::ZONE, "c").await.unwrap();
    until_roles(&catalogs[0], [Active, OtherZone]).await;

    let mut service = Service::new("web", 80);
    service.address = "fd00::2".parse().ok();
    catalogs[1].register(service).await.unwrap();
    until_roles(&catalogs[0], [Active, DnsOnly]).await;
}

#[tokio::test(start_paused = true)]
async fn unreachable_host_is_avoided_until_it_returns() {
    let network = Network::new();
    let (_nodes, catalogs) = cluster(&network, 3).await;
    network.cut(address(1), address(3));
    until_roles(&catalogs[0], [Active, Active, Avoided]).await;
    network.heal_all();
    until_roles(&catalogs[0], [Active; 3]).await;
}

#[tokio::test(start_paused = true)]
async fn long_isolation_makes_the_own_backup_active() {
    let network = Network::new();
    // In a smaller cluster, an isolated member declares the others dead.
    let (_nodes, catalogs) = cluster(&network, 4).await;
    catalogs[0].register(backup()).await.unwrap();
    until_roles(&catalogs[0], [Backup, Active, Active, Active]).await;
    (2..=4).for_each(|other| network.cut(address(1), address(other)));
    until_roles(&catalogs[0], [Active, OutOfReach, OutOfReach, OutOfReach]).await;
    network.heal_all();
    until_roles(&catalogs[0], [Backup, Active, Active, Active]).await;
}

#[tokio::test(start_paused = true)]
async fn instance_on_dead_member_is_the_last_resort() {
    let network = Network::new();
    let (_nodes, catalogs) = cluster(&network, 2).await;
    network.cut(address(1), address(2));
    until_roles(&catalogs[0], [Some(Active), None]).await;
    catalogs[0].set_maintenance("web", true).await.unwrap();
    until_roles(&catalogs[0], [None, Some(Active)]).await;
    assert_eq!(catalogs[0].dead_listings(None).count(), 1);
}

#[tokio::test(start_paused = true)]
async fn outdated_host_is_active_only_when_needed() {
    let (_nodes, catalogs) = hosts(&Network::new(), 2, 1).await;
    until_roles(&catalogs[0], [Some(Active), None]).await;
    catalogs[0].report_status("web", Status::Warning, "").unwrap();
    until_roles(&catalogs[0], [DnsOnly, ConsulOnly]).await;
    catalogs[0].report_status("web", Status::Critical, "").unwrap();
    until_roles(&catalogs[0], [None, Some(Active)]).await;
}

#[tokio::test(start_paused = true)]
async fn tags_of_the_client_change_the_roles() {
    let (_nodes, catalogs) = cluster(&Network::new(), 2).await;
    let mut tagged = backup();
    tagged.tags = vec!["replica".to_owned()];
    catalogs[0].register(tagged.clone()).await.unwrap();
    until_roles(&catalogs[0], [Backup, Active]).await;
    let of_tag = Vec::from_iter(roles(&catalogs[0], &tagged.tags).into_values());
    assert_eq!(of_tag, [Some(Active), None]);
}

#[tokio::test(start_paused = true)]
async fn member_that_answers_with_errors_names_no_role() {
    let transport = Network::new().bind(address(2)).unwrap();
    let builder = Node::builder().name("n2").transport(transport).join([address(1).to_string()]);
    let catalog = Catalog::start(&builder.spawn().await.unwrap(), None).await;
    catalog.register(Service::new("web", 80)).await.unwrap();
    until(|| catalog.listings(None).count() == 1).await;
    assert_eq!(code(&catalog, "web.service.swim."), ResponseCode::ServFail);
    assert_eq!(Vec::from_iter(roles(&catalog, &[]).into_values()), [None]);
}

#[tokio::test(start_paused = true)]
async fn outdated_listing_gets_no_role() {
    let (_nodes, catalogs) = cluster(&Network::new(), 1).await;
    catalogs[0].set_maintenance("web", true).await.unwrap();
    until_roles(&catalogs[0], [None]).await;
    let in_maintenance = catalogs[0].listings(None).next().unwrap();
    catalogs[0].set_maintenance("web", false).await.unwrap();
    until_roles(&catalogs[0], [Active]).await;
    assert_eq!(catalogs[0].roles(&[]).of(&in_maintenance), None);
}
