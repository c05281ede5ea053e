//! Network coordinates, from which members estimate round trips that they did not measure.

use std::fmt;
use std::time::Duration;

/// A member's network coordinate. The distance of two coordinates estimates the round trip between
/// their members, even if these never exchanged a message.
///
/// It is a position in three dimensions and a height, as in Vivaldi (Dabek et al. 2004). The
/// distance between positions stands for the network between sites, and heights for the access
/// links. The error says how well the coordinate predicted the round trips that its member
/// measured.
///
/// All numbers have a fixed point, so there is no NaN and no infinity. Position and height are in
/// microseconds, the error is in parts of 2^-15. The range is 8.388 s to each side and 16.777 s of
/// height, but members reject coordinates beyond [`MAX`](Self::MAX).
///
/// ```
/// use std::time::Duration;
/// use swim_core::Coordinate;
///
/// let here = Coordinate::new([0, 0, 0], Duration::from_micros(100), 0.1);
/// let there = Coordinate::new([3_000, 4_000, 0], Duration::from_micros(200), 0.2);
/// assert_eq!(here.round_trip_to(there), Duration::from_micros(5_000 + 100 + 200));
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Coordinate([u8; Coordinate::LEN]);

/// Number of encoded units in an error of 1.0.
const ERROR_PARTS: f64 = 32_768.0;
/// Largest signed number of 24 bits.
const MOST: i32 = (1 << 23) - 1;

impl Coordinate {
    /// Length of an encoded coordinate in bytes: three signed numbers of three bytes for the
    /// position, three bytes for the height and two for the error, each in network order.
    pub const LEN: usize = 14;
    /// Members reject a coordinate if its height or the distance along one axis is above this
    /// limit. Longer round trips are not worth an estimate.
    pub const MAX: Duration = Duration::from_secs(4);
    /// Error of a member that has not measured anything so far. It is the largest that members
    /// accept.
    pub const UNKNOWN: f64 = 1.5;

    /// Creates a coordinate from a position and a height in microseconds, and an error from 0 to
    /// [`UNKNOWN`](Self::UNKNOWN). Values beyond the range of the encoding are clamped.
    pub fn new(position: [i32; 3], height: Duration, error: f64) -> Self {
        // The cast saturates, and turns a NaN into 0.
        let error = (error * ERROR_PARTS + 0.5) as u16;
        Self::packed(position, u32::try_from(height.as_micros()).unwrap_or(u32::MAX), error)
    }

    /// Takes the height in microseconds and the error in parts of 2^-15.
    fn packed(position: [i32; 3], height: u32, error: u16) -> Self {
        let mut bytes = [0; Self::LEN];
        let (places, rest) = bytes.split_at_mut(9);
        for (place, along) in places.as_chunks_mut::<3>().0.iter_mut().zip(position) {
            place.copy_from_slice(&along.clamp(-MOST, MOST).to_be_bytes()[1..]);
        }
        rest[..3].copy_from_slice(&height.min((1 << 24) - 1).to_be_bytes()[1..]);
        rest[3..].copy_from_slice(&error.to_be_bytes());
        Self(bytes)
    }

    /// Creates a coordinate from the engine's numbers, which are in microseconds.
    pub(crate) fn of_micros(position: [f64; 3], height: f64, error: f64) -> Self {
        let error = (error * ERROR_PARTS + 0.5) as u16;
        Self::packed(position.map(|along| along as i32), height as u32, error)
    }

    /// Decodes a coordinate. All bytes are valid.
    pub const fn from_bytes(bytes: [u8; Self::LEN]) -> Self {
        Self(bytes)
    }

    /// Encodes the coordinate.
    pub const fn to_bytes(self) -> [u8; Self::LEN] {
        self.0
    }

    /// Returns the position in microseconds.
    pub fn position(self) -> [i32; 3] {
        // The sign is the first of 24 bits.
        std::array::from_fn(|i| (self.number(3 * i) << 8) as i32 >> 8)
    }

    /// Returns the height above the position.
    pub fn height(self) -> Duration {
        Duration::from_micros(self.height_micros().into())
    }

