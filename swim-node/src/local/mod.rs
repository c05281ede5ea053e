//! A layer.

pub(crate) mod leave;
pub(crate) mod metadata;
pub(crate) mod queries;
pub(crate) mod session_renewal;
pub(crate) mod standby;
pub(crate) mod starvation;
pub(crate) mod timing;
pub(crate) mod user_events;
pub(crate) mod wake_up;
