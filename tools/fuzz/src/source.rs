//! Arbitrary bytes as a source of choices.

/// Returns the bytes one after the other, and zeros after the last one.
pub(crate) struct Source<'a>(&'a [u8]);

impl<'a> Source<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn byte(&mut self) -> u8 {
        self.take(1).first().copied().unwrap_or(0)
    }

    /// Returns a number below `n`, which is 1 to 256.
    pub(crate) fn below(&mut self, n: usize) -> usize {
        usize::from(self.byte()) % n
    }

    /// Returns an index below `of`, or `None` if `of` is 0. Above 256, it is one of the last 256.
    pub(crate) fn pick(&mut self, of: usize) -> Option<usize> {
        let among = of.min(256);
        (of > 0).then(|| of - 1 - self.below(among))
    }

    pub(crate) fn choose<T: Copy>(&mut self, among: &[T]) -> T {
        among[self.below(among.len())]
    }

    /// Returns the bytes that are left, without taking them.
    pub(crate) fn rest(&self) -> &'a [u8] {
        self.0
    }

    pub(crate) fn flag(&mut self) -> bool {
        self.byte() & 1 != 0
    }

    /// Returns a number: mostly a small one, sometimes one near a limit, rarely any.
    pub(crate) fn number(&mut self) -> u64 {
        match self.byte() {
            255 => self.word(),
            254 => u64::MAX - u64::from(self.byte()),
            253 => u64::MAX - (1 << 32) - u64::from(self.byte()) + 128,
            252 => u64::MAX - (1 << 33) - u64::from(self.byte()) + 128,
            251 => (u64::from(self.byte()) << 32) + u64::from(self.byte()),
            250 => (1 << 40) + u64::from(self.byte()),
            small => u64::from(small % 16),
        }
    }

    pub(crate) fn word(&mut self) -> u64 {
        let mut bytes = [0; 8];
        let taken = self.take(8);
        bytes[..taken.len()].copy_from_slice(taken);
        u64::from_le_bytes(bytes)
    }

    /// Returns the next `len` bytes, or fewer at the end.
    pub(crate) fn take(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(len.min(self.0.len()));
        self.0 = rest;
        taken
    }

    /// Creates a list of at most `most` items.
    pub(crate) fn list<T>(&mut self, most: usize, mut one: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(most + 1)).map(|_| one(self)).collect()
    }
}
