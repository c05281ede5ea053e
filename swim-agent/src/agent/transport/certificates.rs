//! Picks up renewed certificates while the agent runs.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use swim_cli::output;
use swim_cluster::NetTransport;
use swim_cluster::swim_transport::BindError;
use swim_quic::{Identity, QuicTransport};
use tokio::task;
use tokio::time::sleep;

use crate::agent::transport::files::Tls;
use crate::agent::transport::udp_or_quic::UdpOrQuic;

/// Pause between two readings of the certificate files.
const PERIOD: Duration = Duration::from_secs(30);

/// The QUIC transport of the running node, if it has one, and the settings for it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Certificates(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The node owns the transport, and drops it when it stops.
    transport: Weak<QuicTransport>,
    /// Settings of the last SIGHUP.
    reloaded: Option<Tls>,
}

impl Certificates {
    fn with_state<R>(&self, use_it: impl FnOnce(&mut State) -> R) -> R {
        use_it(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Binds the transport of the node, and keeps a reference to it if it is QUIC.
    pub(crate) async fn bind(
        &self,
        address: SocketAddr,
        tls: Option<Tls>,
    ) -> Result<UdpOrQuic, BindError> {
        let Some(tls) = tls else { return Ok(UdpOrQuic::Udp(NetTransport::bind(address)?.into())) };
        // A node that moves to another address keeps its renewed certificate.
        let (identity, mode) = match self.with_state(|state| state.transport.upgrade()) {
            Some(former) => (former.identity(), former.mode()),
            None => (tls.identity, tls.mode),
        };
        let transport = Arc::new(QuicTransport::bind(address, identity, mode).await?);
        self.with_state(|state| state.transport = Arc::downgrade(&transport));
        Ok(UdpOrQuic::Quic(transport))
    }

    /// Applies settings that were read again.
    pub(crate) fn apply(&self, tls: Tls) {
        if let Some(transport) = self.with_state(|state| state.transport.upgrade()) {
            if transport.mode() != tls.mode {
                match transport.set_mode(tls.mode) {
                    true => tracing::info!("TLS mode is {}", tls.mode),
                    false => tracing::warn!("this change needs a restart: tls_mode"),
                }
            }
            replace(&transport, tls.identity.clone());
        }
        self.with_state(|state| state.reloaded = Some(tls));
    }

    /// Reads the files regularly, until the node with this name stops.
    pub(crate) async fn renew(self, name: String, start: Option<Tls>) {
        let Some(mut tls) = start else { return };
        let (mut last_error, mut warnings) = (String::new(), tls.warnings().len());
        loop {
            sleep(PERIOD).await;
            if let Some(reloaded) = self.with_state(|state| state.reloaded.take()) {
                tls = reloaded;
            }
            let (settings, name) = (tls.clone(), name.clone());
            // A disk that hangs must not stop the agent.
            let read = task::spawn_blocking(move || settings.read_again(&name)).await;
            let (transport, is_outdated) =
                self.with_state(|state| (state.transport.upgrade(), state.reloaded.is_some()));
            let (Ok(read), Some(transport)) = (read, transport) else { return };
            if is_outdated {
                continue;
            }
            match read {
                Ok(identity) => {
                    last_error.clear();
                    // The age in a warning changes, so their number decides.
                    let current = identity.warnings();
                    if std::mem::replace(&mut warnings, current.len()) < current.len() {
                        current.iter().for_each(|warning| tracing::warn!("{warning}"));
                    }
                    replace(&transport, identity);
                }
                Err(why) if why != last_error => {
                    tracing::error!("the certificate stays as it is, and so do revocations: {why}");
                    last_error = why;
                }
                Err(_) => {}
            }
        }
    }
}

fn replace(transport: &QuicTransport, identity: Identity) {
    if transport.identity() != identity {
        let left = output::age(identity.time_left());
        transport.set_identity(identity);
        tracing::info!("certificate files have changed; the certificate expires in {left}");
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use rcgen::{CertificateParams, KeyPair};
    use swim_cluster::keys::write_private;

    use super::*;
    use crate::agent::config::tls::{TlsSettings, Transport};

    /// Writes a certificate that is its own authority.
    fn write(dir: &Path) {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(["a".to_owned()]).expect("a DNS name");
        let certificate = params.self_signed(&key).expect("a certificate").pem();
        fs::write(dir.join("a.pem"), certificate).expect("a file");
        // It exists only after the first call.
        let _ = fs::remove_file(dir.join("a.key"));
        write_private(&dir.join("a.key"), key.serialize_pem().as_bytes()).expect("a file");
    }

    #[tokio::test(start_paused = true)]
    async fn renewed_files_are_used_within_a_minute() {
        let dir = std::env::temp_dir().join(format!("swim-certificates-{}", std::process::id()));
        fs::create_dir_all(&dir).expect("a directory");
        write(&dir);
        let certificate = dir.join("a.pem");
        let settings = TlsSettings {
            transport: Some(Transport::Quic),
            tls_ca: Some(certificate.clone()),
            tls_cert: Some(certificate),
            tls_key: Some(dir.join("a.key")),
            ..TlsSettings::default()
        };
        let tls = Tls::read(settings).expect("valid files");
        let certificates = Certificates::default();
        let any = ([127, 0, 0, 1], 0).into();
        let bound = certificates.bind(any, Some(tls.clone())).await.expect("a free port");
        let UdpOrQuic::Quic(transport) = &bound else { panic!("{bound:?}") };
        let first = transport.identity();
        tokio::spawn(certificates.renew("a".to_owned(), Some(tls)));
        sleep(Duration::from_secs(60)).await;
        assert_eq!(transport.identity(), first);
        write(&dir);
        sleep(Duration::from_secs(60)).await;
        assert_ne!(transport.identity(), first);
        fs::remove_dir_all(dir).expect("this directory");
    }
}
