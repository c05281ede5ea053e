//! A node stops completely after a panic of its transport. Virtual time.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use swim_cluster::Stopped;
use swim_transport::{Hooked, Hooks, Network, Transport};
use tokio::time::timeout;

use crate::membership::state::unused_dir;
use crate::support::{addr, alive, over, spawn};

const MINUTE: Duration = Duration::from_secs(60);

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
async fn panic_in_hook_frees_address_and_directory() {
    for hook in ["send", "receive", "accept"] {
        let (network, trap) = (Network::new(), Trap::default());
        let directory = unused_dir(&format!("panic-in-{hook}"));
        let start = || {
            let transport = Hooked::new(network.bind(addr(2)).unwrap(), trap.clone());
            over(transport, 2).data_dir(&directory).spawn()
        };
        let (first, node) = (spawn(&network, 1).await, start().await.unwrap());
        alive(&first, 2).await;
        let mut events = node.events();

        trap.arm(hook);
        let _ = first.request("n2", "store", [0; 9_000]).await;
        timeout(MINUTE, node.stopped()).await.expect(hook);
        while events.next().await.is_some() {}
        assert_eq!(node.leave().await, Err(Stopped));
        alive(&start().await.unwrap(), 2).await;
    }
}

#[cfg(feature = "kv")]
#[tokio::test(start_paused = true)]
async fn panic_in_replication_stops_the_node() {
    let node = spawn(&Network::new(), 1).await;
    let called = node.with_extension(|_: &mut swim_kv::Replicator, _| panic!("in a signature"));
    assert_eq!(called.await, Ok(None::<()>));
    timeout(MINUTE, node.stopped()).await.unwrap();
}
