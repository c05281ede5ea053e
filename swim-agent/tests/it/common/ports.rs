//! Ports that no other test gets, even in another process.

use std::net::{TcpListener, TcpStream, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

/// These lie below the ports that systems assign on their own, so no connection takes one.
const PORTS: Range<u16> = 20_000..30_000;
const BLOCK_LEN: u16 = 25;

/// Ports of this process.
struct Block {
    /// A socket on the first port reserves the others.
    _reservation: UdpSocket,
    unused: Range<u16>,
}

impl Block {
    fn reserve() -> Self {
        let blocks = PORTS.step_by(BLOCK_LEN.into());
        let count = blocks.len();
        // A process begins elsewhere than the one before it, whose connections may linger.
        let mut blocks = blocks.cycle().skip(std::process::id() as usize % count).take(count);
        let reserve = |first: u16| {
            let socket = UdpSocket::bind(("127.0.0.1", first)).ok()?;
            Some(Self { _reservation: socket, unused: first + 1..first + BLOCK_LEN })
        };
        blocks.find_map(reserve).expect("a port is free")
    }
}

/// Returns a port on 127.0.0.1 that is free for UDP and TCP.
pub(crate) fn free_port() -> u16 {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());
    let mut blocks = BLOCKS.lock().expect("a port is free");
    loop {
        match blocks.last_mut().and_then(|block| block.unused.find(|port| is_free(*port))) {
            Some(port) => return port,
            None => blocks.push(Block::reserve()),
        }
    }
}

fn is_free(port: u16) -> bool {
    let address = ("127.0.0.1", port);
    let is_bound = TcpListener::bind(address).is_ok_and(|_tcp| UdpSocket::bind(address).is_ok());
    // A process that another test starts meanwhile has copies of both sockets until its `exec`.
    is_bound && (cfg!(windows) || TcpStream::connect(address).is_err())
}
