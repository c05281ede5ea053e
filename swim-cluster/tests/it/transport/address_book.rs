//! The manual's recipe for peers that have a key instead of an IP address. Virtual time.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use bytes::BytesMut;
use swim_cluster::conformance;
use swim_transport::{Connector, Hooked, Hooks, Network, Transport};

fn address_of(key: &str) -> SocketAddr {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(key);
    (Ipv6Addr::from(0xfd << 120 | u128::from(hash) << 56), 7946).into()
}

/// The addresses whose keys a node knows. It reaches no others.
#[derive(Clone, Default)]
struct AddressBook(Arc<Mutex<HashSet<SocketAddr>>>);

impl AddressBook {
    fn add(&self, peer: SocketAddr) {
        self.0.lock().unwrap().insert(peer);
    }

    fn look_up(&self, peer: SocketAddr) -> io::Result<SocketAddr> {
        self.0.lock().unwrap().get(&peer).copied().ok_or(io::ErrorKind::HostUnreachable.into())
    }
}

impl<T: Transport> Hooks<T> for AddressBook {
    fn send(&self, inner: &T, _: Option<IpAddr>, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        inner.send_to(self.look_up(to)?, bytes)
    }

    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        inner.connect(self.look_up(to)?).await
    }

    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        inner.recv_with_destination(buf).await.inspect(|(from, _)| self.add(*from))
    }

    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        inner.accept().await.inspect(|(_, from)| self.add(*from))
    }
}

#[tokio::test(start_paused = true)]
async fn admit_fills_an_address_book() {
    let network = Network::new();
    let report = conformance::run_with(async |number, builder| {
        let (key, book) = (format!("key-{number}"), AddressBook::default());
        book.add(address_of("key-1"));
        let transport = Hooked::new(network.bind(address_of(&key))?, book.clone());
        let builder = builder.metadata([("key", key)]).admit(move |newcomer| {
            let address = newcomer.metadata.get("key").map(|key| address_of(key));
            book.add(address.filter(|it| *it == newcomer.address).ok_or("a wrong key")?);
            Ok(())
        });
        Ok(builder.transport(transport).spawn().await?)
    });
    report.await.assert_passed();
}
