//! Connects the HTTP client to a TLS proxy.
//!
//! ureq's own TLS would refuse the usual self-signed certificate, which curl and our checks accept.

use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use swim_catalog::internal::tls_client;
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, LazyBuffers, NextTimeout, Transport, TransportAdapter,
};

/// Checks the file with the authority that a flag names.
pub(super) fn ca_file(path: &str) -> Result<Arc<Path>, String> {
    tls_client(Some(path.as_ref())).map(|_| Path::new(path).into())
}

/// Runs the handshake. Without a file, it trusts the authorities of the host.
pub(super) fn connect(
    plain: Box<dyn Transport>,
    details: &ConnectionDetails<'_>,
    ca_file: Option<&Path>,
) -> io::Result<Box<dyn Transport>> {
    let config = Arc::new(tls_client(ca_file).map_err(io::Error::other)?);
    let host = details.uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let mut connection = ClientConnection::new(config, name).map_err(io::Error::other)?;
    let mut plain = TransportAdapter::new(plain, Arc::clone(&details.current_time));
    plain.set_timeout(details.timeout);
    connection.complete_io(&mut plain).map_err(explain)?;
    let buffers =
        LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
    Ok(Box::new(TlsTransport { stream: StreamOwned::new(connection, plain), buffers }))
}

fn explain(error: io::Error) -> io::Error {
    use rustls::CertificateError::{Other, UnknownIssuer};
    let why = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        // The usual self-signed certificate gets the second error.
        Some(rustls::Error::InvalidCertificate(UnknownIssuer | Other(_))) => {
            "its certificate is not trusted: name its authority with --ca-file".to_owned()
        }
        Some(rustls::Error::InvalidMessage(_)) => {
            "this port has none; only a proxy adds it".to_owned()
        }
        _ => error.to_string(),
    };
    io::Error::other(format!("TLS: {why}"))
}

struct TlsTransport {
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl std::fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TlsTransport")
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.stream.get_mut().set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..amount])?;
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.stream.get_mut().set_timeout(timeout);
        let amount = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    fn is_open(&mut self) -> bool {
        // Each request has a connection of its own.
        false
    }

    fn is_tls(&self) -> bool {
        true
    }
}
