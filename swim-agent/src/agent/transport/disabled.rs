//! Replaces the other files without the feature `quic`: the transport is UDP and TCP.

use std::net::SocketAddr;
use std::path::Path;

use swim_cluster::NetTransport;
use swim_cluster::swim_transport::BindError;

use crate::agent::config::tls::{TlsError, TlsSettings};

/// Settings for QUIC, which cannot exist.
#[derive(Debug, Clone)]
pub(crate) enum Tls {}

impl Tls {
    pub(crate) fn read(_: TlsSettings) -> Result<Self, TlsError> {
        let why = "this program was built without QUIC (feature quic)";
        Err(TlsError::new("transport", why.to_owned()))
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        match *self {}
    }

    pub(crate) fn name_error(&self, _: &str) -> String {
        match *self {}
    }

    pub(crate) fn cert(&self) -> &Path {
        match *self {}
    }

    pub(crate) fn read_again(&self, _: &str) -> Result<(), String> {
        match *self {}
    }
}

/// Without certificates, there are none to renew.
#[derive(Debug, Clone, Default)]
pub(crate) struct Certificates(());

impl Certificates {
    pub(crate) async fn bind(
        &self,
        address: SocketAddr,
        _: Option<Tls>,
    ) -> Result<NetTransport, BindError> {
        NetTransport::bind(address)
    }

    pub(crate) fn apply(&self, tls: Tls) -> bool {
        match tls {}
    }

    pub(crate) async fn renew(self, _: String, _: Option<Tls>) {}
}
