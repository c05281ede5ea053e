//! Tests of seeds given as DNS names, with a DNS server on loopback whose records change.
#![cfg(feature = "dns")]

use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::support::dns::Dns;
use crate::support::namespace;
use crate::support::skip::has_loopback_hosts;
use swim_cluster::{Node, NodeBuilder, SpawnError};
use swim_core::{MemberState, Options};

const TIMEOUT: Duration = Duration::from_secs(120);

fn agent(name: &str, dns: &Dns) -> NodeBuilder {
    let bind = ([127, 0, 0, 1], 0).into();
    Node::builder().name(name).bind(bind).options(Options::local()).dns_server(dns.address)
}

async fn alive(agent: &Node, count: usize) {
    let mut watch = agent.watch();
    let wanted = watch.wait_for(|members| members.count(MemberState::Alive) == count);
    tokio::time::timeout(TIMEOUT, wanted).await.expect("all members in time").expect("running");
}

/// Repeats some work until it takes less time than a query without an answer. On a busy
/// machine, one attempt may be slow.
async fn until_quick(work: impl AsyncFn()) {
    let first = Instant::now();
    loop {
        let started = Instant::now();
        work().await;
        if started.elapsed() < Duration::from_millis(3_900) {
            return;
        }
        assert!(first.elapsed() < TIMEOUT, "it takes {:?}", started.elapsed());
    }
}

fn ips(text: &[&str]) -> Vec<IpAddr> {
    text.iter().map(|ip| ip.parse().expect("a literal address")).collect()
}

