//! JSON that is written in chunks, while a client reads it.
//!
//! The text of all keys or instances can have ten times their size, and many clients may ask for it
//! at once.

use std::fmt;

/// Bytes from which a chunk is full.
const CHUNK: usize = 16 << 10;

/// A text that is not written yet.
pub struct JsonText(Box<dyn Iterator<Item = Vec<u8>> + Send>);

impl JsonText {
    /// Returns this text as it is.
    pub fn raw(text: impl Into<Vec<u8>>) -> Self {
        Self(Box::new([text.into()].into_iter()))
    }

    /// Returns a list.
    pub fn list(items: impl Iterator<Item = Self> + Send + 'static) -> Self {
        Self::raw("[").then(Self::joined(items)).then(Self::raw("]"))
    }

    /// Returns an object. The names of its fields must need no escapes.
    pub fn object<N: fmt::Display + 'static>(
        fields: impl Iterator<Item = (N, Self)> + Send + 'static,
    ) -> Self {
        let texts = fields.map(|(name, value)| Self::raw(format!("\"{name}\":")).then(value));
        Self::raw("{").then(Self::joined(texts)).then(Self::raw("}"))
    }

    fn then(self, next: Self) -> Self {
        Self(Box::new(self.0.chain(next.0)))
    }

    fn joined(texts: impl Iterator<Item = Self> + Send + 'static) -> Self {
        let with_comma =
            |(at, text): (usize, Self)| (at > 0).then(|| b",".to_vec()).into_iter().chain(text.0);
        Self(Box::new(texts.enumerate().flat_map(with_comma)))
    }

    /// Writes the next chunk. Returns it, and the rest unless the text has ended.
    pub fn write(mut self) -> (Vec<u8>, Option<Self>) {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK {
            let Some(piece) = self.0.next() else { return (chunk, None) };
            chunk.extend(piece);
        }
        chunk.shrink_to_fit();
        (chunk, Some(self))
    }
}

impl fmt::Debug for JsonText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JsonText").finish_non_exhaustive()
    }
}
