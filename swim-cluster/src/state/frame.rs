//! Frames of the state file: where a record begins, its length and its checksum.
//!
//! ```text
//! file    HEADER frame*
//! frame   MARK u8 | kind u8 | length u32 | checksum u32 | payload       integers little-endian
//! ```
//!
//! The checksum (CRC-32) covers kind, length and payload. The mark cannot occur in UTF-8 text. So
//! names and metadata that other members choose are never taken for a record.

/// Start of each file: its type and the major version of the format.
pub(super) const HEADER: &[u8] = b"SWIMST\x00\x01";
/// First byte of a frame. It never occurs in UTF-8.
pub(super) const MARK: u8 = 0xf5;
#[cfg(feature = "kv")]
const ESCAPE: u8 = MARK + 1;
/// Size of a frame without its payload, in bytes.
pub(super) const OVERHEAD: usize = 10;
/// Longest payload in bytes. It is far above the size of metadata, and limits the effect of a
/// damaged length.
const MAX_PAYLOAD: usize = 1 << 20;
/// Bytes of a payload that is always checked. The record of a member is shorter.
const SHORT_PAYLOAD: usize = 512;

/// Appends one frame to `out`.
pub(super) fn append(kind: u8, payload: &[u8], out: &mut Vec<u8>) {
    // The largest payload is one key with its value.
    let length = u32::try_from(payload.len()).unwrap_or(u32::MAX).to_le_bytes();
    out.extend([MARK, kind]);
    out.extend(length);
    out.extend(checksum(kind, length, payload).to_le_bytes());
    out.extend(payload);
}

/// Returns a payload without the mark: it becomes `ESCAPE 0`, and `ESCAPE` becomes `ESCAPE 1`.
#[cfg(feature = "kv")]
pub(super) fn escape(payload: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(payload.len());
    for &byte in payload {
        match byte {
            MARK | ESCAPE => escaped.extend([ESCAPE, byte - MARK]),
            _ => escaped.push(byte),
        }
    }
    escaped
}

#[cfg(feature = "kv")]
pub(super) fn unescape(escaped: &[u8]) -> Vec<u8> {
    let mut bytes = escaped.iter().copied();
    let next = || match bytes.next()? {
        ESCAPE => Some(MARK.wrapping_add(bytes.next()?)),
        byte => Some(byte),
    };
    std::iter::from_fn(next).collect()
}

fn checksum(kind: u8, length: [u8; 4], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&[kind]);
    hasher.update(&length);
    hasher.update(payload);
    hasher.finalize()
}

/// Unreadable parts of a file.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Damage {
    /// Offset and length of each damaged part that is followed by intact frames.
    pub(super) stretches: Vec<(usize, usize)>,
    /// Bytes after the last intact frame.
    pub(super) torn: usize,
    /// Whether those are something else than the start of a frame, which is all that a killed
    /// process leaves. They may then have been any number of confirmed records.
    pub(super) has_damaged_end: bool,
}

impl Damage {
    /// Returns true if more than an unfinished record may be lost.
    pub(super) fn is_loss(&self) -> bool {
        self.has_damaged_end || !self.stretches.is_empty()
    }
}

/// Calls `each` for every intact frame after the header, in order. O(bytes).
pub(super) fn scan(bytes: &[u8], mut each: impl FnMut(u8, &[u8])) -> Damage {
    let mut damage = Damage::default();
    let (mut at, mut end) = (HEADER.len().min(bytes.len()), HEADER.len().min(bytes.len()));
    let mut budget = 4 * bytes.len() + 16 * MAX_PAYLOAD;
    while let Some(skipped) = bytes[at..].iter().position(|&byte| byte == MARK) {
        at += skipped;
        let Some((kind, payload)) = read_frame(&bytes[at..], &mut budget) else {
            at += 1;
            continue;
        };
        if at > end {
            damage.stretches.push((end, at - end));
        }
        each(kind, payload);
        at += OVERHEAD + payload.len();
        end = at;
    }
    damage.torn = bytes.len() - end;
    damage.has_damaged_end = !is_start_of_frame(&bytes[end..]);
    damage
}

