//! Searches random schedules of faults for a broken promise of the manual.
//!
//! | module | job |
//! |---|---|
//! | `schedule`, `notation` | A cluster with its faults and its work, and its form as one line. |
//! | `generator`, `absence` | Pick the schedules of a seed. |
//! | `run`, `site`, `work` | Carry a schedule out on whole nodes. |
//! | `history` | Records what the users of the members see. |
//! | `judge` | Compares the history with the promises. |
//! | `known` | Lists the schedules whose violations are not repaired yet. |
//! | `shrink`, `timeline` | Make a violation easy to read. |
//! | `command`, `summary` | `swim-sim search` and its report. |

mod absence;
pub(crate) mod command;
mod generator;
mod history;
mod judge;
mod known;
mod notation;
mod outcome;
mod run;
mod schedule;
mod shrink;
mod site;
mod summary;
#[cfg(test)]
mod tests;
mod timeline;
mod work;

pub use outcome::Outcome;
pub use schedule::Schedule;
