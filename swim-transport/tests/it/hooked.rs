//! All traffic of a wrapped transport passes its hooks.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;

use bytes::BytesMut;
use swim_transport::{Connector, Hooked, Hooks, Network, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

fn addr(last: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, last], 7946))
}

#[derive(Default)]
struct Calls(Mutex<Vec<&'static str>>);

impl<T: Transport> Hooks<T> for Calls {
    fn send(
        &self,
        inner: &T,
        from: Option<IpAddr>,
        to: SocketAddr,
        datagram: &[u8],
    ) -> io::Result<()> {
        self.0.lock().unwrap().push("send");
        inner.send_from(from, to, datagram)
    }

    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        self.0.lock().unwrap().push("receive");
        inner.recv_with_destination(buf).await
    }

    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        self.0.lock().unwrap().push("connect");
        inner.connect(to).await
    }

    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        self.0.lock().unwrap().push("accept");
        inner.accept().await
    }
}

#[tokio::test(start_paused = true)]
async fn each_method_with_traffic_passes_a_hook() {
    let hooked = Hooked::new(Network::new().bind(addr(1)).unwrap(), Calls::default());
    hooked.send_to(addr(1), b"one").unwrap();
    hooked.send_from(None, addr(1), b"two").unwrap();
    hooked.recv_from(&mut BytesMut::new()).await.unwrap();
    hooked.recv_with_destination(&mut BytesMut::new()).await.unwrap();
    hooked.connect(addr(1)).await.unwrap();
    assert_eq!(hooked.open_watch(addr(1)).await.unwrap_err().kind(), io::ErrorKind::Unsupported);
    hooked.accept().await.unwrap();
    let calls = hooked.hooks().0.lock().unwrap();
    assert_eq!(*calls, ["send", "send", "receive", "receive", "connect", "connect", "accept"]);
}

#[tokio::test(start_paused = true)]
async fn opened_and_accepted_streams_are_mapped() {
    let network = Network::new();
    let [a, b] = [1, 2].map(|last| {
        Hooked::new(network.bind(addr(last)).unwrap(), ()).map_streams(|stream, peer| {
            let (reader, writer) = tokio::io::split(stream);
            tokio::io::join(io::Cursor::new(peer.to_string()).chain(reader), writer)
        })
    });
    let mut streams = [a.connect(addr(2)).await.unwrap(), b.accept().await.unwrap().0];
    for stream in &mut streams {
        stream.shutdown().await.unwrap();
    }
    for (mut stream, peer) in streams.into_iter().zip([addr(2), addr(1)]) {
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, peer.to_string());
    }
}
