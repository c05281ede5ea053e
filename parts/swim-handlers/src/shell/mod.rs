//! The parts of running a command that differ between systems: its variables and its output.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use swim_util::shell::{Reach, Running, command, program, spawn};
#[cfg(unix)]
pub(crate) use unix::{is_barred, keep_reading, read_rest};
#[cfg(windows)]
pub(crate) use windows::{is_barred, keep_reading, read_rest};
