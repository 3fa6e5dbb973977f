//! Places the machines in the diagram.
//!
//! Horizontal positions are percentages, so the diagram fits any width while its text keeps its
//! size. A place does not depend on who leads, so an election moves the links and not the machines.

use std::f64::consts::TAU;

/// The maximum number of machines in a ring layout. Larger clusters use columns.
const RING_MACHINES_MAX: usize = 6;
/// The horizontal radius of the ring, in percent.
const RING_WIDTH: f64 = 33.0;
/// The room for a machine's circle and label, above and below a ring.
const RING_MARGIN: f64 = 88.0;
/// The distance of the outer columns from the middle, in percent.
const COLUMN_OFFSET: f64 = 15.0;
/// The distance at which a link passes a voter in the middle column, in percent.
const BYPASS_OFFSET: f64 = 9.0;
/// The height of a row in the outer columns.
const ROW_HEIGHT: f64 = 36.0;
/// The least height of a voter in the middle column.
const VOTER_HEIGHT: f64 = 104.0;

/// The side of a machine on which its label is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Above,
    Below,
    /// Such a machine is drawn small, as with `Right`.
    Left,
    Right,
}

/// The centre of a machine.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Place {
    /// In percent of the width.
    pub(super) x: f64,
    /// In pixels.
    pub(super) y: f64,
    pub(super) label: Side,
}

/// The places of all machines.
#[derive(Debug)]
pub(super) struct Positions {
    pub(super) places: Vec<Place>,
    /// The height of the diagram, in pixels.
    pub(super) height: f64,
}

impl Place {
    /// Returns whether the machine is one of many in a column.
    pub(super) fn is_small(self) -> bool {
        matches!(self.label, Side::Left | Side::Right)
    }
}

impl Positions {
    /// Places the machines, given for each whether it votes.
    pub(super) fn of(votes: &[bool]) -> Self {
        match votes.len() {
            count @ ..=2 => Self::row(count),
            count @ ..=RING_MACHINES_MAX => Self::ring(count),
            _ => Self::columns(votes),
        }
    }

    /// Returns the points of a link. It bends around the voters between its ends, where it would
    /// hide their own links.
    pub(super) fn route(&self, from: Place, to: Place) -> Vec<Place> {
        let is_between = |place: &&Place| {
            let is_in_line = place.x == from.x && place.x == to.x;
            is_in_line && from.y.min(to.y) < place.y && place.y < from.y.max(to.y)
        };
        let beside = |place: &Place| Place { x: place.x + BYPASS_OFFSET, ..*place };

        let mut route = vec![from];
        route.extend(self.places.iter().filter(is_between).map(beside));
        route.push(to);
        route.sort_by(|one, other| one.y.total_cmp(&other.y));
        route
    }

    fn row(count: usize) -> Self {
        let place = |index| {
            let x = (number(index) + 0.5) * 100.0 / number(count);
            Place { x, y: 52.0, label: Side::Below }
        };
        Self { places: (0..count).map(place).collect(), height: 52.0 + RING_MARGIN }
    }

    fn ring(count: usize) -> Self {
        let radius = 32.0 + 20.0 * number(count);
        let place = |index| {
            let angle = TAU * number(index) / number(count);
            // The links lead inwards, so the labels point outwards.
            let label = if angle.cos() > 0.01 { Side::Above } else { Side::Below };
            let y = RING_MARGIN + radius * (1.0 - angle.cos());
            Place { x: 50.0 + RING_WIDTH * angle.sin(), y, label }
        };
        let places: Vec<_> = (0..count).map(place).collect();
        let lowest = places.iter().map(|place| place.y).fold(0.0, f64::max);
        Self { places, height: lowest + RING_MARGIN }
    }

    /// Puts the voters in the middle, and the others on both sides.
    fn columns(votes: &[bool]) -> Self {
        let voters = votes.iter().filter(|votes| **votes).count();
        let rows = (votes.len() - voters).div_ceil(2);
        let height =
            (number(rows + 1) * ROW_HEIGHT).max(number(voters) * VOTER_HEIGHT + ROW_HEIGHT);

        let mut places = Vec::new();
        let mut placed_voters = 0;
        for (index, votes) in votes.iter().enumerate() {
            if *votes {
                let y = (number(placed_voters) + 0.4) * height / number(voters);
                places.push(Place { x: 50.0, y, label: Side::Below });
                placed_voters += 1;
                continue;
            }

            let other = index - placed_voters;
            let y = number(other / 2 + 1) * height / number(rows + 1);
            places.push(if other.is_multiple_of(2) {
                Place { x: 50.0 - COLUMN_OFFSET, y, label: Side::Left }
            } else {
                Place { x: 50.0 + COLUMN_OFFSET, y, label: Side::Right }
            });
        }
        Self { places, height }
    }
}

fn number(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The width of the diagram on a phone.
    const NARROW_PIXELS: f64 = 356.0;

    #[test]
    fn link_bends_only_around_a_machine_in_its_way() {
        let votes: Vec<_> = (0..30).map(|index| index < 3).collect();
        let positions = Positions::of(&votes);
        let [top, middle, bottom, small, ..] = positions.places[..] else { panic!("too few") };

        assert_eq!(positions.route(top, middle), [top, middle]);
        assert_eq!(positions.route(top, small).len(), 2);
        let beside = Place { x: middle.x + BYPASS_OFFSET, ..middle };
        assert_eq!(positions.route(bottom, top), [top, beside, bottom]);
    }

    #[test]
    fn machines_stay_inside_and_apart_on_a_phone() {
        for (count, voters) in (1..=30).flat_map(|count| [1, 3, 5].map(|voters| (count, voters))) {
            let votes: Vec<_> = (0..count).map(|index| index < voters).collect();
            let Positions { places, height } = Positions::of(&votes);
            assert_eq!(places.len(), count);

            for (index, one) in places.iter().enumerate() {
                assert!((15.0..=85.0).contains(&one.x), "{count}: {one:?}");
                assert!((24.0..=height - 24.0).contains(&one.y), "{count}: {one:?}");
                for other in &places[..index] {
                    let distance =
                        ((one.x - other.x) * NARROW_PIXELS / 100.0).hypot(one.y - other.y);
                    let least = if one.is_small() || other.is_small() { 35.0 } else { 96.0 };
                    assert!(distance >= least, "{count}: {one:?} {other:?}");
                }
            }
        }
    }
}
