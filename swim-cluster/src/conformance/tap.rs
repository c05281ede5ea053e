//! Records the datagrams of a node, and sends test datagrams over its transport.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::BytesMut;
use swim_transport::{Hooked, Hooks, Transport};
use swim_wire::{Codec as _, ProtobufCodec};

use crate::builder::NodeBuilder;
use crate::error::SpawnError;
use crate::node::Node;
use crate::util::lock;

/// The start of each test datagram. It begins like a packet of a node, because a transport may
/// share its port with another protocol.
pub(super) fn mark() -> Vec<u8> {
    let mut mark = BytesMut::new();
    ProtobufCodec::new("swim").expect("a valid name").start(&mut mark);
    mark.extend_from_slice(b"\0test");
    mark.into()
}

/// The distinct datagrams that have passed a transport.
#[derive(Default)]
pub(super) struct Traffic {
    pub(super) sent: BTreeSet<Vec<u8>>,
    /// With the source that the transport has reported.
    pub(super) received: BTreeSet<(Vec<u8>, SocketAddr)>,
}

/// Calls the same methods as a node does, and keeps test datagrams from the node.
struct Recorder {
    traffic: Arc<Mutex<Traffic>>,
    mark: Vec<u8>,
}

impl<T: Transport> Hooks<T> for Recorder {
    fn send(&self, inner: &T, _: Option<IpAddr>, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        lock(&self.traffic).sent.insert(bytes.to_vec());
        inner.send_to(to, bytes)
    }

    async fn receive(
        &self,
        inner: &T,
        buf: &mut BytesMut,
    ) -> io::Result<(SocketAddr, Option<IpAddr>)> {
        loop {
            let source = inner.recv_from(buf).await?;
            lock(&self.traffic).received.insert((buf.to_vec(), source));
            if !buf.starts_with(&self.mark) {
                return Ok((source, None));
            }
        }
    }
}

type SendTo = Box<dyn Fn(SocketAddr, &[u8]) + Send + Sync>;

/// Access to the datagrams of one run of a node.
pub(super) struct Tap {
    pub(super) name: String,
    pub(super) address: SocketAddr,
    pub(super) max_datagram: usize,
    traffic: Arc<Mutex<Traffic>>,
    send_to: SendTo,
}

impl Tap {
    /// Starts a node on `transport`.
    pub(super) async fn spawn(
        builder: NodeBuilder,
        transport: impl Transport,
    ) -> Result<(Node, Self), SpawnError> {
        let (traffic, max_datagram) = (Arc::default(), transport.max_datagram());
        let recorder = Recorder { traffic: Arc::clone(&traffic), mark: mark() };
        let transport = Arc::new(Hooked::new(transport, recorder));
        // The crash of the node must drop its transport.
        let weak = Arc::downgrade(&transport);
        let send_to: SendTo = Box::new(move |to, datagram| {
            // An error shows as a loss.
            let _ = weak.upgrade().map(|transport| transport.send_to(to, datagram));
        });
        let node = builder.transport(transport).spawn().await?;
        let (name, address) = (node.name().to_owned(), node.advertise_addr());
        Ok((node, Self { name, address, max_datagram, traffic, send_to }))
    }

    pub(super) fn send_to(&self, to: SocketAddr, datagram: &[u8]) {
        (self.send_to)(to, datagram);
    }

    pub(super) fn traffic(&self) -> MutexGuard<'_, Traffic> {
        lock(&self.traffic)
    }
}
