//! The types that prost-build generates from `swim.proto`. Needs the feature `proto`.
//!
//! Use them in a tool that inspects or builds packets. `examples/read_packet.rs` prints a captured
//! datagram. The generated code is part of the crate, so your build needs no `protoc`.
//!
//! ```
//! use swim_core::GossipMessage;
//! use swim_wire::proto::{Message, Packet, Probe, message::Kind, prost::Message as _};
//! use swim_wire::{Codec, MAJOR, ProtobufCodec};
//!
//! // The schema grows, so the types are not exhaustive. Start with their defaults.
//! let mut probe = Probe::default();
//! probe.seq = 7;
//! probe.from = "node-1".into();
//! let mut ping = Message::default();
//! ping.kind = Some(Kind::Ping(probe));
//! let mut packet = Packet::default();
//! packet.major = MAJOR;
//! packet.cluster = "prod".into();
//! packet.messages.push(ping);
//!
//! let bytes = packet.encode_to_vec();
//! assert_eq!(Packet::decode(&bytes[..])?, packet);
//!
//! let mut messages = Vec::new();
//! ProtobufCodec::new("prod")?.decode(&bytes, &mut messages)?;
//! assert!(matches!(messages[..], [GossipMessage::Ping { seq: 7, .. }]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! These types check no version, cluster name or [limit](crate::Limits). Decode the packets of
//! untrusted peers with [`ProtobufCodec`](crate::ProtobufCodec).

#[allow(missing_docs, unused_qualifications, clippy::all, reason = "the code is generated")]
#[rustfmt::skip]
mod v1;

/// The version of prost whose trait `Message` these types implement.
pub use prost;
pub use v1::*;
