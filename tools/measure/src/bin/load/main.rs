//! Measures the cost of a datagram and of a request for a real agent.
//!
//! ```sh
//! cargo run --release -p swim-measure --bin load -- datagrams
//! cargo run --release -p swim-measure --bin load -- requests
//! cargo run --release -p swim-measure --bin load -- --quick
//! ```
//!
//! `datagrams` sends prepared datagrams over the loopback to an agent whose runtime has one thread.
//! The rate increases until the agent drops some. Then it sends as fast as datagrams are answered.
//! The same run measures echo servers without a protocol, which show the share of the kernel
//! and of Tokio. On the loopback, a send includes the delivery to the receiver's socket.
//!
//! All figures come from Linux (`/proc`). Compare times only within one run.
#![forbid(unsafe_code)]

mod datagrams;
mod requests;
mod sender;
mod target;

use clap::{Parser, Subcommand};

/// Measures agents over real sockets.
#[derive(Debug, Parser)]
struct Arguments {
    /// Run all measurements with small values, to check that they work
    #[arg(long)]
    quick: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Measure an agent under load, next to echo servers without a protocol
    Datagrams(datagrams::Arguments),
    /// Measure the round trip of a request, next to a UDP echo
    Requests(requests::Arguments),
}

fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let Arguments { quick, command } = Arguments::parse();
    match command {
        _ if quick => {
            datagrams::run(&datagrams::Arguments::quick())?;
            requests::run(&requests::Arguments::quick())
        }
        Some(Command::Datagrams(arguments)) => datagrams::run(&arguments),
        Some(Command::Requests(arguments)) => requests::run(&arguments),
        None => datagrams::run(&datagrams::Arguments::parse_from(["datagrams"])),
    }
}
