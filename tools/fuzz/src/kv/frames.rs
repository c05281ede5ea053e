//! Writes frames in the format of `swim-kv/src/frame.rs`.

use bytes::BufMut as _;
use swim_node::BytesMut;
use swim_node::extension::Context;

use crate::faults::damage;
use crate::source::Source;

const HEADS: u8 = 2;
const ITEMS: u8 = 4;
const NEXT_PAGE: u8 = 5;
const PAGE: u8 = 6;
const UNSETTLED_BUCKETS: u8 = 7;
/// The members, and names before, between and after them.
const NAMES: [&str; 8] = ["", "n0", "n1", "n2", "n3", "a", "n1é", "z"];

fn put_text(out: &mut BytesMut, text: impl AsRef<[u8]>) {
    out.put_u8(text.as_ref().len() as u8);
    out.put_slice(text.as_ref());
}

fn put_varint(out: &mut BytesMut, mut number: u64) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

fn text<'a>(from: &mut Source<'a>) -> &'a [u8] {
    let length = from.byte();
    from.take(length.into())
}

/// Reads a head, and returns the name of its owner.
fn head<'a>(from: &mut Source<'a>) -> &'a [u8] {
    let skip_varint = |from: &mut Source<'_>| while from.byte() >= 0x80 {};
    from.take(1 + 8);
    skip_varint(from);
    let name = text(from);
    from.take(8);
    skip_varint(from);
    name
}

/// Returns the page with the first heads of a frame, if that is a page with more of them.
pub(super) fn shorten_page(frame: &[u8], heads: usize) -> Option<Vec<u8>> {
    let from = &mut Source::new(frame);
    let (after, _last) = match from.byte() {
        HEADS => Default::default(),
        PAGE => (text(from), text(from)),
        _ => return None,
    };
    let fields = from.rest();
    let (is_all, _wanted) = (from.flag(), text(from));
    let last = (0..heads).fold(after, |_, _| head(from));
    if !is_all || from.is_empty() {
        return None;
    }
    let mut page = BytesMut::from(&[PAGE][..]);
    put_text(&mut page, after);
    put_text(&mut page, last);
    page.put_slice(&fields[..fields.len() - from.rest().len()]);
    Some(page.into())
}

/// Returns a new frame or a received one, either of which may be damaged.
pub(super) fn forge(cx: &Context<'_>, received: &[Vec<u8>], source: &mut Source<'_>) -> BytesMut {
    let kind = source.below(10) as u8;
    let mut frame = BytesMut::from(&[kind][..]);
    match kind {
        NEXT_PAGE => put_text(&mut frame, source.choose(&NAMES)),
        HEADS | ITEMS | PAGE => {
            if kind == PAGE {
                put_text(&mut frame, source.choose(&NAMES));
                put_text(&mut frame, source.choose(&NAMES));
            }
            if kind != ITEMS {
                frame.put_u8(source.choose(&[3, 1, 2, 0, 4, 8, 255]));
                put_text(&mut frame, source.list(3, Source::byte));
            }
            (0..source.below(4)).for_each(|_| put_item(&mut frame, cx, source));
        }
        0..PAGE | UNSETTLED_BUCKETS => frame.put_slice(text(source)),
        _ => frame = source.pick(received.len()).map_or(frame, |at| received[at][..].into()),
    }
    damage(&mut frame, source);
    frame
}

fn put_item(out: &mut BytesMut, cx: &Context<'_>, source: &mut Source<'_>) {
    let flags = source.below(8) as u8;
    let [has_header, has_range, has_body] = [1, 2, 4].map(|bit| flags & bit != 0);
    out.put_u8(flags);
    out.put_u64(source.number());
    // The limits of versions are 2^62 and 2^63.
    let version = source.number() >> source.below(3);
    put_varint(out, version);
    if has_header {
        let name = source.choose(&NAMES);
        let incarnation = cx.member(name).map_or(0, |member| member.incarnation);
        put_text(out, name);
        out.put_u64(incarnation.wrapping_add(source.number()));
        put_varint(out, source.number());
    }
    if has_range {
        out.put_bytes(source.byte(), 4);
    }
    if has_body {
        put_varint(out, source.choose(&[version, 1, 2, 0]));
        let lengths = source.list(3, |it| it.below(256));
        put_varint(out, lengths.len() as u64);
        for (key, length) in lengths.into_iter().enumerate() {
            put_text(out, key.to_string());
            put_varint(out, length as u64);
            out.put_bytes(0, length.saturating_sub(1));
        }
        put_text(out, "");
    }
}
