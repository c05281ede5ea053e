//! The integration tests, in one program: it links once.

mod common;
mod compatibility;
#[cfg(feature = "conformance")]
mod conformance;
mod datagrams_only;
mod extension_frames;
mod generated;
mod golden;
mod hostile;
#[cfg(feature = "seal")]
mod keyring;
mod kinds;
mod packer;
mod round_trip;
#[cfg(feature = "seal")]
mod seal;
mod sizes;
mod stored_metadata;
