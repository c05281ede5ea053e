//! A node without keys stays on loopback. Each test has a network of its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use swim_cluster::{Node, NodeBuilder, SpawnError};
use swim_transport::{Hooked, Hooks, NetTransport};
use tokio::time::sleep;

use crate::support::{alive, namespace};

const HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

fn enter_network() -> bool {
    let setup = format!("ip link set lo up && ip address add {HOST}/24 dev lo");
    namespace::enter("--net", "/".as_ref(), &setup)
}

fn node(name: &str) -> NodeBuilder {
    Node::builder().name(name)
}

fn on_host() -> SocketAddr {
    (HOST, 0).into()
}

#[tokio::test]
async fn no_way_to_the_network_starts() {
    if !enter_network() {
        return;
    }
    for builder in [
        node("a").bind(on_host()),
        node("a").bind((Ipv4Addr::UNSPECIFIED, 0).into()),
        node("a").bind("[::]:0".parse().unwrap()),
        node("a").bind_interface("lo", 0),
        node("a").bind_network("10.0.0.0/24".parse().unwrap(), 0),
        node("a").join(["10.0.0.2:7946"]),
        // No address is allowed yet, so this one would wait on loopback.
        node("a").join(["10.1.0.2:7946"]).allow(["10.1.0.0/24".parse().unwrap()]),
        node("a").bind(on_host()).allow_plaintext(true).allow_plaintext(false),
    ] {
        let settings = format!("{builder:?}");
        let spawned = builder.spawn().await;
        assert!(matches!(spawned, Err(SpawnError::Plaintext)), "{settings}: {spawned:?}");
    }
}

#[tokio::test]
async fn remembered_member_is_no_way_to_the_network() {
    if !enter_network() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let on_network = |name| node(name).bind(on_host()).allow_plaintext(true);
    let seed = on_network("seed").spawn().await.unwrap();
    let builder = on_network("a").data_dir(folder.path()).join([seed.local_addr().to_string()]);
    let before = builder.spawn().await.unwrap();
    before.joined().await.unwrap();
    before.stop_for_restart().await.unwrap();
    let spawned = node("a").data_dir(folder.path()).spawn().await;
    assert!(matches!(spawned, Err(SpawnError::Plaintext)), "{spawned:?}");
}

#[test]
fn check_names_both_remedies() {
    let error = node("a").bind(on_host()).check().unwrap_err().to_string();
    assert!(error.contains("`seal`") && error.contains("`allow_plaintext`"), "{error}");
    node("a").bind("[::ffff:127.0.0.1]:0".parse().unwrap()).check().unwrap();
}

#[tokio::test]
async fn later_seed_gets_nothing_and_moves_nothing() {
    if !enter_network() {
        return;
    }
    let seed = node("seed").bind(on_host()).allow_plaintext(true).spawn().await.unwrap();
    let seeds = vec![seed.local_addr().to_string()];
    let local = node("local").spawn().await.unwrap();
    let error = local.join(seeds.clone()).await.unwrap_err().to_string();
    assert!(error.contains("restarted with a key or `allow_plaintext`"), "{error}");
    local.set_seeds(seeds.clone()).await.unwrap();

    // The control gets the same seeds later, and joins.
    let open = node("open").bind(on_host()).allow_plaintext(true).spawn().await.unwrap();
    open.set_seeds(seeds).await.unwrap();
    alive(&open, 2).await;
    // A node that may move checks its address twice a second.
    sleep(Duration::from_secs(2)).await;
    assert!(local.local_addr().ip().is_loopback());
    assert_eq!((local.members().len(), seed.members().len()), (1, 2));
}

#[tokio::test]
async fn supplied_udp_transport_stays_on_loopback() {
    if !enter_network() {
        return;
    }
    let udp = || NetTransport::bind(on_host()).unwrap();
    let bind = |address| async move { NetTransport::bind(address) };
    assert!(matches!(node("a").transport(udp()).check(), Err(SpawnError::Plaintext)));
    for spawned in [
        node("a").transport(udp()).spawn().await,
        node("a").transport(Hooked::new(Arc::new(udp()), ())).spawn().await,
        node("a").bind(on_host()).bind_host_transport(bind).spawn().await,
        // This one ignores the address on loopback that it gets.
        node("a").bind_transport(async |_| NetTransport::bind(on_host())).spawn().await,
    ] {
        assert!(matches!(spawned, Err(SpawnError::Plaintext)), "{spawned:?}");
    }
    let seed = node("seed").transport(udp()).allow_plaintext(true).spawn().await.unwrap();
    let local = node("local").bind((Ipv4Addr::LOCALHOST, 0).into()).bind_transport(bind);
    let joined = local.spawn().await.unwrap().join(vec![seed.local_addr().to_string()]).await;
    assert!(joined.unwrap_err().to_string().contains("restarted with a key"));
}

struct Encrypting;

impl Hooks<NetTransport> for Encrypting {
    fn is_plaintext(&self, _: &NetTransport) -> bool {
        false
    }
}

#[tokio::test]
async fn hooks_that_encrypt_need_no_opt_out() {
    if !enter_network() {
        return;
    }
    let transport = Hooked::new(NetTransport::bind(on_host()).unwrap(), Encrypting);
    assert!(node("a").transport(transport).spawn().await.is_ok());
}

#[cfg(feature = "seal")]
#[tokio::test]
async fn key_wins_over_the_opt_out() {
    use swim_cluster::keys::{Keyring, Mode};

    if !enter_network() {
        return;
    }
    let ring = Keyring::new(crate::support::encryption::new_key());
    let sealed = |name| node(name).bind(on_host()).seal(ring.clone(), Mode::Require);
    let seed = sealed("seed").allow_plaintext(true).spawn().await.unwrap();
    let seeds = vec![seed.local_addr().to_string()];
    let plain = node("plain").bind(on_host()).allow_plaintext(true).spawn().await.unwrap();
    let error = plain.join(seeds.clone()).await.unwrap_err().to_string();
    assert!(error.contains("cannot read the packets"), "{error}");
    assert_eq!(sealed("member").spawn().await.unwrap().join(seeds).await, Ok(1));
}
