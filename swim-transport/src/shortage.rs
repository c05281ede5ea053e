//! Recognizes errors that say only that this process or its host has run out of something. They
//! are no evidence about a peer, an address or a file, and the same call may work a moment later.

use std::error::Error;
use std::io::{self, ErrorKind};

use crate::socket_errors::errno;

/// A resource that this process or its host has run out of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("this process is short of {}", self.resource())]
#[non_exhaustive]
pub enum Shortage {
    /// No further file or socket can be opened.
    Descriptors,
    /// The kernel has no memory for a socket, a buffer or a process.
    Memory,
    /// No further thread or process can be started.
    Threads,
    /// No local port is free for a connection.
    Ports,
}

impl Shortage {
    /// Returns the name of the resource, such as "file descriptors".
    pub fn resource(self) -> &'static str {
        match self {
            Self::Descriptors => "file descriptors",
            Self::Memory => "memory",
            Self::Threads => "threads or processes",
            Self::Ports => "local ports",
        }
    }

    /// Returns the shortage that has caused an error, if one has.
    ///
    /// It is meant for calls that open or start something. `EAGAIN` counts, so do not pass the errors
    /// of reads and writes that may block. `EADDRNOTAVAIL` does not count, because it also means that
    /// the host has no address of that IP version.
    pub fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        let Some(error) = error.downcast_ref::<io::Error>() else {
            return error.downcast_ref().copied().or_else(|| Self::of(error.source()?));
        };
        match (error.raw_os_error(), error.kind()) {
            (Some(errno::EMFILE | errno::ENFILE), _) => Some(Self::Descriptors),
            (Some(errno::ENOBUFS), _) | (_, ErrorKind::OutOfMemory) => Some(Self::Memory),
            (Some(_), ErrorKind::WouldBlock) => Some(Self::Threads),
            // `source` would skip the wrapped error.
            _ => Self::of(error.get_ref()?),
        }
    }
}

impl From<Shortage> for io::Error {
    fn from(shortage: Shortage) -> Self {
        Self::other(shortage)
    }
}

/// Returns true if an error, or one of its sources, is a [`Shortage`] of this process.
pub fn is_shortage(error: &io::Error) -> bool {
    Shortage::of(error).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("cannot run it")]
    struct Wrapper(#[source] io::Error);

    #[test]
    fn shortage_is_found_among_the_sources() {
        let no_descriptor = || io::Error::from_raw_os_error(errno::EMFILE);
        let wrapped = io::Error::other(Wrapper(no_descriptor()));
        for error in [no_descriptor(), io::Error::other(no_descriptor()), wrapped] {
            assert_eq!(Shortage::of(&error), Some(Shortage::Descriptors), "{error:?}");
        }
        assert_eq!(Shortage::of(&io::Error::from(Shortage::Ports)), Some(Shortage::Ports));
        assert!(is_shortage(&io::Error::from_raw_os_error(errno::ENOBUFS)));
    }

    #[test]
    fn errors_about_others_are_no_shortage() {
        use ErrorKind::{AddrNotAvailable, ConnectionRefused, NotFound, TimedOut, WouldBlock};
        for kind in [AddrNotAvailable, ConnectionRefused, NotFound, TimedOut, WouldBlock] {
            assert!(!is_shortage(&kind.into()), "{kind:?}");
            assert!(!is_shortage(&io::Error::other(Wrapper(kind.into()))), "{kind:?}");
        }
    }
}
