//! Encodes and decodes `Message`, the envelope of every message kind.
//!
//! | file | message kinds |
//! |---|---|
//! | `probe` | `Ping`, `Ack`, `PingReq`, `Nack` |
//! | `updates/` | `Gossip`, `Sync`; the records in `Delta` |
//! | `evidence` | `Evidence` |
//! | `sync_request`, `digest`, `delta` | the kinds of the same names |
//! | `reachability`, `signatures` | the kinds of the same names |
//! | `events/` | `Notices`, `Fetch`, `Recent`, `Held`, `QueryAnswer` |
//!
//! Each file has `put`, `decode`, and `len`: the number of bytes that `put` writes.

mod delta;
mod digest;
mod events;
mod evidence;
mod oneof;
mod probe;
mod reachability;
mod signatures;
mod sync_request;
mod updates;

use bytes::{BufMut as _, BytesMut};
use swim_core::{Coordinate, GossipMessage, MessageRef};

use self::events::{broadcast, event_ids, held, query_answer, recent};
use self::oneof::one_of;
use self::probe::Probe;
use self::updates::UpdatesEncoder;
use crate::error::DecodeError;
use crate::field::message::{self as field, Kind};
use crate::field::packet;
use crate::messages::{Entry, Messages, UpdatesOf};
use crate::protobuf::writer::{Out, delimited_len, put_header};
use crate::tally::Tally;

