//! The main loop of a program that has moved from foca: one UDP socket, one timer, and a map of
//! the peers. It runs until you end it. `docs/tasks/moving-from-foca.md` explains it.
//!
//! ```sh
//! cargo run --example from_foca -- a 127.0.0.1:7950 127.0.0.1:7951
//! cargo run --example from_foca -- b 127.0.0.1:7951 127.0.0.1:7950
//! ```
//!
//! Give the first member seeds too, or it may not rejoin after a restart.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant, UNIX_EPOCH};

use swim_core::{GossipAction, GossipProtocol, MemberId, Options};
use swim_wire::{Codec, Packer, Packet, ProtobufCodec};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const MAX_DATAGRAM: usize = 1_232;
/// Without streams, an event must fit into one datagram with its headers. A longer one would be
/// lost, and delay the events after it.
pub(crate) const EVENT_LIMIT: usize = MAX_DATAGRAM - 256;
/// A socket accepts no timeout of zero.
const MIN_WAIT: Duration = Duration::from_millis(1);

fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [name, address, seeds @ ..] = &arguments[..] else {
        return Err("usage: from_foca NAME IP:PORT [SEED...]".into());
    };
    let seeds = seeds.iter().map(|seed| Ok(seed.parse()?)).collect::<Result<_>>()?;
    // This socket also sends, because members answer to the source of a datagram.
    let socket = UdpSocket::bind(address)?;
    let mut driver =
        Driver::new(name, socket.local_addr()?, UNIX_EPOCH.elapsed()?, Options::lan())?;
    let mut buffer = vec![0; 65_536];
    let mut actions = driver.core.bootstrap(seeds);
    loop {
        for packet in driver.datagrams(&actions) {
            // A datagram that cannot be sent counts as lost.
            let _ = socket.send_to(&packet.bytes, packet.to);
        }
        driver.notify(&actions, |notification| println!("{notification:?}"));
        let wait = driver.core.next_timeout().map(|due| (due - Instant::now()).max(MIN_WAIT));
        socket.set_read_timeout(wait)?;
        actions = match socket.recv_from(&mut buffer) {
            Ok((len, from)) => driver.handle_datagram(from, &buffer[..len]),
            // A timeout, or the report of a closed port on Windows.
            Err(_) => Vec::new(),
        };
        actions.extend(driver.core.handle_timeout(Instant::now()));
    }
}

/// The counterpart of foca's `Notification`.
#[derive(Debug, PartialEq)]
pub(crate) enum Notification {
    MemberUp(MemberId, SocketAddr),
    MemberMoved(MemberId, SocketAddr),
    MemberDown(MemberId),
    /// Nothing arrives. The peers may all be gone, although no `MemberDown` says so.
    Isolated,
    Reconnected,
}

/// The core, and the state that the application was last notified of.
pub(crate) struct Driver {
    pub(crate) core: GossipProtocol,
    codec: ProtobufCodec,
    peers: BTreeMap<MemberId, SocketAddr>,
    is_isolated: bool,
}

impl Driver {
    /// The other members recognize a restart by `now`, the time since the Unix epoch.
    pub(crate) fn new(
        name: &str,
        address: SocketAddr,
        now: Duration,
        options: Options,
    ) -> Result<Self> {
        if address.ip().to_canonical().is_unspecified() {
            return Err(
                format!("other hosts cannot send to {address}: use an IP of this host").into()
            );
        }
        // A new address causes an `Event`, but no `MembershipChange`.
        let options = Options { events: true, event_limit: EVENT_LIMIT, ..options };
        let core = GossipProtocol::builder(name.into(), address)
            .unix_time(now)
            .options(options)
            .build()?;
        let codec = ProtobufCodec::new("swim")?;
        Ok(Self { core, codec, peers: BTreeMap::new(), is_isolated: false })
    }

    /// Passes the messages of a datagram to the core. An invalid datagram has none.
    pub(crate) fn handle_datagram(&mut self, from: SocketAddr, bytes: &[u8]) -> Vec<GossipAction> {
        let mut messages = Vec::new();
        let _ = self.codec.decode(bytes, &mut messages);
        messages.into_iter().flat_map(|message| self.core.handle_message(from, message)).collect()
    }

    /// Returns the datagrams to send.
    pub(crate) fn datagrams(&self, actions: &[GossipAction]) -> Vec<Packet> {
        let mut packets = Packer::new(&self.codec, MAX_DATAGRAM).without_streams().pack(actions);
        packets.retain(|packet| !packet.by_stream);
        packets
    }

    /// Reports the changes. Call it after each input, even if that has caused no action.
    pub(crate) fn notify(&mut self, actions: &[GossipAction], mut each: impl FnMut(Notification)) {
        if self.is_isolated != self.core.is_isolated() {
            self.is_isolated = !self.is_isolated;
            each(if self.is_isolated { Notification::Isolated } else { Notification::Reconnected });
        }
        for action in actions {
            let GossipAction::Event(event) = action else { continue };
            let (name, address) = (event.member.clone(), event.address);
            if name == self.core.local_member().id {
                continue;
            }
            if event.state.is_some_and(|state| state.is_live()) {
                match self.peers.insert(name.clone(), address) {
                    None => each(Notification::MemberUp(name, address)),
                    Some(old) if old != address => each(Notification::MemberMoved(name, address)),
                    Some(_) => {}
                }
            } else if self.peers.remove(&name).is_some() {
                each(Notification::MemberDown(name));
            }
        }
    }
}
