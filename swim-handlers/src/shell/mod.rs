//! The parts of running a command that differ between systems: the shell, and its child processes.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::keep_reading;
#[cfg(unix)]
pub(crate) use unix::{ProcessGroup, command, is_barred, program, read_rest};
#[cfg(windows)]
pub use windows::keep_reading;
#[cfg(windows)]
pub(crate) use windows::{ProcessGroup, command, is_barred, program, read_rest};
