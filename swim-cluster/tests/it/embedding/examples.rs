//! Runs the examples that are whole programs, on loopback.

#[cfg(feature = "kv")]
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../examples/balance.rs"]
mod balance;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../examples/cache.rs"]
pub(crate) mod cache;
#[cfg(feature = "conformance")]
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../examples/http_upgrade.rs"]
mod http_upgrade;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../examples/job.rs"]
mod job;
#[cfg(feature = "conformance")]
#[expect(dead_code, reason = "its `main`")]
#[path = "../../../examples/turmoil_hosts.rs"]
mod turmoil_hosts;

#[tokio::test]
async fn cache_loses_no_key_in_a_rolling_restart() {
    assert_eq!(cache::run().await.unwrap(), (0, 500));
}

#[tokio::test]
async fn job_moves_to_the_next_member() {
    assert_eq!(job::run().await.unwrap(), ["a", "b"]);
}

#[cfg(feature = "kv")]
#[tokio::test]
async fn tower_client_follows_the_servers() {
    assert_eq!(balance::run().await.unwrap(), ["a", "b", "c"]);
}

#[cfg(feature = "conformance")]
#[tokio::test]
async fn cluster_works_over_http_upgrades() {
    if crate::support::skip::has_loopback_hosts() {
        http_upgrade::run().await.assert_passed();
    }
}

#[cfg(feature = "conformance")]
#[test]
fn cluster_works_in_turmoil() {
    turmoil_hosts::check_conformance().unwrap();
}

#[cfg(feature = "conformance")]
#[test]
fn host_bounced_by_turmoil_counts_as_restarted() {
    turmoil_hosts::bounce_host().unwrap();
}
