//! Network coordinates (Vivaldi, Dabek et al. 2004). They estimate round trips that no node has
//! measured.
//!
//! Each measured round trip acts as a spring between two coordinates. The spring moves this node's
//! own coordinate until the distance between the two matches the round trip. The errors of both
//! coordinates decide how far this coordinate moves.

use std::time::Duration;

use super::Engine;
use super::context::Context;
use super::message::{MemberIdx, Source};
use super::output::Profile;
use super::vec_growth::make_room;
use crate::coordinate::{Coordinate, RoundTripEstimate};
use crate::formulas::ACKS_PER_COORDINATE;
use crate::hash::mix;
use crate::rng::SwimRng;
use crate::time::micros;

/// Share of a force by which a sample moves the coordinate (the paper's `c_c`), and share by which
/// it corrects the error (`c_e`).
const CORRECTION: f64 = 0.25;
/// Minimum error in the weights. A member that reports no error would otherwise pull with twice the
/// force, and a node without an error would never move again.
const LEAST_ERROR: f64 = 0.05;
/// Minimum height in microseconds. Heights grow in proportion to their size, so they could not grow
/// from zero.
const LEAST_HEIGHT: f64 = 10.0;
/// Limit of a force, as a multiple of the usual one. A lying member or one absurd round trip thus
/// moves this node little. The usual force adapts to a changed network within twenty samples.
const OUTLIER: f64 = 4.0;
/// Share by which each sample raises or lowers the usual force.
const SPREAD_GAIN: f64 = 0.125;
/// Minimum of the usual force in microseconds, so that it can grow again.
const LEAST_SPREAD: f64 = 10.0;
/// Share of the way back to the origin that each sample adds, so that all coordinates together do
/// not drift. It shortens distances by less than a hundredth.
const GRAVITY: f64 = 1.0 / 1_024.0;

/// [`Coordinate::MAX`] in microseconds.
const MOST: f64 = Coordinate::MAX.as_micros() as f64;

/// This node's coordinate, and the latest one of each member. Takes 15 bytes a member, and nothing
/// before the first coordinate is received.
#[derive(Debug, Clone)]
pub(crate) struct Coordinates {
    /// In microseconds, like `height` and `spread`.
    position: [f64; 3],
    height: f64,
    error: f64,
    /// The usual force of a sample; 0 before the first sample.
    spread: f64,
    /// Number of acks until the next one that carries this node's coordinate.
    acks_left: u8,
    /// A separate generator, so that coordinates do not change other random draws.
    rng: SwimRng,
    of: Vec<Option<Coordinate>>,
}

impl Coordinates {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            position: [0.0; 3],
            height: LEAST_HEIGHT,
            error: Coordinate::UNKNOWN,
            spread: 0.0,
            acks_left: 0,
            rng: SwimRng::new(mix(seed)),
            of: Vec::new(),
        }
    }

    /// Counts an ack and returns this node's coordinate if the ack must carry it. One in
    /// [`ACKS_PER_COORDINATE`] does, and only to a live member at its own address. To other
    /// addresses it would amplify forged pings.
    pub(crate) fn for_ack<P: Profile>(
        &mut self,
        cx: &Context<P>,
        source: &Source<P::Address>,
    ) -> Option<Coordinate> {
        self.acks_left = self.acks_left.saturating_sub(1);
        if self.acks_left > 0 {
            return None;
        }
        let member = source.member.filter(|&member| cx.table.is_live(member))?;
        if source.address != cx.table.address(member) {
            return None;
        }
        // The gap is random, because members ping in a fixed order and some would always miss out.
        self.acks_left = ACKS_PER_COORDINATE - 1 + self.rng.below(3) as u8;
        Some(self.own())
    }

    /// Stores the coordinate of an ack, and moves this node's own by the measured round trip. If
    /// the ack has none, the member's latest one is used. An absurd coordinate is only counted, and
    /// an absurd round trip moves nothing.
    pub(crate) fn update_own<P: Profile>(
        &mut self,
        cx: &mut Context<P>,
        member: MemberIdx,
        round_trip: Duration,
        received: Option<Coordinate>,
    ) {
        if received.is_some_and(|received| !received.is_sane()) {
            cx.stats.coordinates_refused += 1;
            return;
        }
        if let Some(received) = received {
            self.keep(member, received, cx.table.profiles.len());
        }
        if round_trip <= Coordinate::MAX
            && let Some(there) = self.of(member)
        {
            self.sample(round_trip, there);
        }
    }

    fn own(&self) -> Coordinate {
        Coordinate::of_micros(self.position, self.height, self.error)
    }

    fn of(&self, member: MemberIdx) -> Option<Coordinate> {
        self.of.get(member.0 as usize).copied().flatten()
    }

    /// Drops the coordinate of a reaped member, because its index may be reused.
    pub(crate) fn forget(&mut self, member: MemberIdx) {
        if let Some(held) = self.of.get_mut(member.0 as usize) {
            *held = None;
        }
    }

    fn keep(&mut self, member: MemberIdx, coordinate: Coordinate, member_count: usize) {
        let at = member.0 as usize;
        if at >= self.of.len() {
            // Make room for all known members at once, not again for each higher index.
            let len = member_count.max(at + 1);
            make_room(&mut self.of, len);
            self.of.resize(len, None);
        }
        self.of[at] = Some(coordinate);
    }

    /// Adjusts this node's error, position and height to one round trip to a member at `there`.
    fn sample(&mut self, round_trip: Duration, there: Coordinate) {
        let round_trip = (micros(round_trip) as f64).max(1.0);
        let place = there.position();
        let mut away: [f64; 3] = std::array::from_fn(|i| self.position[i] - f64::from(place[i]));
        let mut apart = length(away);
        let heights = self.height + f64::from(there.height_micros());
        // The force is the measured round trip minus the estimated one.
        let force = self.limit_force(round_trip - apart - heights);
        // This node moves further if its own error is large, compared with the member's.
        let [own, theirs] = [self.error, there.error()].map(|error| error.max(LEAST_ERROR));
        let weight = CORRECTION * own / (own + theirs);
        let relative_error = (force.abs() / round_trip).min(1.0);
        self.error += weight * (relative_error - self.error);
        if apart < 1.0 {
            // The positions are the same to a microsecond, so any direction separates them.
            apart = heights;
            away = direction(&mut self.rng).map(|along| along * apart);
        }
        let step = weight * force;
        let per_distance = apart.recip();
        // The position takes the whole force, the height a part in proportion to its share of the
        // distance. Once positions match the distances between sites, the remaining force is the
        // delay of the access links.
        for (along, away) in self.position.iter_mut().zip(away) {
            *along = ((*along + step * per_distance * away) * (1.0 - GRAVITY)).clamp(-MOST, MOST);
        }
        let height_share = (heights * per_distance).min(1.0);
        self.height = (self.height + step * height_share).clamp(LEAST_HEIGHT, MOST);
    }

    /// Limits a force to [`OUTLIER`] times the usual one, `spread`, and then updates `spread`.
    fn limit_force(&mut self, force: f64) -> f64 {
        if self.spread == 0.0 {
            self.spread = force.abs().max(LEAST_SPREAD);
        }
        let most = OUTLIER * self.spread;
        // Equal steps up and down lead to the median, which a lying minority cannot move.
        let greater = force.abs() > self.spread;
        self.spread *= if greater { 1.0 + SPREAD_GAIN } else { 1.0 - SPREAD_GAIN };
        self.spread = self.spread.max(LEAST_SPREAD);
        force.clamp(-most, most)
    }
}