#[tokio::test]
async fn srv_record_is_joined_through_its_targets() {
    let dns = Dns::start();
    let first = agent("a", &dns).spawn().await.unwrap();
    dns.hosts("swim_node_1.test.", ips(&["127.0.0.1", "::1"]));
    dns.services("_swim._udp.test.", vec![(1, "swim_node_1.test.", first.local_addr().port())]);
    for (name, seed) in [("b", "srv:_swim._udp.test"), ("c", "_swim._udp.test")] {
        let other = agent(name, &dns).join([seed]).spawn().await.unwrap();
        alive(&other, 2).await;
        other.leave().await.unwrap();
    }
    let other = agent("d", &dns).spawn().await.unwrap();
    assert_eq!(other.join(vec!["srv:_swim._udp.test".to_owned()]).await.unwrap(), 1);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn wildcard_server_is_that_of_this_host() {
    let dns = Dns::start();
    let first = agent("a", &dns).spawn().await.unwrap();
    dns.hosts("a.test.", ips(&["127.0.0.1"]));
    dns.services("swim.test.", vec![(1, "a.test.", first.local_addr().port())]);
    let other = agent("b", &dns).dns_server(([0, 0, 0, 0], dns.address.port()).into());
    alive(&other.join(["srv:swim.test"]).spawn().await.unwrap(), 2).await;
}

#[tokio::test]
async fn unresolvable_srv_target_is_skipped() {
    let dns = Dns::start();
    let first = agent("a", &dns).spawn().await.unwrap();
    dns.hosts("a.test.", ips(&["127.0.0.1"]));
    let port = first.local_addr().port();
    dns.services("swim.test.", vec![(1, "gone.test.", port), (1, "a.test.", port)]);
    let other = agent("b", &dns).join(["srv:swim.test"]).spawn().await.unwrap();
    alive(&other, 2).await;
}

#[tokio::test]
async fn silent_fallback_target_delays_no_join() {
    let dns = Dns::start();
    let first = agent("a", &dns).spawn().await.unwrap();
    dns.hosts("a.test.", ips(&["127.0.0.1"]));
    dns.silence_host("silent.test.");
    let port = first.local_addr().port();
    dns.services("swim.test.", vec![(2, "silent.test.", port), (1, "a.test.", port)]);
    let other = agent("b", &dns).spawn().await.unwrap();
    until_quick(async || {
        assert_eq!(other.join(vec!["srv:swim.test".to_owned()]).await.unwrap(), 1);
    })
    .await;
}

#[tokio::test]
async fn lower_srv_priority_is_only_a_fallback() {
    let dns = Dns::start();
    let [best, fallback] = [agent("a", &dns).spawn().await, agent("b", &dns).spawn().await];
    let (best, fallback) = (best.unwrap(), fallback.unwrap());
    dns.hosts("node.test.", ips(&["127.0.0.1"]));
    let [first, second] = [&best, &fallback].map(|agent| agent.local_addr().port());
    let targets = vec![(20, "node.test.", second), (10, "node.test.", first)];
    dns.services("swim.test.", targets);
    let manual = agent("c", &dns).spawn().await.unwrap();
    assert_eq!(manual.join(vec!["srv:swim.test".to_owned()]).await.unwrap(), 1);
    alive(&manual, 2).await;
    assert_eq!(fallback.members().len(), 1, "nobody has asked it");
    best.abort().await;
    manual.abort().await;
    let manual = agent("d", &dns).spawn().await.unwrap();
    assert_eq!(manual.join(vec!["srv:swim.test".to_owned()]).await.unwrap(), 1);
    let configured = agent("e", &dns).join(["srv:swim.test"]).spawn().await.unwrap();
    alive(&configured, 3).await;
}

#[tokio::test]
async fn last_of_many_srv_priorities_is_tried() {
    let dns = Dns::start();
    let seed = agent("a", &dns).spawn().await.unwrap();
    dns.hosts("node.test.", ips(&["127.0.0.1"]));
    let port = seed.local_addr().port();
    let gone = (1..5).map(|priority| (priority, "gone.test.", port));
    dns.services("swim.test.", gone.chain([(5, "node.test.", port)]).collect());
    let other = agent("b", &dns).spawn().await.unwrap();
    assert_eq!(other.join(vec!["srv:swim.test".to_owned()]).await.unwrap(), 1);
}

#[tokio::test]
async fn srv_priorities_beyond_one_lookup_get_their_turn() {
    let dns = Dns::start();
    let seed = agent("a", &dns).spawn().await.unwrap();
    dns.hosts("node.test.", ips(&["127.0.0.1"]));
    let port = seed.local_addr().port();
    // One lookup takes 18 of these 20.
    let target = |priority| if priority < 19 { "gone.test." } else { "node.test." };
    dns.services("swim.test.", (1..=20).map(|it| (it, target(it), port)).collect());
    let other = agent("b", &dns).join(["srv:swim.test"]).spawn().await.unwrap();
    alive(&other, 2).await;
}

#[tokio::test]
async fn isolated_agent_finds_moved_seed_soon() {
    if !has_loopback_hosts() {
        return;
    }
    let dns = Dns::start();
    let first = agent("a", &dns).bind(([127, 0, 0, 2], 0).into()).spawn().await.unwrap();
    let port = first.local_addr().port();
    dns.hosts("seed.test.", ips(&["127.0.0.2"]));
    let other = agent("b", &dns).join([format!("seed.test:{port}")]).spawn().await.unwrap();
    alive(&other, 2).await;
    first.abort().await;
    dns.hosts("seed.test.", ips(&["127.0.0.3"]));
    let moved = agent("c", &dns).bind(([127, 0, 0, 3], port).into()).spawn().await.unwrap();
    let started = Instant::now();
    alive(&moved, 2).await;
    // A node with members resolves its seeds once a minute.
    assert!(started.elapsed() < Duration::from_secs(40), "{:?}", started.elapsed());
}

/// Returns true in a process with the search domain `lab.test` and a hosts file of its own. At
/// first, the test starts itself again as such a process.
fn enter_own_files() -> bool {
    let folder = tempfile::tempdir().expect("a folder");
    for (file, text) in [
        ("resolv.conf", "search lab.test\nnameserver 127.0.0.1\noptions ndots:5\n"),
        ("hosts", "127.0.0.1 localhost listed.test\n127.0.0.9 both.test\n"),
    ] {
        std::fs::write(folder.path().join(file), text).expect("the file can be written");
    }
    let mounts = "mount --bind resolv.conf /etc/resolv.conf && mount --bind hosts /etc/hosts";
    namespace::enter("--mount", folder.path(), mounts)
}

/// Checks that an agent joins another one through this host name.
async fn check_host(name: &str, dns: Option<&Dns>) {
    let builder = |name: &str| match dns {
        Some(dns) => agent(name, dns),
        None => Node::builder().name(name).bind(([127, 0, 0, 1], 0).into()),
    };
    let first = builder("a").spawn().await.unwrap();
    let other = builder("b").spawn().await.unwrap();
    let seed = format!("{name}:{}", first.local_addr().port());
    assert_eq!(other.join(vec![seed]).await, Ok(1), "{name}");
}

#[tokio::test]
async fn search_domain_completes_short_names() {
    if enter_own_files() {
        let dns = Dns::start();
        dns.hosts("db.lab.test.", ips(&["127.0.0.1"]));
        check_host("db", Some(&dns)).await;
        dns.hosts("seed.service.test.", ips(&["127.0.0.1"]));
        check_host("seed.service.test", Some(&dns)).await;
        assert!(!dns.has_query_for("seed.service.test.lab.test."), "it is no short name");
    }
}

#[tokio::test]
async fn failure_of_a_search_domain_is_reported() {
    if enter_own_files() {
        let dns = Dns::start();
        dns.fail_ipv4("db.lab.test.");
        let node = agent("a", &dns).spawn().await.unwrap();
        let why = node.join(vec!["db:7946".to_owned()]).await.unwrap_err().to_string();
        assert!(why.contains("the DNS server answers: Server Failure"), "{why}");
    }
}

#[tokio::test]
async fn link_local_server_is_asked_on_its_link() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("resolv.conf"), "nameserver fe80::1%br-lan.7\n").unwrap();
    // Without the interface, the question would take the first link.
    let setup = "mount --bind resolv.conf /etc/resolv.conf && ip link set lo up && \
        ip link add first type veth peer name br-lan.7 && \
        ip addr add fe80::2/64 dev first nodad && ip addr add fe80::1/64 dev br-lan.7 nodad && \
        ip link set first up && ip link set br-lan.7 up";
    if !namespace::enter("-mn", folder.path(), setup) {
        return;
    }
    let dns = Dns::start_at("[::]:53");
    let builder = |name: &str| Node::builder().name(name).bind(([127, 0, 0, 1], 0).into());
    let first = builder("a").spawn().await.unwrap();
    dns.hosts("a.test.", ips(&["127.0.0.1"]));
    dns.services("swim.test.", vec![(1, "a.test.", first.local_addr().port())]);
    let other = builder("b").spawn().await.unwrap();
    assert_eq!(other.join(vec!["srv:swim.test.".to_owned()]).await, Ok(1));
}

