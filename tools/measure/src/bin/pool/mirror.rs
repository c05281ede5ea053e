//! The sockets of all simulated members.
//!
//! When one of the two agents sends to a simulated member, the other agent receives the packet from
//! that member. So real code answers every comparison and fetch, and each agent receives about as
//! much as a member sends. Only probes and the seed's join are answered here.

use std::collections::HashSet;
use std::io::{self, IoSliceMut, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use bytes::BytesMut;
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use socket2::{Domain, Socket, Type};
use swim_core::GossipMessage::{self, Ack, Held, Nack, Ping, PingReq, SyncRequest};
use swim_core::{Member, MemberId, Reachability, Seq};
use swim_wire::{Codec as _, ExtensionFrame, ProtobufCodec};
use swim_wire::{FRAME_HEADER_LEN, decode_frame_header, encode_frame_header};

use crate::Outcome;

/// The IDs of extensions: the FNV-1a hashes of `swim.kv.v1` and `swim.requests.v1`, and links.
pub(crate) const KV: u32 = 0xafa0_423f;
pub(crate) const REQUESTS: u32 = 0xfc79_0cd2;
pub(crate) const LINKS: u32 = 1;

const FIRST_HOST: u32 = Ipv4Addr::new(127, 100, 0, 0).to_bits();

/// Returns the name of the member on a host, of about 45 bytes. The order of names is random.
pub(crate) fn name(host: IpAddr) -> String {
    let id = u64::from(number(host)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!("i-{id:016x}.eu-central.compute.internal")
}

fn number(host: IpAddr) -> u32 {
    let IpAddr::V4(host) = host else { unreachable!("all sockets have IPv4") };
    host.to_bits().wrapping_sub(FIRST_HOST)
}

pub(crate) struct Mirror {
    /// The seed, and the agent that is measured.
    pub(crate) agents: [SocketAddr; 2],
    /// The members below this number are gone, and answer nothing.
    pub(crate) first_live: AtomicU32,
    /// The highest incarnation that the measured agent has sent.
    pub(crate) incarnation: AtomicU64,
    /// The sequence numbers of the members' own pings that have no ack yet.
    open_pings: Mutex<HashSet<u64>>,
    /// The ID of the measured agent's query, or 0.
    pub(crate) query: AtomicU64,
    /// The members that have got the receipt of their answer.
    receipts: Mutex<HashSet<IpAddr>>,
    port: u16,
    socket: UdpSocket,
    state: UdpSocketState,
    codec: ProtobufCodec,
}

/// Binds a port on all addresses of the loopback.
#[cfg(target_os = "linux")]
fn bind_loopback(kind: Type, port: u16) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, kind, None)?;
    socket.bind_device(Some(b"lo"))?;
    socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).into())?;
    Ok(socket)
}

#[cfg(not(target_os = "linux"))]
fn bind_loopback(_: Type, _: u16) -> io::Result<Socket> {
    Err(io::Error::other("this program needs Linux"))
}

impl Mirror {
    pub(crate) fn bind() -> Outcome<(Arc<Self>, TcpListener)> {
        let listener = bind_loopback(Type::STREAM, 0)?;
        listener.listen(1_024)?;
        let listener = TcpListener::from(listener);
        let port = listener.local_addr()?.port();
        let socket = UdpSocket::from(bind_loopback(Type::DGRAM, port)?);
        let state = UdpSocketState::new((&socket).into())?;
        socket.set_nonblocking(false)?;
        // The one socket stands for those of all members, and must not lose a burst of acks.
        state.set_recv_buffer_size((&socket).into(), 16 << 20)?;
        let free = |host| TcpListener::bind((host, 0))?.local_addr();
        let (agents, codec) =
            ([free("127.99.0.1")?, free("127.99.0.2")?], ProtobufCodec::new("swim")?);
        let (first_live, incarnation, open_pings, query, receipts) = Default::default();
        let mirror = Self {
            agents,
            first_live,
            incarnation,
            open_pings,
            query,
            receipts,
            port,
            socket,
            state,
            codec,
        };
        Ok((Arc::new(mirror), listener))
    }

