//! Access rules: allowed networks, callbacks for newcomers, rate limits.

pub use swim_node::access::{Held, Merge, Newcomer, RateLimits, Subnet};
