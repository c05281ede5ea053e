//! Recognises the streams of a transparent proxy, which connects from the IP of its client.
//!
//! Another host cannot connect to a loopback address, so such a stream comes from a process on this
//! host. The exception is the kernel's NAT, which keeps a stream whole and shows a crash.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::net::TcpStream;

use super::dual_stack::canonical;

/// Number of streams that are remembered. A node asks when it reads the first packet of a stream.
const REMEMBERED: usize = 1_024;

/// The sources of the latest streams that have passed a proxy.
#[derive(Debug, Default)]
pub(super) struct Proxied(Mutex<VecDeque<SocketAddr>>);

impl Proxied {
    /// Notes an accepted stream.
    pub(super) fn note(&self, stream: &TcpStream, from: SocketAddr) {
        let is_proxied = !from.ip().is_loopback()
            && stream.local_addr().is_ok_and(|to| canonical(to).ip().is_loopback())
            && !is_redirected(stream);
        let mut sources = self.lock();
        sources.retain(|it| *it != from);
        if is_proxied {
            sources.push_front(from);
            sources.truncate(REMEMBERED);
        }
    }

    pub(super) fn contains(&self, from: SocketAddr) -> bool {
        self.lock().contains(&from)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<SocketAddr>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns true if the kernel's NAT has led a stream to loopback. It can do that only for IPv4.
#[cfg(target_os = "linux")]
fn is_redirected(stream: &TcpStream) -> bool {
    let original = socket2::SockRef::from(stream).original_dst_v4();
    original.ok().and_then(|it| it.as_socket()).is_some_and(|it| !it.ip().is_loopback())
}

/// Other systems do not show their NAT, and `pf` usually redirects to loopback.
#[cfg(not(target_os = "linux"))]
fn is_redirected(_: &TcpStream) -> bool {
    true
}