    pub(crate) fn open_pings(&self) -> MutexGuard<'_, HashSet<u64>> {
        self.open_pings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn receipts(&self) -> MutexGuard<'_, HashSet<IpAddr>> {
        self.receipts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn address(&self, member: u32) -> SocketAddr {
        (Ipv4Addr::from_bits(FIRST_HOST + member), self.port).into()
    }

    /// Starts the threads. They drop a packet or a stream after an error, as a network does.
    pub(crate) fn serve(self: &Arc<Self>, listener: TcpListener, members: Vec<Member>) {
        let list = self.packet(&[GossipMessage::Sync { members }], None).freeze();
        let (mirror, mut buffer) = (Arc::clone(self), vec![0; 1 << 16]);
        thread::spawn(move || {
            loop {
                let _ = mirror.handle_datagram(&mut buffer);
            }
        });
        let mirror = Arc::clone(self);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (mirror, list) = (Arc::clone(&mirror), list.clone());
                thread::spawn(move || mirror.handle_stream(&stream, &list));
            }
        });
    }

    pub(crate) fn packet(
        &self,
        messages: &[GossipMessage],
        frame: Option<ExtensionFrame<'_>>,
    ) -> BytesMut {
        let mut packet = BytesMut::new();
        self.codec.start(&mut packet);
        messages.iter().for_each(|message| self.codec.append(message, &mut packet));
        frame.into_iter().for_each(|frame| self.codec.append_frame(frame, &mut packet));
        packet
    }

    pub(crate) fn send(&self, from: IpAddr, to: SocketAddr, contents: &[u8]) -> io::Result<()> {
        let transmit = Transmit {
            destination: to,
            ecn: None,
            contents,
            segment_size: None,
            src_ip: Some(from),
        };
        self.state.send((&self.socket).into(), &transmit)
    }

    /// Returns the agent that gets the packets of `sender` to a member.
    fn receiver(&self, sender: SocketAddr, member: IpAddr) -> Outcome<SocketAddr> {
        if number(member) < self.first_live.load(Relaxed) {
            return Err("the member is gone".into());
        }
        Ok(self.agents[usize::from(sender.ip() == self.agents[0].ip())])
    }

    fn handle_datagram(&self, buffer: &mut [u8]) -> Outcome {
        let mut received = [RecvMeta::default()];
        self.state.recv((&self.socket).into(), &mut [IoSliceMut::new(buffer)], &mut received)?;
        let [RecvMeta { addr: sender, len, dst_ip: Some(member), .. }] = received else {
            return Ok(());
        };
        let receiver = self.receiver(sender, member)?;
        let (answers, packet) = self.reflect(&buffer[..len], member, receiver)?;
        if !answers.is_empty() {
            self.send(member, sender, &self.packet(&answers, None))?;
        }
        if packet != self.packet(&[], None) {
            self.send(member, receiver, &packet)?;
        }
        Ok(())
    }

    fn handle_stream(&self, mut stream: &TcpStream, list: &[u8]) -> Outcome {
        let member = stream.local_addr()?.ip();
        let receiver = self.receiver(stream.peer_addr()?, member)?;
        stream.set_nodelay(true)?;
        let mut header = [0; FRAME_HEADER_LEN];
        stream.read_exact(&mut header)?;
        let mut request = vec![0; decode_frame_header(header, 16 << 20)?];
        stream.read_exact(&mut request)?;
        let (answers, packet) = self.reflect(&request, member, receiver)?;
        let has_ack = answers.iter().any(|it| matches!(it, Ack { .. } | Nack { .. }));
        if number(member) == 0 && !has_ack {
            // This member only serves the seed's join, and then leaves. The answer to the join's
            // question alone would put that join off.
            write(stream, list)?;
        } else if !answers.is_empty() {
            write(stream, &self.packet(&answers, None))?;
            // A watch stays open.
            io::copy(&mut stream, &mut io::sink())?;
        } else {
            let other = open(member, receiver, &packet)?;
            thread::scope(|scope| {
                scope.spawn(|| pipe(&other, stream));
                pipe(stream, &other);
            });
        }
        Ok(())
    }

    /// Notes what the bursts need from a message to a member.
    fn note(&self, message: &GossipMessage, member: IpAddr) {
        match message {
            GossipMessage::Notices { notices } => {
                notices.iter().for_each(|it| self.query.store(it.stamp.id, Relaxed));
            }
            // The receipt of an answer inverts bit 1 of the ID.
            Nack { seq, .. } if (seq ^ self.query.load(Relaxed)) >> 1 == 1 => {
                self.receipts().insert(member);
            }
            Ack { seq, .. } | GossipMessage::LocatedAck { seq, .. } => {
                self.open_pings().remove(seq);
            }
            GossipMessage::Gossip { updates } => {
                for update in updates.iter().filter(|it| it.address == Some(self.agents[1])) {
                    self.incarnation.fetch_max(update.incarnation, Relaxed);
                }
            }
            _ => {}
        }
    }

    /// Returns a member's own answers to a packet, and the packet as that member would send it.
    fn reflect(
        &self,
        packet: &[u8],
        member: IpAddr,
        receiver: SocketAddr,
    ) -> Outcome<(Vec<GossipMessage>, BytesMut)> {
        let (own, mut messages) = (MemberId(name(member)), Vec::new());
        self.codec.decode(packet, &mut messages)?;
        messages.iter().for_each(|message| self.note(message, member));
        let answers = messages.iter().filter_map(|message| answer(message, &own)).collect();
        messages.retain_mut(|message| match message {
            Ping { from, .. } | SyncRequest { from } | Held { from, .. } => {
                from.clone_from(&own);
                true
            }
            Ack { .. } | GossipMessage::LocatedAck { .. } | PingReq { .. } | Nack { .. } => false,
            _ => true,
        });
        let mut reflected = self.packet(&messages, None);
        let addressee = [&[u8::MAX; 8], name(receiver.ip()).as_bytes()].concat();
        self.codec.decode_frames(packet, &mut |frame| {
            let payload = match (frame.extension, frame.payload) {
                (LINKS, _) => &addressee,
                // A version that travels down the tree would bounce between the two agents.
                (KV, [4, flags, ..] | [2, 4..=255, 0, flags, ..]) if flags & 2 != 0 => return,
                (_, payload) => payload,
            };
            let from = if frame.from.is_empty() { "" } else { own.as_str() };
            self.codec
                .append_frame(ExtensionFrame::new(frame.extension, from, payload), &mut reflected);
        });
        Ok((answers, reflected))
    }
}

