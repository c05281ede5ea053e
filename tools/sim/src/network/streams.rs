//! Streams: the behaviour of TCP in the same network.

use std::time::Duration;

use crate::node::Via;
use crate::rng::SimRng;

/// Effect of loss on streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Streams {
    /// No loss: a round trip for the handshake, then the data.
    Lossless,
    /// The whole stream is lost with the probability of one datagram, which is harsher than TCP.
    OneShot,
    /// SYNs repeated after 1, 3 and 7 s within a dial limit of 5 s; segments after 200 ms,
    /// doubling.
    Tcp,
    /// Like `Tcp`, and the repetitions outlast a cut, so that data can arrive after its end.
    Resuming,
}

/// Pairs of nodes between which datagrams are blocked while streams pass, as behind a firewall that
/// drops UDP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Blocked {
    /// No pair.
    Nowhere,
    /// All pairs.
    Everywhere,
    /// All pairs with node 0.
    AtOne,
    /// Pairs of an even and an odd index.
    BetweenHalves,
}

impl Blocked {
    pub(crate) fn is_between(self, from: u32, to: u32) -> bool {
        match self {
            Self::Nowhere => false,
            Self::Everywhere => true,
            Self::AtOne => from == 0 || to == 0,
            Self::BetweenHalves => from % 2 != to % 2,
        }
    }
}

/// Payload of one segment in bytes.
const SEGMENT: u32 = 1_460;
/// Size of the IP and TCP headers with timestamps, in bytes.
const HEADER: u32 = 52;
/// Segments without payload in one exchange: handshake, close, last acknowledgements.
const BARE_SEGMENTS: u32 = 8;
/// Time after which an agent gives up connecting.
pub(crate) const DIAL_LIMIT: Duration = Duration::from_secs(5);
const FIRST_SYN_AGAIN: Duration = Duration::from_secs(1);
const FIRST_SEGMENT_AGAIN: Duration = Duration::from_millis(200);
/// Time after which Linux gives up a connection whose data is not acknowledged.
const DATA_LIMIT: Duration = Duration::from_secs(900);
const MOST_ROUNDS: u32 = 8;

/// Loss in the two directions between the ends of a stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Losses {
    pub(crate) forth: f64,
    pub(crate) back: f64,
}

impl Streams {
    /// Returns the time until a lost packet is sent again, if it is. `waited` has passed since the
    /// first attempt.
    pub(crate) fn next_attempt(self, via: Via, waited: Duration) -> Option<Duration> {
        let (first, limit) = match (self, via) {
            (Self::Resuming, Via::Stream) => (FIRST_SYN_AGAIN, DIAL_LIMIT),
            (Self::Resuming, Via::Answer) => (FIRST_SEGMENT_AGAIN, DATA_LIMIT),
            _ => return None,
        };
        let delay = waited + first;
        (waited + delay < limit).then_some(delay)
    }

    /// Returns the time that the handshake needs beyond its round trip, or `None` if it fails.
    pub(crate) fn dial(self, losses: Losses, rng: &mut SimRng) -> Option<Duration> {
        if losses.forth >= 1.0 || losses.back >= 1.0 {
            return None;
        }
        match self {
            // One shot: `carry` draws the loss once for the whole stream.
            Self::Lossless | Self::OneShot => Some(Duration::ZERO),
            Self::Tcp | Self::Resuming => {
                let (mut passed, mut wait) = (Duration::ZERO, FIRST_SYN_AGAIN);
                while rng.chance(losses.forth) || rng.chance(losses.back) {
                    passed += wait;
                    wait *= 2;
                    if passed >= DIAL_LIMIT {
                        return None;
                    }
                }
                Some(passed)
            }
        }
    }

    /// Returns the delay by lost segments until all `bytes` have arrived, or `None` if they never
    /// do.
    pub(crate) fn carry(self, bytes: u32, loss: f64, rng: &mut SimRng) -> Option<Duration> {
        match self {
            Self::Lossless => (loss < 1.0).then_some(Duration::ZERO),
            Self::OneShot => (!rng.chance(loss)).then_some(Duration::ZERO),
            Self::Tcp | Self::Resuming => {
                let mut left = bytes.div_ceil(SEGMENT).max(1);
                let (mut passed, mut wait) = (Duration::ZERO, FIRST_SEGMENT_AGAIN);
                for _ in 0..MOST_ROUNDS {
                    left = (0..left).filter(|_| rng.chance(loss)).count() as u32;
                    if left == 0 {
                        return Some(passed);
                    }
                    passed += wait;
                    wait *= 2;
                }
                None
            }
        }
    }
}

/// Returns the size of the headers in both directions, for a new stream with `bytes` of payload.
pub(crate) fn overhead(bytes: u32) -> u32 {
    HEADER * (BARE_SEGMENTS + carry_segments(bytes))
}

/// Returns the size of the headers of an answer on an open stream.
pub(crate) fn answer_overhead(bytes: u32) -> u32 {
    HEADER * carry_segments(bytes)
}

/// Counts segments with payload, and one acknowledgement for every second of them.
fn carry_segments(bytes: u32) -> u32 {
    let segments = bytes.div_ceil(SEGMENT);
    segments + segments / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_is_slower_with_loss_and_fails_unconnected() {
        let mut rng = SimRng::new(4);
        let losses = Losses { forth: 0.2, back: 0.2 };
        let dials: Vec<_> = (0..1_000).map(|_| Streams::Tcp.dial(losses, &mut rng)).collect();
        let at_once = dials.iter().filter(|dial| **dial == Some(Duration::ZERO)).count();
        let failed = dials.iter().filter(|dial| dial.is_none()).count();
        assert!((580..700).contains(&at_once), "{at_once}");
        assert!((20..80).contains(&failed), "{failed}");
        let cut = Losses { forth: 0.0, back: 1.0 };
        assert_eq!(Streams::Tcp.dial(cut, &mut rng), None);
        assert_eq!(Streams::Lossless.dial(cut, &mut rng), None);
    }
}
