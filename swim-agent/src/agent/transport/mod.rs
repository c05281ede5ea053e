//! The transport of the agent: UDP and TCP, or QUIC if the program has the feature `quic`.

#[cfg(not(feature = "quic"))]
mod disabled;
#[cfg(feature = "quic")]
mod files;

#[cfg(feature = "quic")]
pub(crate) type Certificates = swim_quic::renewal::Certificates<Tls>;
#[cfg(not(feature = "quic"))]
pub(crate) use disabled::{Certificates, Tls};
#[cfg(feature = "quic")]
pub(crate) use files::Tls;
