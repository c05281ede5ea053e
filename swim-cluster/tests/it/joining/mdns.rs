//! Tests of discovery by multicast DNS, on loopback.
#![cfg(feature = "mdns")]

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use crate::support::skip::{has_loopback_hosts, skipped};
use swim_cluster::{Node, NodeBuilder, SpawnError};
use swim_core::{MemberState, Options};

const TIMEOUT: Duration = Duration::from_secs(120);

fn agent(name: &str, ip: [u8; 4]) -> NodeBuilder {
    Node::builder().name(name).bind((ip, 0).into()).options(Options::local())
}

/// Returns a service name that no other run of these tests announces.
fn group(what: &str) -> String {
    format!("{what}-{}", std::process::id())
}

async fn alive(agent: &Node, count: usize) {
    let mut watch = agent.watch();
    let wanted = watch.wait_for(|members| members.count(MemberState::Alive) == count);
    tokio::time::timeout(TIMEOUT, wanted).await.expect("all members in time").expect("running");
}

async fn until(is_so: impl AsyncFn() -> bool) {
    let wait = async {
        while !is_so().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect("in time");
}

/// Returns whether the loopback of Linux carries multicast, which some sandboxes forbid.
fn can_multicast() -> bool {
    if !cfg!(target_os = "linux") {
        skipped("it needs the interface `lo` of Linux");
        return false;
    }
    let group = std::net::Ipv4Addr::new(224, 0, 0, 251);
    let tried = || {
        let socket = UdpSocket::bind("0.0.0.0:0")?;
        socket.join_multicast_v4(&group, &[127, 0, 0, 1].into())?;
        socket.set_read_timeout(Some(Duration::from_secs(5)))?;
        let to: SocketAddr = (group, socket.local_addr()?.port()).into();
        UdpSocket::bind("127.0.0.1:0")?.send_to(b"x", to)?;
        socket.recv(&mut [0])
    };
    let tried = tried();
    if let Err(error) = &tried {
        skipped(&format!("loopback carries no multicast here ({error})"));
    }
    tried.is_ok() && has_loopback_hosts()
}

#[tokio::test]
async fn agents_with_one_service_name_join_each_other() {
    if !can_multicast() {
        return;
    }
    let (lab, other) = (group("lab"), group("other"));
    // Both start at once, so neither is announced when the other looks first.
    let a = agent("a", [127, 64, 1, 1]).discover(&lab).spawn().await.unwrap();
    let b = agent("b", [127, 64, 1, 2]).discover(&lab).discover_interface("lo").spawn().await;
    let b = b.unwrap();
    let ungrouped = agent("s", [127, 64, 1, 3]).discover(&other).spawn().await.unwrap();
    alive(&a, 2).await;
    alive(&b, 2).await;
    // An agent that announces nothing can join through those that do.
    let c = agent("c", [127, 64, 1, 4]).join([format!("mdns:{lab}")]).spawn().await.unwrap();
    alive(&c, 3).await;
    // No other agent has its service name, so it starts a cluster of its own.
    until(async || ungrouped.info().await.unwrap().join_attempts.is_none()).await;
    assert_eq!(ungrouped.members().len(), 1, "another service name");
    // An agent that has left is no longer announced.
    for agent in [&a, &b] {
        agent.leave().await.unwrap();
    }
    let error = ungrouped.join(vec![format!("mdns:{lab}")]).await.unwrap_err().to_string();
    assert!(error.contains(&lab) && error.contains("no node announces this name on lo"), "{error}");
}

#[tokio::test]
async fn unanswered_announcement_is_tried_again() {
    if !can_multicast() {
        return;
    }
    let lab = group("late");
    // The announced agent belongs to another cluster and does not answer.
    let foreign = agent("foreign", [127, 64, 2, 1]).cluster("elsewhere").discover(&lab);
    let foreign = foreign.spawn().await.unwrap();
    let port = foreign.local_addr().port();
    let b = agent("b", [127, 64, 2, 2]).join([format!("mdns:{lab}")]).spawn().await.unwrap();
    until(async || b.info().await.unwrap().join_attempts > Some(0)).await;
    foreign.abort().await;
    let back = Node::builder().name("a").bind(([127, 64, 2, 1], port).into());
    let _back = back.options(Options::local()).discover(&lab).spawn().await.unwrap();
    alive(&b, 2).await;
}

#[tokio::test]
async fn announced_address_outside_allowed_networks_is_ignored() {
    if !can_multicast() {
        return;
    }
    let lab = group("outside");
    let allowed = ["127.40.6.0/24".parse().unwrap()];
    let near = agent("near", [127, 40, 6, 1]).allow(allowed).discover(&lab).spawn().await.unwrap();
    let far = agent("far", [127, 40, 7, 1]).discover(&lab).spawn().await.unwrap();
    // `far` tries to join and is rejected.
    until(async || near.info().await.unwrap().counters.refused_address > 0).await;
    let other = agent("other", [127, 40, 6, 2]).discover(&lab).spawn().await.unwrap();
    alive(&near, 2).await;
    alive(&other, 3).await;
    let info = near.info().await.unwrap();
    assert_eq!((info.counts.alive, info.counters.sends_refused), (2, 0));
    drop(far);
}

#[tokio::test]
async fn invalid_service_name_or_interface_is_an_error() {
    for name in ["", "two words", "a.b", "n\u{f6}", "\n", &"n".repeat(64)] {
        let error = agent("a", [127, 0, 0, 1]).discover(name).spawn().await.unwrap_err();
        assert!(matches!(error, SpawnError::Discover { .. }), "{error}");
        assert!(error.to_string().contains("1 to 63 letters"), "{error}");
    }
    let builder = agent("a", [127, 0, 0, 1]).discover("lab").discover_interface("no such");
    let error = builder.spawn().await.unwrap_err().to_string();
    assert!(error.contains("\"no such\"") && error.contains("`discover`"), "{error}");
}
