//! The settings for QUIC, if the program has the feature `quic`.

#[cfg(not(feature = "quic"))]
mod disabled;
#[cfg(feature = "quic")]
mod files;

#[cfg(not(feature = "quic"))]
pub use disabled::{Certificates, Tls};
#[cfg(feature = "quic")]
pub use files::Tls;

use crate::settings::choices::Transport;
use crate::settings::report::Report;
use crate::settings::table::{Settings, TABLE};

#[cfg(feature = "quic")]
pub type Certificates = swim_quic::internal::renewal::Certificates<Tls>;

/// Reads the certificates if the transport is QUIC. Otherwise, no setting for them may be given.
pub(crate) fn read(settings: &Settings, report: &mut Report) -> Option<Tls> {
    if settings.transport == Transport::Quic {
        return Tls::read(settings, report);
    }
    let mut keys = TABLE.all().into_iter().map(|about| about.key);
    let key = keys.find(|key| key.starts_with("tls_") && report.is_valid(key))?;
    report.error(report.place(key), "this needs QUIC (transport = \"quic\", --transport quic)");
    None
}
