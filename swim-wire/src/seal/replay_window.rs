//! The replay window of a session: one bit for each of the last 1,024 sequence numbers.
//!
//! The bits are in a ring of words that is never shifted, as in RFC 6479.

use super::error::OpenError;

const WORD: u64 = u64::BITS as u64;
const WORDS: u64 = 17;
/// Size of the window in packets. The ring has one more word, because the highest sequence number
/// may be the first one in its word.
pub(super) const WINDOW: u64 = (WORDS - 1) * WORD;

/// The received packets of one session.
#[derive(Debug, Clone)]
pub(super) struct ReplayWindow {
    /// The highest received sequence number plus one; 0 before the first packet.
    next: u64,
    came: [u64; WORDS as usize],
}

impl ReplayWindow {
    /// Creates a window that rejects all sequence numbers below `next` as received.
    pub(super) fn from(next: u64) -> Self {
        let came = if next == 0 { 0 } else { u64::MAX };
        Self { next, came: [came; WORDS as usize] }
    }

    /// Returns the highest received sequence number, or 0 before the first packet.
    pub(super) fn highest(&self) -> u32 {
        self.next.saturating_sub(1) as u32
    }

    /// Returns an error if the packet was received before or is too old.
    pub(super) fn check(&self, counter: u32) -> Result<(), OpenError> {
        let (at, next) = (u64::from(counter), self.next);
        if at >= next {
            return Ok(());
        }
        if at + WINDOW < next {
            return Err(OpenError::TooOld { counter, next });
        }
        let (word, bit) = place(at);
        if self.came[word] & bit != 0 { Err(OpenError::Replayed { counter }) } else { Ok(()) }
    }

    /// Checks the packet and records it as received.
    pub(super) fn take(&mut self, counter: u32) -> Result<(), OpenError> {
        self.check(counter)?;
        let at = u64::from(counter);
        if at >= self.next {
            self.clear(at);
            self.next = at + 1;
        }
        let (word, bit) = place(at);
        self.came[word] |= bit;
        Ok(())
    }

    /// Clears the words between the highest sequence number and `at`. These words still have the
    /// bits of older packets.
    fn clear(&mut self, at: u64) {
        let first = self.next.div_ceil(WORD);
        let last = at / WORD;
        for word in (first..=last).rev().take(WORDS as usize) {
            self.came[(word % WORDS) as usize] = 0;
        }
        // `from` sets all bits. Clear those above the highest sequence number, because these
        // packets have not been received.
        if !self.next.is_multiple_of(WORD) {
            let (word, bit) = place(self.next);
            self.came[word] &= bit - 1;
        }
    }
}

/// The word and the bit of a sequence number.
fn place(at: u64) -> (usize, u64) {
    ((at / WORD % WORDS) as usize, 1 << (at % WORD))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Compares the window with a set of all received sequence numbers.
        #[test]
        fn window_matches_an_unbounded_set(
            from in prop_oneof![Just(0), 0..3_000_u64],
            jumps in proptest::collection::vec((any::<bool>(), 0..2_500_u32), 1..300),
        ) {
            let mut window = ReplayWindow::from(from);
            let mut came = BTreeSet::new();
            let mut highest = u32::try_from(from).unwrap();
            for (ahead, by) in jumps {
                let counter = if ahead { highest + by / 8 } else { highest.saturating_sub(by) };
                let at = u64::from(counter);
                let expected = match came.last().map_or(from, |last| from.max(last + 1)) {
                    next if at + WINDOW < next => Err(OpenError::TooOld { counter, next }),
                    _ if at < from || came.contains(&at) => Err(OpenError::Replayed { counter }),
                    _ => Ok(()),
                };
                prop_assert_eq!(window.check(counter), expected.clone());
                prop_assert_eq!(window.take(counter), expected.clone());
                if expected.is_ok() {
                    came.insert(at);
                    highest = highest.max(counter);
                }
            }
        }
    }

    #[test]
    fn last_counter_is_accepted_once() {
        let mut window = ReplayWindow::from(0);
        assert_eq!(window.take(u32::MAX), Ok(()));
        assert_eq!(window.take(u32::MAX), Err(OpenError::Replayed { counter: u32::MAX }));
        assert_eq!(window.take(u32::MAX - 1), Ok(()));
        let next = 1 << 32;
        assert_eq!(window.take(7), Err(OpenError::TooOld { counter: 7, next }));
    }

    #[test]
    fn window_size_is_exact() {
        let mut window = ReplayWindow::from(0);
        window.take(5_000).unwrap();
        let last = 5_001 - u32::try_from(WINDOW).unwrap();
        assert_eq!(window.take(last), Ok(()));
        assert_eq!(
            window.take(last - 1),
            Err(OpenError::TooOld { counter: last - 1, next: 5_001 })
        );
    }
}
