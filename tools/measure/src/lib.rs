//! Resources of this process from Linux's `/proc`: times, memory, drops, limits.
//!
//! On other systems, or if a file has an unexpected format, all values are `None` and printed as
//! `-`.
#![forbid(unsafe_code)]

use std::fs::{read_dir, read_link, read_to_string};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Thread of this process.
#[derive(Debug, Clone)]
pub struct Thread(Option<PathBuf>);

impl Thread {
    /// Returns the calling thread.
    pub fn current() -> Self {
        Self(read_link("/proc/thread-self").ok().map(|path| PathBuf::from("/proc").join(path)))
    }

    /// Returns its processor time so far, to the nanosecond.
    pub fn cpu(&self) -> Option<Duration> {
        let text = read_to_string(self.0.as_ref()?.join("schedstat")).ok()?;
        Some(Duration::from_nanos(text.split_ascii_whitespace().next()?.parse().ok()?))
    }
}

/// Returns the resident memory of this process in KiB.
pub fn resident() -> Option<u64> {
    let status = read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

/// Returns the maximum number of open files of this process.
pub fn open_files() -> Option<usize> {
    let limits = read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

/// Returns the number of datagrams that the kernel dropped because the buffer of the UDP socket
/// bound to `address` (IPv4) was full.
pub fn drops(address: SocketAddr) -> Option<u64> {
    let SocketAddr::V4(address) = address else { return None };
    // The table has addresses in the byte order of the machine.
    let ip = u32::from_ne_bytes(address.ip().octets());
    let wanted = format!("{ip:08X}:{:04X}", address.port());
    let sockets = read_to_string("/proc/net/udp").ok()?;
    let line =
        sockets.lines().find(|line| line.split_ascii_whitespace().nth(1) == Some(&wanted))?;
    line.split_ascii_whitespace().last()?.parse().ok()
}

/// Returns the number of open files of this process, including the one that this function opens.
pub fn files() -> Option<usize> {
    Some(read_dir("/proc/self/fd").ok()?.count())
}

/// Returns the number of threads of this process.
pub fn threads() -> Option<usize> {
    Some(read_dir("/proc/self/task").ok()?.count())
}

/// Formats a figure that may be missing.
pub fn format_figure(figure: Option<f64>, decimals: usize) -> String {
    figure.map_or_else(|| "-".to_owned(), |figure| format!("{figure:.decimals$}"))
}
