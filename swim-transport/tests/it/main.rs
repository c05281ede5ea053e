//! The integration tests, in one program: it links once.

#[cfg(feature = "conformance")]
mod conformance;
#[cfg(feature = "conformance")]
mod conformance_rejects;
mod faulty;
mod hooked;
mod memory;
mod memory_timing;
mod net;
#[cfg(feature = "conformance")]
mod quic_like;
mod skip;
