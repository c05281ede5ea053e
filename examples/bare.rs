//! Runs one member with only `swim-core`, `swim-wire` and `swim-transport`, until its standard
//! input ends. Its seeds can be agents, or further copies of this program.
//!
//! ```sh
//! cargo run --example bare -- a 127.0.0.1:7950 127.0.0.1:7951
//! cargo run --example bare -- b 127.0.0.1:7951 127.0.0.1:7950
//! ```
//!
//! Give the first member seeds too, or it may not rejoin after a restart.
//!
//! Use it only in a network that you trust. The front page of `swim-core` says what it lacks.

use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};
use std::{env, error::Error, io, pin::pin, sync::Arc};

use swim_core::{GossipAction, GossipProtocol};
use swim_transport::{BytesMut, NetTransport, Transport};
use swim_wire::{Codec, Packer, Packet, ProtobufCodec, decode_frame_header, encode_frame_header};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;
/// The sender, its packet, and the stream if the sender waits there for an answer.
type Received<S> = (SocketAddr, Vec<u8>, Option<S>);

const MAX_DATAGRAM: usize = 1_232;
const MAX_PACKET: usize = 16 << 20;
const STREAM_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [name, address, seeds @ ..] = &arguments[..] else {
        return Err("usage: bare NAME IP:PORT [SEED...]".into());
    };
    let seeds = seeds.iter().map(|seed| Ok(seed.parse()?)).collect::<Result<_>>()?;
    let transport = NetTransport::bind(own_address(address)?)?;
    let builder = GossipProtocol::builder(name.as_str().into(), transport.local_addr());
    // The other members recognize a restart by the time of the start.
    let mut core = builder.unix_time(UNIX_EPOCH.elapsed()?).build()?;
    println!("{name} listens at {}", transport.local_addr());
    let (end, ended) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| end.send(io::read_to_string(io::stdin())));
    drive(&mut core, transport, seeds, ended).await
}

/// Parses the address at which this member listens, and to which the others send.
pub(crate) fn own_address(text: &str) -> Result<SocketAddr> {
    let address: SocketAddr = text.parse()?;
    if address.ip().to_canonical().is_unspecified() {
        return Err(format!("other hosts cannot send to {address}: use an IP of this host").into());
    }
    Ok(address)
}

/// Joins through `seeds`, and runs the core. Leaves when `stop` is ready.
pub(crate) async fn drive(
    core: &mut GossipProtocol,
    transport: impl Transport,
    seeds: Vec<SocketAddr>,
    stop: impl Future,
) -> Result<()> {
    let codec = ProtobufCodec::new("swim")?;
    // For a transport that has only datagrams, add `.without_streams()` and lower `event_limit`.
    let packer = Packer::new(&codec, MAX_DATAGRAM.min(transport.max_datagram()));
    let (transport, mut datagram) = (Arc::new(transport), BytesMut::new());
    let (mut stop, mut is_leaving) = (pin!(stop), false);
    // Each stream has a task, so that a slow peer delays nothing else.
    let mut streams = JoinSet::new();
    let mut actions = core.bootstrap(seeds);
    while !core.has_left() {
        for action in &actions {
            if let GossipAction::MembershipChange { member, new_state, .. } = action {
                println!("{member} is {new_state}");
            }
        }
        for packet in packer.pack(&actions) {
            if packet.by_stream {
                streams.spawn(timeout(STREAM_TIMEOUT, ask(Arc::clone(&transport), packet)));
            } else {
                transport.send_to(packet.to, &packet.bytes)?;
            }
        }
        let due = core.next_timeout().map_or(Instant::now() + STREAM_TIMEOUT, Instant::from_std);
        actions = tokio::select! {
            () = sleep_until(due) => core.handle_timeout(Instant::now().into_std()),
            from = transport.recv_from(&mut datagram) => receive(core, &codec, from?, &datagram),
            accepted = transport.accept() => {
                let (mut stream, from) = accepted?;
                let request = async move { Ok((from, read(&mut stream).await?, Some(stream))) };
                streams.spawn(timeout(STREAM_TIMEOUT, request));
                Vec::new()
            }
            Some(ended) = streams.join_next() => match ended? {
                Ok(Ok((from, packet, asker))) => {
                    let mut actions = receive(core, &codec, from, &packet);
                    if let Some(stream) = asker
                        && let Some(answer) = packer.take_answer(from, &mut actions)
                    {
                        tokio::spawn(timeout(STREAM_TIMEOUT, write(stream, answer)));
                    }
                    actions
                }
                _ => Vec::new(),
            },
            _ = &mut stop, if !is_leaving => {
                is_leaving = true;
                core.leave()
            }
        };
    }
    Ok(())
}

/// Passes the messages of a packet to the core. An invalid packet has none.
fn receive(
    core: &mut GossipProtocol,
    codec: &impl Codec,
    from: SocketAddr,
    packet: &[u8],
) -> Vec<GossipAction> {
    let mut messages = Vec::new();
    let _ = codec.decode(packet, &mut messages);
    messages.into_iter().flat_map(|message| core.handle_message(from, message)).collect()
}

/// Sends a packet on a new stream, and returns the answer.
async fn ask<T: Transport>(transport: Arc<T>, packet: Packet) -> Result<Received<T::Stream>> {
    let mut stream = transport.connect(packet.to).await?;
    write(&mut stream, packet.bytes).await?;
    Ok((packet.to, read(&mut stream).await?, None))
}

async fn write(mut stream: impl AsyncWrite + Unpin, packet: BytesMut) -> Result<()> {
    stream.write_all(&encode_frame_header(packet.len())?).await?;
    stream.write_all(&packet).await?;
    Ok(stream.shutdown().await?)
}

async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>> {
    let len = decode_frame_header(stream.read_u32().await?.to_be_bytes(), MAX_PACKET)?;
    // The buffer grows with the bytes that arrive, and not with the length that a peer claims.
    let mut packet = Vec::new();
    stream.take(len as u64).read_to_end(&mut packet).await?;
    if packet.len() < len { Err("the stream ended early".into()) } else { Ok(packet) }
}
