//! The parts of running a command that differ between systems: the shell, and its child processes.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub(crate) use system::keep_reading;
pub(super) use system::{ProcessGroup, command, program, read_rest};
