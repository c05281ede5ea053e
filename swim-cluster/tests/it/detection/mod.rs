//! Verdicts about other members, and about this node itself.

mod firewalls;
mod isolation;
mod new_names;
mod proxies;
mod round_trip;
mod shortages;
mod successors;
mod verdicts;
mod wake_ups;
