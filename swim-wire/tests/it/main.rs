//! The integration tests, in one program: it links once.

mod common;
mod compatibility;
#[cfg(feature = "conformance")]
mod conformance;
mod extension_frames;
mod generated;
mod golden;
mod hostile;
#[cfg(feature = "seal")]
mod keyring;
mod kinds;
mod round_trip;
#[cfg(feature = "seal")]
mod seal;
mod sizes;
