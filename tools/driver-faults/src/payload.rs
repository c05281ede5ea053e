//! Bytes that name their origin, so that a receiver can check whether they are intact.

/// A prime, so that bytes which have moved by the size of a buffer differ.
const PERIOD: usize = 251;
pub(crate) const MIN_LEN: usize = 4;

/// Stands for the bytes of a value, a request or an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Payload {
    pub(crate) id: u32,
    pub(crate) len: usize,
}

impl Payload {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut period = self.id.to_le_bytes().to_vec();
        period.extend((MIN_LEN..PERIOD.min(self.len)).map(|index| index as u8 ^ self.id as u8));
        let mut bytes = period.repeat(self.len.div_ceil(PERIOD));
        bytes.truncate(self.len);
        bytes
    }

    /// Returns `None` for damaged bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let payload = Self { id: u32::from_le_bytes(*bytes.first_chunk()?), len: bytes.len() };
        (payload.encode() == bytes).then_some(payload)
    }
}
