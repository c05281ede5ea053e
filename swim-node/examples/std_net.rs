//! A whole member on the sockets of the standard library, without a runtime. It forms one cluster
//! with agents, prints the events, and leaves when its standard input ends.
//!
//! ```sh
//! cargo run -p swim-node --example std_net -- plain-1 127.0.0.1:7950 127.0.0.1:7946
//! ```
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "this is the I/O")]

use std::error::Error;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::sync::Arc;
use std::sync::mpsc::{self, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use swim_node::swim_core::Decline;
use swim_node::swim_wire::{FRAME_HEADER_LEN, decode_frame_header, encode_frame_header};
use swim_node::{
    Answer, BytesMut, Config, Event, FailureKind, Lookup, NodeCore, OutboundStream, StreamFailure,
    StreamId,
};

const MAX_PACKET: usize = 16 * 1024 * 1024;
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest sleep, so that waiting streams are served.
const MAX_SLEEP: Duration = Duration::from_millis(200);
const MAX_INPUTS: usize = 256;

/// An input for the thread that owns the node, from the threads that block on sockets.
enum Input {
    Datagram(SocketAddr, Vec<u8>),
    Accepted(Arc<TcpStream>, SocketAddr),
    Request(SocketAddr, Vec<u8>, SyncSender<Option<Answer>>),
    Answer(StreamId, Vec<u8>),
    StreamEnd(StreamId, Result<(), StreamFailure>),
    Resolved(Vec<Lookup>),
    Leave,
}

type Inputs = SyncSender<Input>;
type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, address, seeds @ ..] = &arguments[..] else {
        return Err("usage: std_net NAME IP:PORT [SEED...]".into());
    };
    let listener = TcpListener::bind(address)?;
    if listener.local_addr()?.ip().to_canonical().is_unspecified() {
        return Err(format!("other hosts cannot send to {address}: use an IP of this host").into());
    }
    let socket = UdpSocket::bind(listener.local_addr()?)?;
    let mut config = Config::new(name, socket.local_addr()?, SystemTime::now());
    config.seeds = seeds.to_vec();
    // Without this, streams that watch members would stay open; see `OutboundStream::is_watch`.
    config.crash_evidence = false;
    let mut node = NodeCore::new(config, Instant::now())?;
    let mut streams = node.stream_queue();
    let (inputs, received) = mpsc::sync_channel(MAX_INPUTS);
    listen(socket.try_clone()?, listener, &inputs);

    let mut packet = BytesMut::new();
    while pass_on_outputs(&mut node, &socket, &inputs, &mut packet) {
        let due = node.next_timeout().map(|at| at.saturating_duration_since(Instant::now()));
        let first = received.recv_timeout(due.unwrap_or(MAX_SLEEP).min(MAX_SLEEP)).ok();
        // Inputs that wait come before the timers, because they may prevent a suspicion.
        for input in first.into_iter().chain(received.try_iter().take(MAX_INPUTS)) {
            let now = Instant::now();
            match input {
                Input::Datagram(from, mut bytes) => node.handle_datagram(now, from, &mut bytes),
                Input::Accepted(stream, from) => _ = streams.add(stream, from, now),
                Input::Request(from, mut bytes, reply) => {
                    let _ = reply.send(node.handle_request(now, from, &mut bytes));
                }
                Input::Answer(id, mut bytes) => _ = node.handle_answer(now, id, &mut bytes),
                Input::StreamEnd(id, result) => node.handle_stream_end(now, id, result),
                Input::Resolved(found) => node.handle_lookup(now, found),
                Input::Leave => node.leave(now),
            }
        }
        streams.finish(|served: &Served| served.thread.is_finished());
        streams.serve(Instant::now(), |stream, from| Served::start(stream, from, &inputs));
        node.handle_timeout(Instant::now());
    }
    Ok(())
}

/// Sends the packets of the node and handles its events. Returns false once it has left.
fn pass_on_outputs(
    node: &mut NodeCore,
    socket: &UdpSocket,
    inputs: &Inputs,
    packet: &mut BytesMut,
) -> bool {
    let mut is_running = true;
    while let Some(event) = node.poll_event() {
        match event {
            Event::Member(event) => {
                println!("{} {}", event.name.escape_debug(), event.kind.as_str());
            }
            Event::User(event) => println!("event {:?}", event.name),
            Event::Query(query) => node.decline_query(Instant::now(), &query, Decline::NoHandler),
            Event::LookUp(seeds) => drop(spawn(inputs, move |it| look_up(&seeds, it))),
            Event::Stopped => is_running = false,
            _ => {}
        }
    }
    while let Some(transmit) = node.poll_transmit(packet) {
        let Some(stream) = transmit.stream else {
            // The protocol copes with lost datagrams.
            let _ = socket.send_to(packet, transmit.to);
            continue;
        };
        let packet = packet.split();
        spawn(inputs, move |inputs| {
            let result = exchange(transmit.to, stream, &packet, inputs);
            Ok(inputs.send(Input::StreamEnd(stream.id, result))?)
        });
    }
    is_running
}