/// Returns true if `bytes` can be a frame without its end.
fn is_start_of_frame(bytes: &[u8]) -> bool {
    match *bytes {
        [MARK, _, a, b, c, d, ..] => {
            let payload = u32::from_le_bytes([a, b, c, d]) as usize;
            payload <= MAX_PAYLOAD && bytes.len() < OVERHEAD + payload
        }
        [] | [MARK, ..] => true,
        _ => false,
    }
}

/// Returns the frame at the start of `bytes`, if it is intact. Long payloads are checked only
/// within a `budget` of bytes, because each byte of a damaged file can look like the start of one.
fn read_frame<'a>(bytes: &'a [u8], budget: &mut usize) -> Option<(u8, &'a [u8])> {
    let (head, rest) = bytes.split_at_checked(OVERHEAD)?;
    let length: [u8; 4] = head[2..6].try_into().ok()?;
    let stored: [u8; 4] = head[6..].try_into().ok()?;
    let payload = usize::try_from(u32::from_le_bytes(length)).ok()?;
    let payload = rest.get(..payload).filter(|payload| payload.len() <= MAX_PAYLOAD)?;
    if payload.len() > SHORT_PAYLOAD {
        *budget = budget.checked_sub(payload.len())?;
    }
    (checksum(head[1], length, payload) == u32::from_le_bytes(stored)).then_some((head[1], payload))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    type Frames = Vec<(u8, Vec<u8>)>;

    fn file(frames: &[(u8, Vec<u8>)]) -> Vec<u8> {
        let mut bytes = HEADER.to_vec();
        frames.iter().for_each(|(kind, payload)| append(*kind, payload, &mut bytes));
        bytes
    }

    fn read(bytes: &[u8]) -> (Frames, Damage) {
        let mut frames = Frames::new();
        let damage = scan(bytes, |kind, payload| frames.push((kind, payload.to_vec())));
        (frames, damage)
    }

    fn some() -> Frames {
        vec![(1, b"one".to_vec()), (2, Vec::new()), (9, vec![MARK; 40]), (3, b"last".to_vec())]
    }

    #[test]
    fn truncated_file_keeps_earlier_frames() {
        let bytes = file(&some());
        for end in 0..=bytes.len() {
            let (frames, damage) = read(&bytes[..end]);
            assert_eq!(frames, some()[..frames.len()], "cut at {end}");
            let kept = file(&frames).len().min(end.max(HEADER.len()));
            assert_eq!((damage.stretches.len(), damage.torn), (0, end.saturating_sub(kept)));
            assert!(!damage.is_loss(), "cut at {end}");
        }
    }

    #[test]
    fn flipped_bit_loses_at_most_one_frame() {
        let bytes = file(&some());
        for at in HEADER.len()..bytes.len() {
            for bit in 0..8 {
                let mut bytes = bytes.clone();
                bytes[at] ^= 1 << bit;
                let (frames, damage) = read(&bytes);
                assert_eq!(frames.len(), some().len() - 1, "byte {at}, bit {bit}");
                assert!(frames.iter().all(|frame| some().contains(frame)));
                let lost: usize = damage.stretches.iter().map(|(_, length)| length).sum();
                assert_eq!(lost + damage.torn + file(&frames).len(), bytes.len());
            }
        }
    }

    proptest! {
        #[test]
        fn garbage_has_no_frames(garbage in proptest::collection::vec(any::<u8>(), 0..2_000)) {
            let (frames, damage) = read(&garbage);
            prop_assert_eq!(frames, Frames::new());
            prop_assert_eq!(damage.torn, garbage.len().saturating_sub(HEADER.len()));
        }

        #[test]
        fn garbage_between_frames_is_skipped(
            garbage in proptest::collection::vec(any::<u8>(), 0..300),
            place in 0..4_usize,
        ) {
            let mut bytes = file(&some()[..place]);
            let offset = bytes.len();
            bytes.extend(&garbage);
            bytes.extend(&file(&some()[place..])[HEADER.len()..]);
            let (frames, damage) = read(&bytes);
            prop_assert_eq!(frames, some());
            let stretch = (!garbage.is_empty()).then_some((offset, garbage.len()));
            prop_assert_eq!(damage, Damage { stretches: stretch.into_iter().collect(), ..Damage::default() });
        }
    }
}
