//! Failure detection: probes, suspicions and local health.

mod confirmations;
mod contacts;
mod crash;
mod death_report;
mod hurry;
mod isolation;
mod local_health;
mod monitors;
mod other_verdicts;
mod path_health;
mod probe;
mod probe_schedule;
mod relay;
mod reprobe;
mod stream_fallback;
mod stream_fallback_limits;
mod stream_fallback_per_member;
mod successor;
mod suspicion;
mod throttle;
mod tolerated_pause;