fn answer(message: &GossipMessage, own: &MemberId) -> Option<GossipMessage> {
    let from = own.clone();
    Some(match *message {
        Ping { seq, .. } if Seq::read(seq) == Seq::Watch => Ack { seq: Seq::Grant.write(), from },
        Ping { seq, .. } => Ack { seq, from },
        PingReq { seq, from: ref sender, ref target } if sender == target => Ack { seq, from },
        PingReq { seq, .. } => Nack { seq, from },
        GossipMessage::Reachability { ref node, address, incarnation, .. } => {
            let answer = Some(Reachability::Reached);
            GossipMessage::Reachability { node: node.clone(), address, incarnation, answer }
        }
        _ => return None,
    })
}

/// Opens a stream from a member's host, and sends its first packet.
pub(crate) fn open(from: IpAddr, to: SocketAddr, packet: &[u8]) -> Outcome<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::new(from, 0).into())?;
    socket.connect(&to.into())?;
    let stream = TcpStream::from(socket);
    stream.set_nodelay(true)?;
    write(&stream, packet)?;
    Ok(stream)
}

fn write(mut stream: &TcpStream, packet: &[u8]) -> Outcome {
    Ok(stream.write_all(&[&encode_frame_header(packet.len())?, packet].concat())?)
}

fn pipe(mut from: &TcpStream, mut to: &TcpStream) {
    let _ = io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Write);
}