#[tokio::test]
async fn dns_server_precedes_hosts_file() {
    if enter_own_files() {
        let dns = Dns::start();
        dns.hosts("both.test.", ips(&["127.0.0.1"]));
        check_host("both.test", Some(&dns)).await;
        check_host("listed.test", Some(&dns)).await;
        dns.silence();
        until_quick(async || check_host("listed.test", Some(&dns)).await).await;
    }
}

#[tokio::test]
async fn host_names_may_end_with_a_dot() {
    if enter_own_files() {
        check_host("localhost.", None).await;
        check_host("listed.test.", None).await;
        let dns = Dns::start();
        dns.hosts("a.test.", ips(&["127.0.0.1"]));
        check_host("a.test.", Some(&dns)).await;
    }
}

#[tokio::test]
async fn changed_dns_record_is_looked_up_again() {
    if !has_loopback_hosts() {
        return;
    }
    let dns = Dns::start();
    let first = agent("a", &dns).spawn().await.unwrap();
    let seed = format!("seed.test:{}", first.local_addr().port());
    let other = agent("b", &dns).join([seed]).spawn().await.unwrap();
    let mut asked = Instant::now();
    while other.info().await.unwrap().join_attempts.is_none_or(|attempts| attempts < 2) {
        assert!(asked.elapsed() < TIMEOUT, "it tries again");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // No agent listens there.
    dns.hosts("seed.test.", ips(&["127.0.0.9"]));
    let before = dns.asked();
    asked = Instant::now();
    while dns.asked() < before + 4 {
        assert!(asked.elapsed() < TIMEOUT, "it looks the name up again");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    dns.hosts("seed.test.", ips(&["127.0.0.1"]));
    alive(&other, 2).await;
    assert_eq!(other.info().await.unwrap().join_attempts, None);
}

#[tokio::test]
async fn dns_failure_is_reported_in_one_line() {
    let dns = Dns::start();
    dns.hosts("a.test.", ips(&["127.0.0.1"]));
    let agent_alone = agent("a", &dns).spawn().await.unwrap();
    let why =
        async |seed: &str| agent_alone.join(vec![seed.to_owned()]).await.unwrap_err().to_string();
    for seed in ["srv:none.test", "none.test:7946"] {
        let text = why(seed).await;
        assert!(text.contains(seed) && text.contains("no such name"), "{text}");
    }
    // Without the final dot, the search domains of this machine would be asked too.
    let text = why("srv:a.test.").await;
    assert!(text.contains("srv:a.test.") && text.contains("no such record"), "{text}");
    dns.services("swim.test.", vec![(1, "gone.test.", 1)]);
    let text = why("srv:swim.test").await;
    assert!(text.contains("gone.test.: no such name"), "{text}");
    dns.services("forged.test.", vec![(1, "x\nWARN forged.test.", 1)]);
    let text = why("srv:forged.test").await;
    assert!(text.contains("no such name") && !text.contains('\n'), "{text}");
    dns.silence();
    let started = Instant::now();
    let text = why("srv:swim.test").await;
    assert!(text.contains("does not answer") || text.contains("no answer within"), "{text}");
    assert!(!text.contains('\n') && started.elapsed() < Duration::from_secs(30), "{text}");
}

#[tokio::test]
async fn silent_dns_server_does_not_prevent_start() {
    let dns = Dns::start();
    dns.silence();
    let agent = agent("a", &dns).bind(([0, 0, 0, 0], 0).into()).join(["seed.test:1"]);
    let agent = agent.allow_plaintext(true);
    let started =
        tokio::time::timeout(Duration::from_secs(30), agent.spawn()).await.expect("in time");
    match started {
        Ok(agent) => assert!(!agent.advertise_addr().ip().is_unspecified()),
        // The machine has no network.
        Err(error) => assert!(matches!(error, SpawnError::NoAddress { .. }), "{error}"),
    }
}

/// Returns seeds whose names the server does not answer for. One after another, each lookup would
/// take five seconds.
fn dead(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("dead-{number}.test:7946")).collect()
}

#[tokio::test]
async fn unresolvable_names_do_not_delay_other_seeds() {
    let dns = Dns::start();
    dns.silence();
    let first = agent("a", &dns).spawn().await.unwrap();
    let mut seeds = dead(8);
    seeds.push(first.local_addr().to_string());
    let started = Instant::now();
    let other = agent("b", &dns).join(seeds).spawn().await.unwrap();
    alive(&other, 2).await;
    assert!(started.elapsed() < Duration::from_secs(20), "{:?}", started.elapsed());
    assert!(other.info().await.unwrap().joined);
}

#[tokio::test]
async fn manual_join_resolves_all_names_concurrently() {
    let dns = Dns::start();
    dns.silence();
    let first = agent("a", &dns).spawn().await.unwrap();
    let other = agent("b", &dns).spawn().await.unwrap();
    let mut seeds = dead(8);
    seeds.insert(3, first.local_addr().to_string());
    let started = Instant::now();
    let joined = other.join_all(seeds).await.unwrap();
    assert!(started.elapsed() < Duration::from_secs(25), "{:?}", started.elapsed());
    assert_eq!(joined.answered, 1);
    let silent: Vec<_> = joined.unanswered.iter().map(|seed| seed.address.as_str()).collect();
    assert_eq!(silent, dead(8), "unanswered seeds are listed in order");
    for seed in &joined.unanswered {
        assert!(seed.why.contains("its name cannot be resolved"), "{}", seed.why);
    }
}

#[tokio::test]
async fn clusters_merge_when_their_seed_names_appear() {
    let dns = Dns::start();
    let mut groups = Vec::new();
    for (name, other) in [("left", "right"), ("right", "left")] {
        // The seed of each group is the service of the other group, which does not resolve yet.
        let head = agent(name, &dns).join([format!("srv:{other}.test")]).spawn().await.unwrap();
        let seed = head.local_addr().to_string();
        let tail = agent(&format!("{name}-2"), &dns).join([seed]).spawn().await.unwrap();
        alive(&head, 2).await;
        alive(&tail, 2).await;
        groups.push((name, head, tail));
    }
    dns.hosts("node.test.", ips(&["127.0.0.1"]));
    for (name, head, _) in &groups {
        let port = head.local_addr().port();
        dns.services(&format!("{name}.test."), vec![(1, "node.test.", port)]);
    }
    for (_, head, tail) in &groups {
        alive(head, 4).await;
        alive(tail, 4).await;
    }
}

#[tokio::test]
async fn clusters_merge_when_srv_record_gains_a_target() {
    let dns = Dns::start();
    dns.hosts("node.test.", ips(&["127.0.0.1"]));
    let left = agent("left", &dns).spawn().await.unwrap();
    let right = agent("right", &dns).spawn().await.unwrap();
    let port = |agent: &Node| agent.local_addr().port();
    dns.services("swim.test.", vec![(1, "node.test.", port(&left))]);
    let knows = agent("left-2", &dns).join(["srv:swim.test"]).spawn().await.unwrap();
    alive(&knows, 2).await;
    let both = vec![(1, "node.test.", port(&left)), (1, "node.test.", port(&right))];
    dns.services("swim.test.", both);
    // A node with members resolves its seeds once a minute. The test skips that minute.
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(60)).await;
    tokio::time::resume();
    for agent in [&left, &knows, &right] {
        alive(agent, 3).await;
    }
}
