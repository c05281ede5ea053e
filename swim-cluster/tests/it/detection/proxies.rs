//! Watches through a proxy are no evidence of a crash.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use swim_cluster::diagnostics::WatchState;
use swim_cluster::{MemberState, Options};
use swim_transport::{Hooked, Hooks, Network, Transport};
use tokio::time::sleep;

use crate::support::{addr, builder, over, state};

const SECOND: Duration = Duration::from_secs(1);

/// All inbound streams come from this IP.
struct Proxy(IpAddr);

impl<T: Transport> Hooks<T> for Proxy {
    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        let (stream, from) = inner.accept().await?;
        Ok((stream, (self.0, from.port()).into()))
    }
}

#[tokio::test(start_paused = true)]
async fn member_behind_a_proxy_gets_the_pause() {
    let options = || Options { seed: Some(1), ..Options::lan() };
    for source in [Ipv4Addr::LOCALHOST.into(), addr(4).ip()] {
        let (network, mut others) = (Network::new(), Vec::new());
        for number in 1..=3 {
            others.push(builder(&network, number).options(options()).spawn().await.unwrap());
        }
        let transport = Hooked::new(network.bind(addr(4)).unwrap(), Proxy(source));
        let proxied = over(transport, 4).options(options()).spawn().await.unwrap();
        sleep(15 * SECOND).await;
        let watch = proxied.info().await.unwrap().watch;
        assert_eq!(watch, WatchState::Indirect(source));
        assert!(watch.to_string().contains(&source.to_string()));

        proxied.abort().await;
        sleep(4 * SECOND).await;
        assert!(others.iter().all(|node| node.members().live_count() == 4));
        state(&others[0], "n4", MemberState::Dead).await;
    }
}

/// All inbound streams keep their source, and show a proxy.
struct Transparent;

impl<T: Transport> Hooks<T> for Transparent {
    fn is_proxied(&self, _: &T, _: SocketAddr) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn proxy_that_keeps_the_source_gets_no_watch() {
    let network = Network::new();
    let _other = builder(&network, 1).spawn().await.unwrap();
    let transport = Hooked::new(network.bind(addr(2)).unwrap(), Transparent);
    let proxied = over(transport, 2).spawn().await.unwrap();
    sleep(15 * SECOND).await;
    assert_eq!(proxied.info().await.unwrap().watch, WatchState::Indirect(addr(1).ip()));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn remote_peer_at_loopback_shows_a_proxy() {
    let setup = "ip link set lo up && ip address add 10.0.0.1/24 dev lo";
    if !crate::support::namespace::enter("--net", "/".as_ref(), setup) {
        return;
    }
    let (host, loopback) = (Ipv4Addr::new(10, 0, 0, 1), Ipv4Addr::LOCALHOST);
    let transport = swim_transport::NetTransport::bind((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
    for (from, to, is_proxied) in
        [(host, loopback, true), (host, host, false), (loopback, loopback, false)]
    {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind((from, 0).into()).unwrap();
        let _opened = socket.connect((to, transport.local_addr().port()).into()).await.unwrap();
        let (_accepted, peer) = transport.accept().await.unwrap();
        assert_eq!(transport.is_proxied(peer), is_proxied, "{from} to {to}");
    }
}
