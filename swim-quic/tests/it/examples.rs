//! Runs the example of a transport without streams, on loopback.

use swim_cluster::conformance::Check;

#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/datagrams_only.rs"]
mod datagrams_only;

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the many loopback addresses of Linux")]
async fn cluster_works_over_datagrams_with_quic() {
    datagrams_only::with_quic().await.unwrap().assert_passed_without(&[Check::CrashEvidence]);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the many loopback addresses of Linux")]
async fn join_over_bare_datagrams_names_the_cause() {
    let report = datagrams_only::without_quic().await;
    assert_eq!(report.failed(), [Check::Join], "{report}");
    assert!(report.to_string().contains("a node needs streams"), "{report}");
}
