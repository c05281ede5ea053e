//! A transport that validates addresses and authenticates names.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::BytesMut;
use swim_transport::{Connector, Hooked, Hooks, MemoryTransport, Network, Transport};

use super::addr;

/// Bytes of a signature with its certificate.
pub(crate) const SIGNATURE_LEN: usize = 450;

/// Returns a signature that names its author and has a hash of the text.
pub(crate) fn sign_as(author: &str, text: &[u8]) -> Vec<u8> {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    let mut signature = author.as_bytes().to_vec();
    signature.push(0);
    signature.extend(hasher.finish().to_be_bytes());
    signature.resize(SIGNATURE_LEN, 0);
    signature
}

/// Connects an agent to the in-memory network, and reports what QUIC with certificates would.
pub(crate) type Identifying = Hooked<MemoryTransport, Identities>;

pub(crate) struct Identities {
    /// Whether peers from which a datagram came are reported as validated.
    validates: bool,
    /// Whether peers have proved names.
    authenticates: bool,
    /// Whether a connection is closed once this transport was asked whether it is validated.
    pub(crate) closes: AtomicBool,
    /// The name of each connected peer. By default, the peer at `addr(number)` has `n<number>`.
    names: Mutex<HashMap<SocketAddr, String>>,
    /// Number of signatures that were verified.
    pub(crate) checks: AtomicUsize,
}

pub(crate) fn identifying(
    network: &Network,
    number: u8,
    validates: bool,
    authenticates: bool,
) -> Identifying {
    let identities = Identities {
        validates,
        authenticates,
        closes: AtomicBool::new(false),
        names: Mutex::default(),
        checks: AtomicUsize::new(0),
    };
    Hooked::new(network.bind(addr(number)).expect("a free address"), identities)
}

impl Identities {
    fn names(&self) -> MutexGuard<'_, HashMap<SocketAddr, String>> {
        self.names.lock().expect("no panic")
    }

    fn add(&self, peer: SocketAddr) {
        let SocketAddr::V4(address) = peer else { return };
        self.names().entry(peer).or_insert_with(|| format!("n{}", address.ip().octets()[3]));
    }

    /// Connects a peer that has proved this name.
    pub(crate) fn connect_as(&self, name: &str, peer: SocketAddr) {
        self.names().insert(peer, name.to_owned());
    }
}

impl<T: Transport> Hooks<T> for Identities {
    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        let (from, destination) = inner.recv_with_destination(buf).await?;
        self.add(from);
        Ok((from, destination))
    }

    async fn connect(&self, inner: &mut Connector<'_, T>, to: SocketAddr) -> io::Result<T::Stream> {
        let stream = inner.connect(to).await?;
        self.add(to);
        Ok(stream)
    }

    async fn accept(&self, inner: &T) -> io::Result<(T::Stream, SocketAddr)> {
        let (stream, from) = inner.accept().await?;
        self.add(from);
        Ok((stream, from))
    }

    /// The streams of QUIC do not end with their process.
    fn reports_crashes(&self, _: &T) -> bool {
        false
    }

    fn has_validated(&self, _: &T, peer: SocketAddr) -> bool {
        let is_connected = self.names().contains_key(&peer);
        if self.closes.load(Relaxed) {
            self.names().remove(&peer);
        }
        self.validates && is_connected
    }

    fn authenticated_names(&self, _: &T, peer: SocketAddr) -> Option<Arc<[String]>> {
        let name = self.names().get(&peer).cloned();
        self.authenticates.then(|| name.into_iter().collect())
    }

    fn sign(&self, inner: &T, text: &[u8]) -> Option<Vec<u8>> {
        let SocketAddr::V4(address) = inner.local_addr() else { return None };
        self.authenticates.then(|| sign_as(&format!("n{}", address.ip().octets()[3]), text))
    }

    fn verify(&self, _: &T, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        self.checks.fetch_add(1, Relaxed);
        let end = signature.iter().position(|byte| *byte == 0)?;
        let author = std::str::from_utf8(&signature[..end]).ok()?;
        (signature == sign_as(author, text)).then(|| [author.to_owned()].into())
    }
}
