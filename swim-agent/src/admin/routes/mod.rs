//! One file per path of the HTTP API.

pub(crate) mod events;
pub(crate) mod force_leave;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod info;
pub(crate) mod join;
#[cfg(feature = "seal")]
pub(crate) mod keys;
#[cfg(feature = "kv")]
pub(crate) mod kv;
pub(crate) mod leave;
pub(crate) mod members;
pub(crate) mod metadata;
pub(crate) mod page;
pub(crate) mod query;
pub(crate) mod rtt;
pub(crate) mod send_event;
pub(crate) mod series;
#[cfg(feature = "catalog")]
pub(crate) mod services;
