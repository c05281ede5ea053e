//! User events and queries.

mod bursts;
mod handlers;
mod slow_readers;
mod streams;
mod streams_only;
mod transfer;
mod user_events;
