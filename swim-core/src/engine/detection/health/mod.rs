//! The node's own health: it decides how far the silence of a member counts against that member.

pub(crate) mod auto_tune;
pub(super) mod isolation;
pub(crate) mod local_health;
pub(crate) mod own_outage;
pub(crate) mod path_health;
pub(crate) mod receive_clock;
pub(crate) mod throttle;
