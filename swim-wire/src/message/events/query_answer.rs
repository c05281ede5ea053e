//! `QueryAnswer`: an answer to a user query, an acknowledgement, or the reason for no answer.

use bytes::BufMut;
use swim_core::{Decline, GossipMessage};

use crate::error::DecodeError;
use crate::field::query_answer as answer;
use crate::protobuf::reader::Fields;
use crate::protobuf::writer::{
    Out, delimited_len, fixed64_len, nonempty_len, put_bytes, put_fixed64, put_header, put_varint,
    varint_len,
};
use crate::tally::Tally;

/// The fields of `QueryAnswer`, borrowed.
#[derive(Clone, Copy)]
pub(crate) struct Answer<'a> {
    pub(crate) query: u64,
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) relay: bool,
    pub(crate) payload: Option<&'a [u8]>,
    pub(crate) declined: Option<Decline>,
}

/// The number of a reason on the wire; 0 means that there is no reason.
fn number(declined: Option<Decline>) -> u64 {
    match declined {
        None => 0,
        Some(Decline::NoHandler) => 1,
        Some(Decline::Busy) => 3,
        Some(Decline::Deploying) => 4,
        Some(Decline::LastInstance) => 5,
        // Receivers decode reasons without a number as `Failed`.
        Some(_) => 2,
    }
}

fn reason(number: u32) -> Option<Decline> {
    match number {
        0 => None,
        1 => Some(Decline::NoHandler),
        3 => Some(Decline::Busy),
        4 => Some(Decline::Deploying),
        5 => Some(Decline::LastInstance),
        // A reason that is unknown here, from a newer sender.
        _ => Some(Decline::Failed),
    }
}

impl Answer<'_> {
    pub(crate) fn len(&self) -> usize {
        let query = if self.query == 0 { 0 } else { fixed64_len(answer::QUERY) };
        query
            + nonempty_len(answer::FROM, self.from.len())
            + nonempty_len(answer::TO, self.to.len())
            + varint_len(answer::RELAY, self.relay.into())
            + self.payload.map_or(0, |payload| delimited_len(answer::PAYLOAD, payload.len()))
            + varint_len(answer::DECLINED, number(self.declined))
    }

    pub(crate) fn put(&self, packet: &mut Out<'_>) {
        if self.query != 0 {
            put_fixed64(answer::QUERY, self.query, packet);
        }
        put_bytes(answer::FROM, self.from.as_bytes(), packet);
        put_bytes(answer::TO, self.to.as_bytes(), packet);
        put_varint(answer::RELAY, self.relay.into(), packet);
        if let Some(payload) = self.payload {
            put_header(answer::PAYLOAD, payload.len(), packet);
            packet.put_slice(payload);
        }
        put_varint(answer::DECLINED, number(self.declined), packet);
    }
}

pub(crate) fn decode(body: &[u8], tally: &mut Tally<'_>) -> Result<GossipMessage, DecodeError> {
    let (mut query, mut relay, mut payload, mut declined) = (0, 0, None, None);
    let (mut from, mut to): (&[u8], &[u8]) = (&[], &[]);
    for field in Fields::of("query answer", body) {
        let field = field?;
        match field.number {
            answer::QUERY => query = field.fixed64("query")?,
            answer::FROM => from = field.bytes("from")?,
            answer::TO => to = field.bytes("to")?,
            answer::RELAY => relay = field.uint64("relay")?,
            answer::PAYLOAD => payload = Some(field.bytes("payload")?),
            answer::DECLINED => declined = reason(field.uint32("declined")?),
            _ => tally.decoded.skipped_fields += 1,
        }
    }
    let (from, to) = (tally.name("from", from)?, tally.name("to", to)?);
    let (relay, payload) = (relay != 0, payload.map(<[u8]>::to_vec));
    Ok(GossipMessage::QueryAnswer { query, from, to, relay, payload, declined })
}