    pub(crate) fn height_micros(self) -> u32 {
        self.number(9)
    }

    /// Returns the running mean of the relative error of its predictions: 0.1 is 10 %. It is
    /// [`UNKNOWN`](Self::UNKNOWN) if the member has not measured anything so far.
    pub fn error(self) -> f64 {
        f64::from(u16::from_be_bytes([self.0[12], self.0[13]])) / ERROR_PARTS
    }

    /// Estimates the round trip between the members of two coordinates.
    pub fn round_trip_to(self, other: Self) -> Duration {
        let (here, there) = (self.position(), other.position());
        let square = |i: usize| f64::from(here[i] - there[i]).powi(2);
        let apart = (square(0) + square(1) + square(2)).sqrt();
        Duration::from_micros(apart.round() as u64) + self.height() + other.height()
    }

    /// Returns true if an honest member may have this coordinate.
    pub(crate) fn is_sane(self) -> bool {
        let most = Self::MAX.as_micros() as u32;
        let near = self.position().into_iter().all(|along| along.unsigned_abs() <= most);
        near && self.height_micros() <= most && self.error() <= Self::UNKNOWN
    }

    /// Returns true if the member had measured a round trip before it sent this coordinate.
    /// Otherwise the coordinate is meaningless.
    pub fn is_known(self) -> bool {
        self.error() < Self::UNKNOWN
    }

    /// Returns the number of 24 bits that begins at byte `at`.
    fn number(self, at: usize) -> u32 {
        u32::from_be_bytes([0, self.0[at], self.0[at + 1], self.0[at + 2]])
    }
}

impl fmt::Debug for Coordinate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Coordinate")
            .field("position", &self.position())
            .field("height", &self.height())
            .field("error", &self.error())
            .finish()
    }
}

/// An estimate of a round trip from two network coordinates.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct RoundTripEstimate {
    /// The estimated round trip.
    pub round_trip: Duration,
    /// The relative error to expect: the greater [`Coordinate::error`] of the two.
    pub error: f64,
}

impl RoundTripEstimate {
    /// Estimates the round trip between two members; `None` if one of them has not measured
    /// anything.
    pub(crate) fn between(one: Coordinate, other: Coordinate) -> Option<Self> {
        let (round_trip, error) = (one.round_trip_to(other), one.error().max(other.error()));
        (one.is_known() && other.is_known()).then_some(Self { round_trip, error })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinate_survives_its_encoding() {
        let micros = Duration::from_micros;
        for (position, height, error) in [
            ([0, 0, 0], 0, 0.0),
            ([-1, 1, -MOST], 1, 0.25),
            ([4_000_000, -4_000_000, MOST], (1 << 24) - 1, 1.5),
        ] {
            let coordinate = Coordinate::new(position, micros(height), error);
            assert_eq!(coordinate.position(), position);
            assert_eq!(coordinate.height(), micros(height));
            assert_eq!(coordinate.error(), error);
            assert_eq!(Coordinate::from_bytes(coordinate.to_bytes()), coordinate);
        }
    }

    #[test]
    fn out_of_range_values_are_clamped() {
        let far = Coordinate::new([i32::MIN, i32::MAX, 0], Duration::MAX, f64::INFINITY);
        assert_eq!(far.position(), [-MOST, MOST, 0]);
        assert_eq!(far.height(), Duration::from_micros((1 << 24) - 1));
        assert!(far.error() > 1.9 && !far.is_sane());
        assert_eq!(Coordinate::new([0; 3], Duration::ZERO, f64::NAN).error(), 0.0);
    }

    #[test]
    fn distance_is_finite_for_all_bytes() {
        for byte in [0, 0x7f, 0x80, 0xff] {
            let strange = Coordinate::from_bytes([byte; Coordinate::LEN]);
            let origin = Coordinate::new([0; 3], Duration::ZERO, 0.0);
            let far = strange.round_trip_to(origin);
            assert_eq!(far, origin.round_trip_to(strange));
            assert!(far < Duration::from_secs(40));
        }
    }
}
