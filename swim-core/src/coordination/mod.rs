//! Placement of keys, a leader hint and a quorum check, computed from the view of one member.
//!
//! **A gossip view is no consensus.** Each member computes from what it knows now. After a change,
//! two members can get different results for seconds. During a partition, they do so until it ends.
//! So two members can own the same key or lead at the same time.
//!
//! Use these functions where that costs only work done twice, or a request that is forwarded:
//! caches, shards of idempotent jobs, the choice of who sends a report. If two owners would damage
//! data, take a lock with a fencing token from a system with consensus, such as etcd, or from a
//! database.
//!
//! ```
//! use std::time::Duration;
//! use swim_core::coordination::{Ring, RingMember, Side, leader};
//!
//! // Each member gets the same owner from the same list.
//! let ring = Ring::new(["a", "b", "c"].map(RingMember::new));
//! assert_eq!(ring.owner("user-42"), Some("a"));
//!
//! // Twice as many keys go to `d`. Copies go to different zones.
//! let member = |name: &str, weight, zone: &str| {
//!     RingMember { name: name.into(), weight, zone: Some(zone.into()) }
//! };
//! let ring = Ring::new([member("d", 2, "north"), member("e", 1, "north"), member("f", 1, "south")]);
//! assert!(ring.owners("user-42", 2).contains(&"f"));
//!
//! // `a` has just returned, so `b` leads for now.
//! let live_for = [("a", 2), ("b", 600), ("c", 600)];
//! let live_for = live_for.map(|(name, seconds)| (name, Duration::from_secs(seconds)));
//! assert_eq!(leader(live_for, Duration::from_secs(10)), Some("b"));
//!
//! assert!(Side { live: 3, known: 5 }.has_quorum(5));
//! ```
//!
//! With the member list of a [`GossipProtocol`](crate::GossipProtocol):
//!
//! ```
//! use swim_core::GossipProtocol;
//! use swim_core::coordination::{Ring, RingMember, Side};
//!
//! fn ring_and_side(node: &GossipProtocol) -> (Ring, Side) {
//!     let live = node.records().filter(|member| member.state.is_live() && !member.is_standby());
//!     let ring =
//!         live.map(|it| RingMember::from_values(it.id.as_str(), |key| it.metadata.get(key)));
//!     (Ring::new(ring), Side::new(node.records().map(|member| member.state)))
//! }
//! ```

mod leader;
mod quorum;
pub(crate) mod ring;

pub use leader::leader;
pub use quorum::Side;
pub use ring::{Ring, RingMember};
