//! The content of the packets on a link. Each has one frame with the ID [`NUMBER`].
//!
//! ```text
//! first packet     incarnation of the receiver (8) ‖ its name
//! further packets  extension (4) ‖ size class (1) ‖ parts
//! part             bytes of the frame from here to its end (4) ‖ as many of them as fit
//! ```
//!
//! So only the last part of a packet can leave a frame incomplete. The next packet of the same lane
//! continues that frame.

use bytes::BufMut as _;

/// The ID under which members announce links. It is short, because each member's record has it.
pub(crate) const NUMBER: u32 = 1;
/// The largest frame of each size class.
pub(crate) const CLASSES: [usize; 3] = [8 << 10, 128 << 10, 4 << 20];
/// A length that drops the incomplete frame of the lane.
pub(super) const CANCEL: u32 = u32::MAX;
pub(super) const PART_HEADER: usize = 4;

/// The frames of one extension and size class. Lanes take turns, so that a large frame delays no
/// small one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LaneId {
    pub(super) extension: u32,
    pub(super) class: u8,
}

impl LaneId {
    pub(super) fn of(extension: u32, len: usize) -> Self {
        // The first class that is large enough, or else the last one.
        let class = CLASSES[..2].iter().filter(|largest| len > **largest).count();
        Self { extension, class: class as u8 }
    }

    pub(super) fn write(self, out: &mut Vec<u8>) {
        out.put_u32(self.extension);
        out.put_u8(self.class);
    }

    /// Returns the lane of a packet, and its parts.
    pub(super) fn read(content: &[u8]) -> Option<(Self, &[u8])> {
        let (extension, rest) = content.split_first_chunk()?;
        let (&class, parts) = rest.split_first()?;
        let lane = Self { extension: u32::from_be_bytes(*extension), class };
        (usize::from(class) < CLASSES.len()).then_some((lane, parts))
    }
}

/// The receiver that the first packet names. Another process at its address rejects the link.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Addressee<'a> {
    pub(crate) name: &'a str,
    pub(crate) incarnation: u64,
}

impl<'a> Addressee<'a> {
    pub(crate) fn write(self, out: &mut Vec<u8>) {
        out.put_u64(self.incarnation);
        out.put_slice(self.name.as_bytes());
    }

    pub(crate) fn read(content: &'a [u8]) -> Option<Self> {
        let (incarnation, name) = content.split_first_chunk()?;
        Some(Self {
            name: str::from_utf8(name).ok()?,
            incarnation: u64::from_be_bytes(*incarnation),
        })
    }
}
