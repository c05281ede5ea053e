//! Watches through a proxy are no evidence of a crash. Virtual time.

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
