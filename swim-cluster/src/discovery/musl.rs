//! Looks up host names in place of musl's resolver.
//!
//! musl asks all name servers at once and takes the first answer, so a fallback server can deny a
//! name that the first one knows. It also applies no search domain to a name with a dot.

use std::net::SocketAddr;

/// Returns true if [`look_up`] replaces the system's resolver for this host. The system still reads
/// the forms of IP addresses, such as `127.1` and `fe80::1%eth0`.
pub fn is_replaced(host: &str) -> bool {
    let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    cfg!(all(target_env = "musl", feature = "dns"))
        && super::is_name(host)
        && !host.split('.').all(is_number)
}

/// Reads the hosts file, and then asks the servers of resolv.conf in their order.
#[cfg(feature = "dns")]
pub async fn look_up(host: &str, port: u16) -> Result<Vec<SocketAddr>, String> {
    super::dns::host(None, host, port).await
}

/// Fails, because no resolver is [replaced](is_replaced).
#[cfg(not(feature = "dns"))]
pub async fn look_up(_host: &str, _port: u16) -> Result<Vec<SocketAddr>, String> {
    Err("this program uses the system's resolver".to_owned())
}
