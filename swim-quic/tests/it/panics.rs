//! Panics of the transport under QUIC, and the stop of a node. Virtual time.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::{Node, Options};
use swim_quic::{Mode, QuicTransport};
use swim_transport::{Hooked, Hooks, Network, Transport};
use tokio::time::sleep;

use crate::nodes::{addr, node};
use crate::support::Authority;

/// Panics once in the hook whose name it holds.
#[derive(Clone, Default)]
struct Trap(Arc<Mutex<&'static str>>);

impl Trap {
    fn arm(&self, hook: &'static str) {
        *self.0.lock().unwrap() = hook;
    }

    fn pass(&self, hook: &str) {
        if *self.0.lock().unwrap() == hook {
            self.arm("");
            panic!("in {hook}");
        }
    }
}

impl<T: Transport> Hooks<T> for Trap {
    fn send(&self, inner: &T, from: Option<IpAddr>, to: SocketAddr, data: &[u8]) -> io::Result<()> {
        self.pass("send");
        inner.send_from(from, to, data)
    }

    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        inner.recv_with_destination(buf).await.inspect(|_| self.pass("receive"))
    }

    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        inner.accept().await.inspect(|_| self.pass("accept"))
    }
}

#[tokio::test(start_paused = true)]
async fn node_survives_panics_and_frees_its_address() {
    let (network, authority, trap) = (Network::new(), Authority::new(), Trap::default());
    let first = node(&network, &authority, 1, Mode::Require).await;
    let inner = Hooked::new(network.bind(addr(2)).unwrap(), trap.clone());
    let second = Node::builder()
        .name("n2")
        .transport(QuicTransport::over(inner, authority.identity("n2"), Mode::Require))
        .options(Options { seed: Some(2), ..Options::lan() })
        .join([addr(1).to_string()]);
    let second = second.spawn().await.unwrap();
    second.handle_requests("store", async |_| Ok(Vec::new()));

    for hook in ["accept", "send", "receive"] {
        trap.arm(hook);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(*trap.0.lock().unwrap(), "", "{hook} has panicked");
        first.request("n2", "store", [0; 9_000]).await.expect(hook);
    }
    second.abort().await;
    network.bind(addr(2)).expect("a free address");
}
