//! Reports skipped tests.

use std::io::Write as _;

/// Reports that the running test, or a part of it, was skipped, and why. With `SWIM_REQUIRE=1`, the
/// test fails instead. The report goes straight to standard error, because the test harness hides
/// the output of `eprintln!` when a test passes.
pub(crate) fn skipped(why: &str) {
    let required = std::env::var_os("SWIM_REQUIRE").is_some_and(|value| value == "1");
    assert!(!required, "skipped, and SWIM_REQUIRE=1: {why}");
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    // One write keeps the line whole for CI, which reads it. Standard error may be closed.
    let _ = std::io::stderr().write_all(format!("SKIPPED: {test}: {why}\n").as_bytes());
}

/// Returns whether all of 127.0.0.0/8 is local, so that each address can stand for a host. macOS
/// has only 127.0.0.1. There the test is reported as skipped.
pub(crate) fn has_loopback_hosts() -> bool {
    let has_hosts = std::net::UdpSocket::bind("127.0.0.2:0").is_ok();
    if !has_hosts {
        skipped("it needs the many loopback addresses of Linux");
    }
    has_hosts
}

/// Returns whether the machine has IPv6. Otherwise the test is reported as skipped.
pub(crate) fn has_ipv6() -> bool {
    std::net::UdpSocket::bind("[::1]:0")
        .inspect_err(|error| skipped(&format!("this machine has no IPv6 loopback ({error})")))
        .is_ok()
}
