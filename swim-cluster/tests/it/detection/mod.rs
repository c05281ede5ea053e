//! Verdicts about other members, and about this node itself.

mod firewalls;
mod isolation;
mod proxies;
mod round_trip;
mod shortages;
mod successors;
mod verdicts;
