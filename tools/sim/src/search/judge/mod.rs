//! Compares a run with the promises of the manual.
//!
//! The judge knows only the schedule and what users see. It must not read a rule, a timer or a
//! table of the product, or it would share their mistakes.

pub(super) mod accuracy;
pub(super) mod agreement;
mod assumptions;
pub(super) mod closed_ports;
pub(super) mod completeness;
pub(super) mod deliveries;
pub(super) mod leader;
pub(super) mod leaves;
pub(super) mod paths;
pub(super) mod rejections;
pub(super) mod replacements;
pub(super) mod revivals;
pub(super) mod standing;
#[cfg(test)]
mod tests;
pub(super) mod violation;
