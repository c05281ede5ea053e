//! Goals of the rows.

use swim_benches::{Operation, SIZES};

/// Values at [`SIZES`]; `None` if there is no value.
pub(crate) type Values = [Option<f64>; SIZES.len()];

const fn each(value: f64) -> Values {
    [Some(value); SIZES.len()]
}

const fn all([a, b, c, d]: [f64; SIZES.len()]) -> Values {
    [Some(a), Some(b), Some(c), Some(d)]
}

const fn at_10k(value: f64) -> Values {
    [None, None, Some(value), None]
}

/// Microseconds per member to learn a view.
pub(crate) const LEARN: Values = all([0.7, 0.7, 0.7, 1.2]);
/// Bytes of a ping with eight updates.
pub(crate) const BYTES: Values = each(240.0);
/// Microseconds to compare two equal views, both sides together.
pub(crate) const EXCHANGE: Values = at_10k(20.0);
/// Bytes to compare two equal views.
pub(crate) const EXCHANGE_BYTES: Values = at_10k(64.0);
/// Row without a goal.
pub(crate) const OPEN: Values = [None; SIZES.len()];

/// Returns the goal for an operation, in microseconds.
pub(crate) fn of(operation: Operation) -> Values {
    match operation {
        Operation::Ping => each(0.4),
        Operation::PingKnown => all([1.5, 1.5, 1.5, 3.5]),
        Operation::PingFresh => all([3.0, 3.0, 3.0, 6.0]),
        Operation::Probe => each(0.25),
        Operation::FailedProbe => each(3.0),
        Operation::Gossip => each(2.0),
        Operation::IdleSecond => at_10k(15.0),
        _ => OPEN,
    }
}