fn length(of: [f64; 3]) -> f64 {
    (of[0] * of[0] + of[1] * of[1] + of[2] * of[2]).sqrt()
}

/// A random vector of length 1. Its direction need not be uniform.
fn direction(rng: &mut SwimRng) -> [f64; 3] {
    let way = std::array::from_fn(|_| 2.0 * rng.unit() - 1.0);
    let long = length(way);
    if long < 0.01 { [1.0, 0.0, 0.0] } else { way.map(|along| along / long) }
}

impl<P: Profile> Engine<P> {
    /// This node's own coordinate; `None` if coordinates are switched off.
    pub fn coordinate(&self) -> Option<Coordinate> {
        self.coordinates.as_ref().map(Coordinates::own)
    }

    /// The latest known coordinate of a member or of this node; `None` if there is none. O(1).
    pub fn coordinate_of(&self, member: MemberIdx) -> Option<Coordinate> {
        self.cx.table.get(member)?;
        if member == self.cx.table.me {
            return self.coordinate();
        }
        self.coordinates.as_ref()?.of(member)
    }

    /// Estimates the round trip between two members, this node included. `None` if a coordinate is
    /// missing or not based on a measurement. O(1).
    pub fn round_trip_estimate(
        &self,
        one: MemberIdx,
        other: MemberIdx,
    ) -> Option<RoundTripEstimate> {
        RoundTripEstimate::between(self.coordinate_of(one)?, self.coordinate_of(other)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node after 400 round trips of about 20 ms, and the coordinate that it measured them to.
    fn settled() -> (Coordinates, Coordinate) {
        let mut own = Coordinates::new(7);
        let there = Coordinate::new([20_000, 0, 0], Duration::from_micros(500), 0.1);
        for i in 0..400 {
            own.sample(Duration::from_micros(19_000 + i % 5 * 500), there);
        }
        (own, there)
    }

    fn moved(from: &Coordinates, to: &Coordinates) -> f64 {
        length(std::array::from_fn(|i| to.position[i] - from.position[i]))
    }

    fn copy(of: &Coordinates) -> Coordinates {
        let Coordinates { position, height, error, spread, acks_left, ref rng, .. } = *of;
        Coordinates { position, height, error, spread, acks_left, rng: rng.clone(), of: Vec::new() }
    }

    #[test]
    fn absurd_round_trip_moves_coordinate_little() {
        let (before, there) = settled();
        let mut after = copy(&before);
        after.sample(Coordinate::MAX, there);
        let most = CORRECTION * OUTLIER * before.spread;
        let gravity = length(before.position) * GRAVITY;
        println!("{:.0} us of {most:.0}", moved(&before, &after));
        assert!(most < 1_500.0, "{most}: the usual force is about half a millisecond");
        assert!(moved(&before, &after) <= most + gravity);
        assert!((after.height - before.height).abs() <= most);
    }

    #[test]
    fn lying_member_moves_coordinate_little() {
        let (before, _) = settled();
        let most = CORRECTION * OUTLIER * before.spread + length(before.position) * GRAVITY;
        for far in [-4_000_000, 4_000_000] {
            let lie = Coordinate::new([far; 3], Coordinate::MAX, 0.0);
            let mut after = copy(&before);
            after.sample(Duration::from_millis(20), lie);
            assert!(moved(&before, &after) <= most, "{far}");
            assert!((after.height - before.height).abs() <= most);
        }
    }

    #[test]
    fn lying_minority_does_not_displace_coordinate() {
        for (honest, most) in [(3, 200.0), (2, 1_000.0)] {
            let (mut own, there) = settled();
            let lie = Coordinate::new([4_000_000; 3], Coordinate::MAX, 0.0);
            for sample in 1..3_000 {
                let lies = sample % (honest + 1) == 0;
                own.sample(Duration::from_millis(20), if lies { lie } else { there });
                let round_trip = own.own().round_trip_to(there).as_micros() as f64;
                assert!((round_trip - 20_000.0).abs() < most, "{sample}: {round_trip} us");
                assert!(own.spread < 5_000.0, "{sample}: {} us", own.spread);
            }
        }
    }

    #[test]
    fn coordinate_adapts_to_changed_network() {
        let (mut own, there) = settled();
        for sample in 0.. {
            own.sample(Duration::from_millis(200), there);
            let round_trip = own.own().round_trip_to(there);
            if round_trip > Duration::from_millis(180) {
                println!("from 20 to 200 ms after {sample} samples");
                return;
            }
            assert!(sample < 60, "still {round_trip:?} after 60 samples");
        }
    }

    #[test]
    fn coordinates_do_not_drift_together() {
        let mut both = [Coordinates::new(1), Coordinates::new(2)];
        for own in &mut both {
            own.position[0] = 1_000_000.0;
        }
        for _ in 0..20_000 {
            let [one, other] = &mut both;
            one.sample(Duration::from_millis(30), other.own());
            other.sample(Duration::from_millis(30), one.own());
        }
        let [one, other] = &both;
        let round_trip = one.own().round_trip_to(other.own()).as_micros();
        assert!((29_000..=31_000).contains(&round_trip), "{round_trip}");
        assert!(length(one.position) < 50_000.0, "{:?}", one.position);
    }

    #[test]
    fn equal_coordinates_separate() {
        let mut both = [Coordinates::new(1), Coordinates::new(2)];
        for _ in 0..40 {
            let [one, other] = &mut both;
            one.sample(Duration::from_millis(30), other.own());
            other.sample(Duration::from_millis(30), one.own());
        }
        let round_trip = both[0].own().round_trip_to(both[1].own()).as_micros();
        assert!((27_000..=33_000).contains(&round_trip), "{round_trip}");
        assert!(both[0].error < 0.3, "{}", both[0].error);
    }

    #[test]
    fn random_directions_cover_all_octants() {
        let mut rng = SwimRng::new(1);
        let mut octants = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let way = direction(&mut rng);
            assert!((length(way) - 1.0).abs() < 1e-9, "{way:?}");
            octants.insert(way.map(|along| along > 0.0));
        }
        assert_eq!(octants.len(), 8);
    }

    #[test]
    fn force_is_limited_to_four_times_usual() {
        let (settled, _) = settled();
        let usual = settled.spread;
        for (force, felt) in [(3.0, 3.0), (-3.0, -3.0), (5.0, 4.0), (-100.0, -4.0)] {
            let felt_here = copy(&settled).limit_force(force * usual) / usual;
            assert!((felt_here - felt).abs() < 1e-9, "{force}: {felt_here}");
        }
    }

    #[test]
    fn first_steps_have_equal_length() {
        let there = Coordinate::new([0; 3], Duration::from_micros(500), 0.1);
        let mut octants = std::collections::BTreeSet::new();
        let steps = (0..100).map(|seed| {
            let mut own = Coordinates::new(seed);
            own.sample(Duration::from_millis(30), there);
            octants.insert(own.position.map(|along| along > 0.0));
            length(own.position)
        });
        let steps: Vec<_> = steps.collect();
        assert!(steps.iter().all(|step| (step - steps[0]).abs() < 1.0), "{steps:?}");
        assert_eq!(octants.len(), 8);
        assert!(steps[0] > 1_000.0, "{} us", steps[0]);
    }

    #[test]
    fn inconsistent_round_trips_raise_the_error() {
        let there = Coordinate::new([20_000, 0, 0], Duration::from_micros(500), 0.1);
        let mut own = Coordinates::new(7);
        for i in 0..200 {
            own.sample(Duration::from_millis(if i % 2 == 0 { 10 } else { 90 }), there);
        }
        assert!((0.2..=1.0).contains(&own.error), "{}", own.error);
        assert!(settled().0.error < 0.1);
    }
}
