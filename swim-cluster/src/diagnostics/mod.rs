//! The state of a node, its counters, and the incidents that it remembers.

#[path = "../../../swim-node/src/diagnostics/contact.rs"]
pub(crate) mod contact;
#[path = "../../../swim-node/src/diagnostics/counters.rs"]
pub(crate) mod counters;
#[path = "../../../swim-node/src/diagnostics/history.rs"]
pub(crate) mod history;
pub(crate) mod info;
pub(crate) mod metrics;
#[path = "../../../swim-node/src/diagnostics/round_trip.rs"]
pub(crate) mod round_trip;
#[path = "../../../swim-node/src/diagnostics/unreached.rs"]
pub(crate) mod unreached;

pub use contact::{Contact, StreamContact};
pub use counters::Counters;
pub use history::{FailedProbe, Incident, RelayReport};
pub use info::{Info, Isolation, Missing, SessionCounts, Standstill, StateCounts};
/// Used by the program `swim`, which also knows the old names.
#[doc(hidden)]
pub use metrics::new_name;
pub use metrics::{Metric, MetricKind};
pub use round_trip::RoundTrip;
pub use swim_core::{ConvergenceStats, Coordinate, RoundTripEstimate, Stats, UnreachedReason};
pub use swim_transport::NetStats;
pub use unreached::Unreached;

pub use crate::error::RoundTripError;
