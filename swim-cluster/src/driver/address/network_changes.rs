//! Waits for a change of the host's interfaces, addresses or routes, so that an idle node need not
//! poll them.
//!
//! Only Linux reports changes, by netlink. The reports are not parsed: the caller asks the host.

/// A subscription to the reports of the kernel. It starts with the first wait.
#[derive(Default)]
pub(crate) struct NetworkChanges {
    #[cfg(target_os = "linux")]
    subscription: netlink::Subscription,
}

impl NetworkChanges {
    /// Waits until the network may have changed since the last return. Without reports, that is at
    /// once. Cancel safe. Needs a runtime with I/O.
    pub(crate) async fn next(&mut self) {
        #[cfg(target_os = "linux")]
        self.subscription.next().await;
    }
}

#[cfg(target_os = "linux")]
mod netlink {
    use std::io;
    use std::os::fd::OwnedFd;

    use rustix::io::{Errno, read};
    use rustix::net::netlink::SocketAddrNetlink;
    use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};
    use swim_transport::internal::is_shortage;
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    /// `RTMGRP_LINK`, and `RTMGRP_*_IFADDR` and `RTMGRP_*_ROUTE` of IPv4 and IPv6.
    const GROUPS: u32 = 0x1 | 0x10 | 0x40 | 0x100 | 0x400;

    #[derive(Default)]
    pub(super) enum Subscription {
        #[default]
        NotStarted,
        Open(AsyncFd<OwnedFd>),
        /// A sandbox may forbid netlink.
        Failed,
    }

    impl Subscription {
        pub(super) async fn next(&mut self) {
            let result = match self {
                Self::NotStarted => subscribe().map(|socket| *self = Self::Open(socket)),
                Self::Open(socket) => discard_reports(socket).await,
                Self::Failed => Ok(()),
            };
            // After a shortage, the next wait tries again.
            if let Err(error) = result
                && !is_shortage(&error)
            {
                tracing::debug!(
                    %error,
                    "cannot use netlink: polling the address of this host"
                );
                *self = Self::Failed;
            }
        }
    }

    #[allow(deprecated, reason = "the successor is `unsafe`, and an `OwnedFd` meets its condition")]
    fn subscribe() -> io::Result<AsyncFd<OwnedFd>> {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
        // A router can change thousands of routes a second. A full buffer wakes nobody.
        sockopt::set_socket_recv_buffer_size(&socket, 1)?;
        bind(&socket, &SocketAddrNetlink::new(0, GROUPS))?;
        AsyncFd::with_interest(socket, Interest::READABLE)
    }

    /// Waits for a report, and empties the socket.
    async fn discard_reports(socket: &AsyncFd<OwnedFd>) -> io::Result<()> {
        let mut ready = socket.ready(Interest::READABLE | Interest::ERROR).await?;
        loop {
            match read(socket.get_ref(), &mut [0_u8; 1]) {
                // `NOBUFS` means that reports were lost.
                Ok(_) | Err(Errno::NOBUFS) => {}
                Err(Errno::AGAIN) => break,
                Err(error) => return Err(error.into()),
            }
        }
        ready.clear_ready();
        Ok(())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::SocketAddr;
    use std::process::Command;
    use std::time::Duration;

    use swim_transport::Network;
    use tokio::time::timeout;

    use super::*;
    use crate::Node;

    /// Returns true in a network namespace. Elsewhere, runs the calling test again in a new one.
    fn enter_own_network() -> bool {
        crate::namespace::enter("--net", "/".as_ref(), "ip -batch /dev/null")
    }

    #[tokio::test]
    async fn only_changes_end_the_wait() {
        if !enter_own_network() {
            return;
        }
        let mut changes = NetworkChanges::default();
        changes.next().await;
        // The first script overflows the buffer of the socket.
        for script in [
            "printf 'address add 10.0.0.%s/32 dev lo\\n' $(seq 100) | ip -batch -",
            "ip address delete 10.0.0.1/32 dev lo",
            "ip link set lo up",
        ] {
            assert!(timeout(Duration::from_millis(10), changes.next()).await.is_err(), "{script}");
            assert!(Command::new("sh").args(["-c", script]).status().unwrap().success());
            timeout(Duration::from_secs(60), changes.next()).await.expect(script);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn wait_ends_at_once_without_reports() {
        let mut changes = NetworkChanges { subscription: netlink::Subscription::Failed };
        timeout(Duration::from_millis(1), changes.next()).await.unwrap();
    }

    #[test]
    fn own_transport_needs_no_io_of_the_runtime() {
        if !enter_own_network() {
            return;
        }
        let script = "ip link set lo up && ip address add 10.0.0.1/32 dev lo";
        assert!(Command::new("sh").args(["-c", script]).status().unwrap().success());
        // As with `panic = "abort"`, a caught panic ends the process too.
        std::panic::set_hook(Box::new(|_| std::process::exit(1)));
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
            let bind = |address| async move { Ok(Network::new().bind(address).unwrap()) };
            let builder = Node::builder().name("a").bind(SocketAddr::from(([10, 0, 0, 1], 7946)));
            let node = builder.bind_host_transport(bind).spawn().await.unwrap();
            assert!(timeout(Duration::from_secs(20), node.stopped()).await.is_err());
        });
    }
}
