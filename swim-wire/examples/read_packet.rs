//! Prints a plaintext packet with the types that prost generates from the schema.
//!
//! ```sh
//! cargo run -p swim-wire --features proto --example read_packet -- [HEX]
//! ```
//!
//! `HEX` is the payload of a UDP datagram from a capture. The default is an ack with a coordinate.

use std::error::Error;

use swim_wire::proto::Packet;
use swim_wire::proto::message::Kind;
use swim_wire::proto::prost::Message as _;

/// The packet `ack_located` of `testdata/v1.txt`.
const ACK: &str = "08011a047377696d221d121b08ac0212066e6f64652d31220effffff0000003d09008000012000";

fn main() -> Result<(), Box<dyn Error>> {
    let hex = std::env::args().nth(1).unwrap_or_else(|| ACK.to_owned());
    println!("{}", describe(&hex)?.join("\n"));
    Ok(())
}

fn describe(hex: &str) -> Result<Vec<String>, Box<dyn Error>> {
    let bytes = from_hex(hex.trim()).ok_or("expected pairs of hexadecimal digits")?;
    let Packet { major, minor, cluster, messages, frames, .. } = Packet::decode(&bytes[..])
        .map_err(|error| format!("the packet is encrypted or damaged: {error}"))?;

    let mut lines = vec![format!("cluster {cluster}, wire format {major}.{minor}")];
    for message in messages {
        lines.push(match message.kind {
            Some(Kind::Ping(probe)) => format!("ping {} from {}", probe.seq, probe.from),
            Some(Kind::Ack(probe)) => format!("ack {} from {}", probe.seq, probe.from),
            Some(Kind::Gossip(updates)) => format!("gossip about {}", updates.name.join(", ")),
            Some(other) => format!("{other:?}"),
            None => "a message of a later release".to_owned(),
        });
    }
    for frame in frames {
        lines.push(format!("{} bytes for extension {:#x}", frame.payload.len(), frame.extension));
    }
    Ok(lines)
}

fn from_hex(hex: &str) -> Option<Vec<u8>> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect()
}

#[test]
fn ack_is_described() {
    assert_eq!(describe(ACK).unwrap(), ["cluster swim, wire format 1.0", "ack 300 from node-1"]);
    assert!(describe("080").is_err() && describe("07").is_err());
}
