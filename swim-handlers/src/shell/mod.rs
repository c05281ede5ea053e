//! The parts of running a command that differ between systems: its variables and its output.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use swim_cluster::internal::shell::{command, program, spawn};
#[cfg(unix)]
pub use unix::keep_reading;
#[cfg(unix)]
pub(crate) use unix::{is_barred, read_rest};
#[cfg(windows)]
pub use windows::keep_reading;
#[cfg(windows)]
pub(crate) use windows::{is_barred, read_rest};
