//! Classifies socket errors: a datagram was lost, and why, or the socket is broken.

use std::io::{Error, ErrorKind};

/// Error numbers that std has no [`ErrorKind`] for: no buffer space, message too long, host down,
/// bad descriptor, too many open files in the process and in the system.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) mod errno {
    pub(crate) const ENOBUFS: i32 = 105;
    pub(super) const EMSGSIZE: i32 = 90;
    pub(super) const EHOSTDOWN: i32 = 112;
    pub(super) const EBADF: i32 = 9;
    pub(crate) const EMFILE: i32 = 24;
    pub(crate) const ENFILE: i32 = 23;
}
#[cfg(windows)]
pub(crate) mod errno {
    pub(crate) const ENOBUFS: i32 = 10055;
    pub(super) const EMSGSIZE: i32 = 10040;
    pub(super) const EHOSTDOWN: i32 = 10064;
    pub(super) const EBADF: i32 = 10038; // WSAENOTSOCK
    pub(crate) const EMFILE: i32 = 10024;
    pub(crate) const ENFILE: i32 = 4; // ERROR_TOO_MANY_OPEN_FILES
}
#[cfg(not(any(target_os = "linux", target_os = "android", windows)))]
pub(crate) mod errno {
    pub(crate) const ENOBUFS: i32 = 55;
    pub(super) const EMSGSIZE: i32 = 40;
    pub(super) const EHOSTDOWN: i32 = 64;
    pub(super) const EBADF: i32 = 9;
    pub(crate) const EMFILE: i32 = 24;
    pub(crate) const ENFILE: i32 = 23;
}

/// Why a datagram was lost. Sending and receiving can both report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The send buffer or the queue of the interface is full.
    BufferFull,
    /// A firewall or a prohibited route of this host rejected the datagram (EPERM, EACCES), or no
    /// socket is bound to the destination. Windows reports the latter in a later call.
    Refused,
    /// No route, no interface, or an address of an IP version that the socket does not support.
    Unreachable,
    /// The datagram is above the MTU of the interface, and the system does not fragment it.
    TooLarge,
    /// Any other reason. On Linux, EINVAL means port 0, a blackhole route, or that this host has
    /// lost its own address.
    Other,
}

/// Returns the reason for a lost datagram, or `None` if the socket itself is broken.
///
/// Few errors mean a broken socket, so an unknown error counts as a lost datagram.
pub(crate) fn classify(error: &Error) -> Option<Loss> {
    match error.raw_os_error() {
        Some(errno::ENOBUFS) => return Some(Loss::BufferFull),
        Some(errno::EMSGSIZE) => return Some(Loss::TooLarge),
        Some(errno::EHOSTDOWN) => return Some(Loss::Unreachable),
        Some(errno::EBADF) => return None,
        _ => {}
    }
    match error.kind() {
        _ if is_from_tokio(error) => None,
        ErrorKind::WouldBlock | ErrorKind::OutOfMemory => Some(Loss::BufferFull),
        ErrorKind::PermissionDenied | ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset => {
            Some(Loss::Refused)
        }
        ErrorKind::HostUnreachable
        | ErrorKind::NetworkUnreachable
        | ErrorKind::NetworkDown
        | ErrorKind::AddrNotAvailable => Some(Loss::Unreachable),
        ErrorKind::BrokenPipe | ErrorKind::NotConnected | ErrorKind::Unsupported => None,
        _ => Some(Loss::Other),
    }
}

/// Returns true if the error does not come from the system. Tokio returns such an error when the
/// runtime of the socket has shut down. The socket is then useless.
fn is_from_tokio(error: &Error) -> bool {
    error.kind() == ErrorKind::Other && error.raw_os_error().is_none()
}

/// Whether an error of `accept` means that the listener is broken. Other errors concern one stream
/// or a temporary lack of resources.
pub(crate) fn listener_is_broken(error: &Error) -> bool {
    error.raw_os_error() == Some(errno::EBADF)
        || is_from_tokio(error)
        || matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_errors_count_as_lost_datagrams() {
        let cases = [
            (ErrorKind::WouldBlock, Loss::BufferFull),
            (ErrorKind::ConnectionRefused, Loss::Refused),
            (ErrorKind::ConnectionReset, Loss::Refused),
            (ErrorKind::HostUnreachable, Loss::Unreachable),
            (ErrorKind::NetworkUnreachable, Loss::Unreachable),
            (ErrorKind::NetworkDown, Loss::Unreachable),
            (ErrorKind::AddrNotAvailable, Loss::Unreachable),
            (ErrorKind::PermissionDenied, Loss::Refused),
            (ErrorKind::InvalidInput, Loss::Other),
            (ErrorKind::Interrupted, Loss::Other),
        ];
        for (kind, loss) in cases {
            assert_eq!(classify(&kind.into()), Some(loss), "{kind:?}");
        }
        assert_eq!(classify(&Error::from_raw_os_error(errno::ENOBUFS)), Some(Loss::BufferFull));
        assert_eq!(classify(&Error::from_raw_os_error(errno::EMSGSIZE)), Some(Loss::TooLarge));
        assert_eq!(classify(&Error::from_raw_os_error(errno::EHOSTDOWN)), Some(Loss::Unreachable));
    }

    #[test]
    fn broken_socket_is_not_a_lost_datagram() {
        assert_eq!(classify(&Error::from_raw_os_error(errno::EBADF)), None);
        assert_eq!(classify(&ErrorKind::BrokenPipe.into()), None);
        let shut_down = Error::other("the runtime has shut down");
        assert_eq!(classify(&shut_down), None);
        assert!(listener_is_broken(&shut_down));
    }

    #[test]
    fn listener_survives_temporary_errors() {
        assert!(!listener_is_broken(&Error::from_raw_os_error(errno::EMFILE)));
        assert!(!listener_is_broken(&ErrorKind::ConnectionAborted.into()));
        assert!(!listener_is_broken(&ErrorKind::NetworkDown.into()));
        assert!(listener_is_broken(&Error::from_raw_os_error(errno::EBADF)));
        assert!(listener_is_broken(&ErrorKind::InvalidInput.into()));
    }
}
