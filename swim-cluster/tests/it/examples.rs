//! Runs the examples that are whole programs, on loopback.

#[cfg(feature = "kv")]
#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/balance.rs"]
mod balance;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/cache.rs"]
mod cache;
#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/job.rs"]
mod job;

#[tokio::test]
async fn cache_loses_no_key_in_joins_and_drains() {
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
