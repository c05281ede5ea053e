//! `Notices`: user events and queries that are gossiped to all members.

use swim_core::internal::{Label, Leg};
use swim_core::{Hop, Notice, Said, Stamp, UserNotice};

use super::{event_ids, query, user_event};
use crate::error::DecodeError;
use crate::field::notice::{self as field, Said as SaidKind};
use crate::field::notices;
use crate::protobuf::reader::{Column, Field, Fields, Number};
use crate::protobuf::writer::{
    Out, delimited_len, fixed64_len, put_fixed64, put_header, put_key_and_number, put_varint,
    varint_field_len, varint_len,
};
use crate::tally::Tally;

const AFTER: event_ids::ColumnFields = [field::AFTER, field::LAG];

pub(crate) fn len(notices: &[Notice<UserNotice>]) -> usize {
    notices.iter().map(|notice| delimited_len(notices::NOTICES, one_len(notice))).sum()
}

pub(crate) fn put(notices: &[Notice<UserNotice>], packet: &mut Out<'_>) {
    for notice in notices {
        put_header(notices::NOTICES, one_len(notice), packet);
        put_one(notice, packet);
    }
}

fn id_len(stamp: Stamp) -> usize {
    if stamp.id == 0 { 0 } else { fixed64_len(field::ID) }
}

fn one_len(notice: &Notice<UserNotice>) -> usize {
    let stamp = notice.stamp;
    let said = match &notice.said {
        Said::Announced(len) => varint_field_len(field::ANNOUNCED, *len as u64),
        Said::Whole(UserNotice::Event(it)) => delimited_len(field::EVENT, user_event::len(it)),
        Said::Whole(UserNotice::Query(it)) => delimited_len(field::QUERY, query::len(it)),
    };
    id_len(stamp)
        + varint_len(field::LTIME, stamp.ltime)
        + event_ids::after_len(AFTER, &notice.after, stamp.ltime)
        + said
        + notice.hop.age_ms.map_or(0, |age| varint_field_len(field::AGE, age.into()))
        + notice.hop.label.map_or(0, label_len)
}

fn label_len(label: Label) -> usize {
    varint_field_len(field::TOKEN, label.token.into())
        + varint_len(field::SENT, label.sent.into())
        + varint_len(field::LEG, label.leg as u64)
}

fn put_one(notice: &Notice<UserNotice>, packet: &mut Out<'_>) {
    let stamp = notice.stamp;
    if stamp.id != 0 {
        put_fixed64(field::ID, stamp.id, packet);
    }
    put_varint(field::LTIME, stamp.ltime, packet);
    event_ids::put_after(AFTER, &notice.after, stamp.ltime, packet);
    match &notice.said {
        Said::Announced(len) => put_key_and_number(field::ANNOUNCED, *len as u64, packet),
        Said::Whole(UserNotice::Event(event)) => {
            put_header(field::EVENT, user_event::len(event), packet);
            user_event::put(event, packet);
        }
        Said::Whole(UserNotice::Query(query)) => {
            put_header(field::QUERY, query::len(query), packet);
            query::put(query, packet);
        }
    }
    if let Some(age) = notice.hop.age_ms {
        put_key_and_number(field::AGE, age.into(), packet);
    }
    if let Some(Label { token, sent, leg }) = notice.hop.label {
        put_key_and_number(field::TOKEN, token.into(), packet);
        put_varint(field::SENT, sent.into(), packet);
        put_varint(field::LEG, leg as u64, packet);
    }
}

/// Returns the notices of known kinds, and counts the others.
pub(crate) fn decode(
    body: &[u8],
    tally: &mut Tally<'_>,
) -> Result<Vec<Notice<UserNotice>>, DecodeError> {
    let (mut fields, mut count) = (Fields::of("notices", body), 0);
    while fields.next_bytes(notices::NOTICES, "notices")?.is_some() {
        count += 1;
    }
    tally.take_notices(count)?;
    let mut decoded = Vec::with_capacity(count);
    for field in Fields::of("notices", body) {
        let field = field?;
        match field.number {
            notices::NOTICES => decoded.extend(decode_one(field.bytes("notices")?, tally)?),
            _ => tally.decoded.skipped_fields += 1,
        }
    }
    Ok(decoded)
}

fn decode_one(
    body: &[u8],
    tally: &mut Tally<'_>,
) -> Result<Option<Notice<UserNotice>>, DecodeError> {
    let (mut stamp, mut said, mut unknown) = (Stamp::default(), None, 0);
    let (mut after, mut lag) = (Column::default(), Column::default());
    let (mut hop, mut token, mut sent, mut leg) = (Hop::default(), None, 0, 0);
    for field in Fields::of("notice", body) {
        let field = field?;
        match field.number {
            field::ID => stamp.id = field.fixed64("id")?,
            field::LTIME => stamp.ltime = field.uint64("ltime")?,
            field::AFTER => after.add("after", Number::Fixed64, &field)?,
            field::LAG => lag.add("lag", Number::Varint, &field)?,
            field::AGE => hop.age_ms = Some(field.uint32("age")?),
            field::TOKEN => token = Some(field.uint32("token")?),
            field::SENT => sent = field.uint32("sent")?,
            field::LEG => leg = field.uint32("leg")?,
            number => match SaidKind::from_number(number) {
                Some(kind) => {
                    if said.replace((kind, field)).is_some() {
                        return Err(DecodeError::Repeated { field: "said" });
                    }
                }
                None => unknown += 1,
            },
        }
    }
    let Some((kind, said)) = said else {
        tally.decoded.skipped_kinds += 1;
        return Ok(None);
    };
    tally.decoded.skipped_fields += unknown;
    let leg = [Leg::Down, Leg::Up, Leg::Confirmation].into_iter().find(|it| *it as u32 == leg);
    hop.label = token.zip(leg).map(|(token, leg)| Label { token, sent: sent as u16, leg });
    let after = event_ids::decode_after([&after, &lag], stamp.ltime, tally)?;
    Ok(Some(Notice { stamp, after, said: decode_said(kind, &said, tally)?, hop }))
}

fn decode_said(
    kind: SaidKind,
    said: &Field<'_>,
    tally: &mut Tally<'_>,
) -> Result<Said<UserNotice>, DecodeError> {
    Ok(match kind {
        // The cast is lossless: supported platforms have pointers of at least 32 bits.
        SaidKind::Announced => Said::Announced(said.uint32("announced")? as usize),
        SaidKind::Event => {
            let event = user_event::decode(said.bytes("event")?, tally)?;
            Said::Whole(UserNotice::Event(event.into()))
        }
        SaidKind::Query => {
            let query = query::decode(said.bytes("query")?, tally)?;
            Said::Whole(UserNotice::Query(query.into()))
        }
    })
}
