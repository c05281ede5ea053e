//! User events and queries.

mod bursts;
mod handlers;
mod lost_answers;
mod restarts;
mod slow_readers;
mod streams;
mod streams_only;
mod transfer;
mod tree;
mod user_events;
