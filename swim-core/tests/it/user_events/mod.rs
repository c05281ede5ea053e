//! User events and queries.

mod broadcast;
mod delay;
mod fetch;
mod forged_times;
mod gossip;
mod join;
mod late;
mod load;
mod query;
mod repair;