fn spawn(
    inputs: &Inputs,
    work: impl FnOnce(&Inputs) -> Outcome + Send + 'static,
) -> JoinHandle<Outcome> {
    let inputs = inputs.clone();
    thread::spawn(move || work(&inputs))
}

/// Starts the threads that wait for datagrams, for streams, and for the end of the standard input.
fn listen(socket: UdpSocket, listener: TcpListener, inputs: &Inputs) {
    spawn(inputs, move |inputs| {
        let mut buffer = vec![0; 65_536];
        loop {
            if let Ok((len, from)) = socket.recv_from(&mut buffer) {
                inputs.send(Input::Datagram(from, buffer[..len].to_vec()))?;
            }
        }
    });
    spawn(inputs, move |inputs| {
        loop {
            match listener.accept() {
                Ok((stream, from)) => inputs.send(Input::Accepted(stream.into(), from))?,
                Err(_) => thread::sleep(MAX_SLEEP),
            }
        }
    });
    spawn(inputs, |inputs| {
        io::copy(&mut io::stdin(), &mut io::sink())?;
        Ok(inputs.send(Input::Leave)?)
    });
}

fn look_up(seeds: &[String], inputs: &Inputs) -> Outcome {
    let resolve = |seed: &String| {
        let addresses = seed.to_socket_addrs().map(Vec::from_iter);
        Lookup::new(seed, addresses.map_err(|error| error.to_string()))
    };
    Ok(inputs.send(Input::Resolved(seeds.iter().map(resolve).collect()))?)
}

/// A stream that a peer has opened, with its thread. The queue closes it by dropping this.
struct Served {
    stream: Arc<TcpStream>,
    thread: JoinHandle<Outcome>,
}

impl Served {
    fn start(stream: Arc<TcpStream>, from: SocketAddr, inputs: &Inputs) -> Self {
        let shared = Arc::clone(&stream);
        Self { stream, thread: spawn(inputs, move |inputs| serve(&shared, from, inputs)) }
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}

fn serve(stream: &TcpStream, from: SocketAddr, inputs: &Inputs) -> Outcome {
    let mut stream = TimedStream { stream, deadline: Instant::now() + TIMEOUT };
    let Some(request) = read_packet(&mut stream, TIMEOUT)? else { return Ok(stream.close()?) };
    let (reply, answer) = mpsc::sync_channel(1);
    inputs.send(Input::Request(from, request, reply))?;
    if let Some(answer) = answer.recv()? {
        stream.write_all(&with_header(&answer.packet)?)?;
    }
    Ok(stream.close()?)
}

/// Opens a stream that the node has asked for.
fn exchange(
    to: SocketAddr,
    wanted: OutboundStream,
    packet: &[u8],
    inputs: &Inputs,
) -> Result<(), StreamFailure> {
    let failure =
        |kind, error: io::Error| StreamFailure::new(kind, error.to_string(), Some(error.kind()));
    let deadline = Instant::now() + wanted.timeout;
    let stream = TcpStream::connect_timeout(&to, TIMEOUT).map_err(|error| match error.kind() {
        io::ErrorKind::TimedOut => failure(FailureKind::NotAccepted, error),
        _ => failure(FailureKind::NoListener, error),
    })?;
    let mut stream = TimedStream { stream: &stream, deadline };
    let written =
        with_header(packet).and_then(|it| stream.write_all(&it)).and_then(|()| stream.close());
    let answer = written.and_then(|()| read_packet(&mut stream, wanted.first_byte_timeout));
    if let Some(answer) = answer.map_err(|error| failure(FailureKind::Unanswered, error))? {
        let _ = inputs.send(Input::Answer(wanted.id, answer));
    }
    Ok(())
}

/// A stream with a deadline, so that a peer cannot keep it open by sending byte after byte.
struct TimedStream<'a> {
    stream: &'a TcpStream,
    deadline: Instant,
}

impl TimedStream<'_> {
    fn time_left(&self) -> io::Result<Duration> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        if left.is_zero() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(left) }
    }

    fn close(&self) -> io::Result<()> {
        self.stream.shutdown(Shutdown::Write)
    }
}

impl Read for TimedStream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(self.time_left()?))?;
        self.stream.read(buffer)
    }
}

impl Write for TimedStream<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.time_left()?))?;
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn with_header(packet: &[u8]) -> io::Result<Vec<u8>> {
    Ok([&encode_frame_header(packet.len()).map_err(io::Error::other)?, packet].concat())
}

/// Returns `None` if the stream ends without a packet.
fn read_packet(stream: &mut TimedStream<'_>, first_byte: Duration) -> io::Result<Option<Vec<u8>>> {
    stream.stream.set_read_timeout(Some(first_byte.min(stream.time_left()?)))?;
    if stream.stream.peek(&mut [0])? == 0 {
        return Ok(None);
    }
    let mut header = [0; FRAME_HEADER_LEN];
    stream.read_exact(&mut header)?;
    let len = decode_frame_header(header, MAX_PACKET).map_err(io::Error::other)?;
    let mut packet = Vec::new();
    stream.take(len as u64).read_to_end(&mut packet)?;
    if packet.len() < len { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(Some(packet)) }
}