/// The destination of an encoded message: a packet, or only its length.
trait Sink {
    /// Adds a message of the field `kind`. `put` writes its content, which has `len` bytes.
    fn add(&mut self, kind: u32, len: usize, put: impl FnOnce(&mut Out<'_>));
}

impl Sink for usize {
    fn add(&mut self, kind: u32, len: usize, _: impl FnOnce(&mut Out<'_>)) {
        *self += delimited_len(packet::MESSAGES, delimited_len(kind, len));
    }
}

impl Sink for BytesMut {
    #[inline]
    fn add(&mut self, kind: u32, len: usize, put: impl FnOnce(&mut Out<'_>)) {
        put(&mut append_headers(kind, len, self));
    }
}

/// Appends the headers of a message, and returns the room for its `len` bytes of content.
#[inline(always)]
fn append_headers(kind: u32, len: usize, packet: &mut BytesMut) -> Out<'_> {
    let (start, message_len) = (packet.len(), delimited_len(kind, len));
    packet.put_bytes(0, delimited_len(packet::MESSAGES, message_len));
    let mut out = &mut packet[start..];
    put_header(packet::MESSAGES, message_len, &mut out);
    put_header(kind, len, &mut out);
    out
}

/// Returns the bytes of a message in a packet.
pub(crate) fn len(message: &MessageRef<'_>) -> usize {
    let mut len = 0;
    encode(message, &mut len);
    len
}

/// Appends a message to a packet.
pub(crate) fn append(message: &MessageRef<'_>, packet: &mut BytesMut) {
    encode(message, packet);
}

fn encode(message: &MessageRef<'_>, sink: &mut impl Sink) {
    match *message {
        MessageRef::Ping { seq, from } => encode_probe(field::PING, &Probe::new(seq, from), sink),
        MessageRef::Ack { seq, from } => encode_probe(field::ACK, &Probe::new(seq, from), sink),
        MessageRef::LocatedAck { seq, from, coordinate } => {
            let coordinate = coordinate.to_bytes();
            let ack = Probe { coordinate: Some(&coordinate), ..Probe::new(seq, from) };
            encode_probe(field::ACK, &ack, sink);
        }
        MessageRef::PingReq { seq, from, target } => {
            let request = Probe { target: target.as_bytes(), ..Probe::new(seq, from) };
            encode_probe(field::PING_REQ, &request, sink);
        }
        MessageRef::Nack { seq, from } => encode_probe(field::NACK, &Probe::new(seq, from), sink),
        MessageRef::Gossip { updates } => {
            let updates = UpdatesEncoder::new(updates);
            sink.add(field::GOSSIP, updates.len(), |out| updates.put(out));
        }
        MessageRef::Sync { members } => {
            let members = UpdatesEncoder::new(members);
            sink.add(field::SYNC, members.len(), |out| members.put(out));
        }
        MessageRef::SyncRequest { from } => {
            let len = sync_request::len(from);
            sink.add(field::SYNC_REQUEST, len, |out| sync_request::put(from, out));
        }
        MessageRef::Evidence { ages, accusations } => {
            let len = evidence::len(ages, accusations);
            sink.add(field::EVIDENCE, len, |out| evidence::put(ages, accusations, out));
        }
        MessageRef::Digest { digest } => {
            sink.add(field::DIGEST, digest::len(digest), |out| digest::put(digest, out));
        }
        MessageRef::Delta { updates, wanted } => {
            let updates = UpdatesEncoder::new(updates);
            let len = delta::len(&updates, wanted);
            sink.add(field::DELTA, len, |out| delta::put(&updates, wanted, out));
        }
        MessageRef::Notices { notices } => {
            sink.add(field::NOTICES, broadcast::len(notices), |out| broadcast::put(notices, out));
        }
        MessageRef::Fetch { stamps } => {
            sink.add(field::FETCH, event_ids::len(stamps), |out| event_ids::put(stamps, out));
        }
        MessageRef::Recent { recent } => {
            sink.add(field::RECENT, recent::len(&recent), |out| recent::put(&recent, out));
        }
        MessageRef::Held { from, above, upto, stamps } => {
            let held = held::Held { from, above, upto, stamps };
            sink.add(field::HELD, held.len(), |out| held.put(out));
        }
        MessageRef::QueryAnswer { query, from, to, relay, payload, declined } => {
            let answer = query_answer::Answer { query, from, to, relay, payload, declined };
            sink.add(field::QUERY_ANSWER, answer.len(), |out| answer.put(out));
        }
        MessageRef::Reachability { node, address, incarnation, answer } => {
            let question = reachability::Question { node, address, incarnation, answer };
            sink.add(field::REACHABILITY, question.len(), |out| question.put(out));
        }
        MessageRef::Signatures { signatures: all } => {
            sink.add(field::SIGNATURES, signatures::len(all), |out| signatures::put(all, out));
        }
    }
}

#[inline]
fn encode_probe(kind: u32, probe: &Probe<'_>, sink: &mut impl Sink) {
    sink.add(kind, probe.len(), |out| probe.put(out));
}

/// Decodes one message and adds it to `messages`. A message of an unknown kind is only counted.
pub(crate) fn decode<'p>(
    body: &'p [u8],
    tally: &mut Tally<'_>,
    messages: &mut Messages<'p>,
) -> Result<(), DecodeError> {
    let Some((kind, field)) = one_of("message", Kind::from_number, body, tally)? else {
        return Ok(());
    };
    let body = field.bytes("kind")?;
    let entry = match kind {
        Kind::Ping | Kind::Ack | Kind::PingReq | Kind::Nack => {
            messages.push_entry(Entry::Borrowed(decode_probe(kind, body, tally)?));
            return Ok(());
        }
        Kind::Gossip => {
            Entry::Updates(UpdatesOf::Gossip, updates::decode(body, tally, messages.updates())?)
        }
        Kind::Sync => {
            let members = updates::decode_members(body, tally, messages.updates())?;
            Entry::Updates(UpdatesOf::Sync, members)
        }
        Kind::SyncRequest => {
            Entry::Borrowed(MessageRef::SyncRequest { from: sync_request::decode(body, tally)? })
        }
        Kind::Evidence => evidence::decode(body, tally)?,
        Kind::Digest => match digest::decode(body, tally)? {
            Some(digest) => Entry::Owned(GossipMessage::Digest { digest }),
            None => return Ok(()),
        },
        Kind::Delta => delta::decode(body, tally, messages.updates())?,
        Kind::Notices => {
            Entry::Owned(GossipMessage::Notices { notices: broadcast::decode(body, tally)? })
        }
        Kind::Fetch => {
            Entry::Owned(GossipMessage::Fetch { stamps: event_ids::decode(body, tally)? })
        }
        Kind::Recent => {
            Entry::Borrowed(MessageRef::Recent { recent: recent::decode(body, tally)? })
        }
        Kind::Held => Entry::Owned(held::decode(body, tally)?),
        Kind::QueryAnswer => Entry::Owned(query_answer::decode(body, tally)?),
        Kind::Reachability => Entry::Owned(reachability::decode(body, tally)?),
        Kind::Signatures => {
            let signatures = signatures::decode(body, tally)?;
            Entry::Owned(GossipMessage::Signatures { signatures })
        }
    };
    messages.push_entry(entry);
    Ok(())
}

fn decode_probe<'p>(
    kind: Kind,
    body: &'p [u8],
    tally: &mut Tally<'_>,
) -> Result<MessageRef<'p>, DecodeError> {
    let probe = Probe::decode(body, tally)?;
    let (seq, from) = (probe.seq, probe.from(tally)?);
    Ok(match (kind, probe.coordinate) {
        (Kind::Ping, _) => MessageRef::Ping { seq, from },
        (Kind::PingReq, _) => MessageRef::PingReq { seq, from, target: probe.target(tally)? },
        (Kind::Nack, _) => MessageRef::Nack { seq, from },
        (_, Some(bytes)) => {
            MessageRef::LocatedAck { seq, from, coordinate: Coordinate::from_bytes(*bytes) }
        }
        (_, None) => MessageRef::Ack { seq, from },
    })
}
