//! Protection of the agents' packets: none, a shared key, or QUIC with certificates.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use swim_cluster::keys::{Algorithm, Key, Keyring, Mode};
use swim_cluster::{Node, NodeBuilder};
use swim_quic::{Identity, QuicTransport};
use swim_transport::Transport;

use crate::arguments::Arguments;

type Error = Box<dyn std::error::Error + Send + Sync>;

pub(crate) enum Security {
    Plain,
    Key(Keyring),
    Certificates(Box<CertifiedIssuer<'static, KeyPair>>),
}

impl Security {
    pub(crate) fn new(arguments: &Arguments) -> Result<Self, Error> {
        if arguments.plain {
            return Ok(Self::Plain);
        }
        if !arguments.quic {
            return Ok(Self::Key(Keyring::new(Key::generate(Algorithm::default())?)));
        }
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "soak");
        let authority = CertifiedIssuer::self_signed(authority, new_key()?)?;
        Ok(Self::Certificates(Box::new(authority)))
    }

    /// Starts the node of this name on a transport. Each life gets a new certificate.
    pub(crate) async fn spawn(
        &self,
        builder: NodeBuilder,
        name: &str,
        transport: impl Transport,
    ) -> Result<Node, Error> {
        Ok(match self {
            Self::Plain => builder.transport(transport).spawn().await?,
            Self::Key(ring) => {
                builder.seal(ring.clone(), Mode::Require).transport(transport).spawn().await?
            }
            Self::Certificates(authority) => {
                let key = new_key()?;
                let own = CertificateParams::new([name.to_owned()])?.signed_by(&key, authority)?;
                let (ca, own, key) = (authority.pem(), own.pem(), key.serialize_pem());
                let identity = Identity::from_pem(ca.as_bytes(), own.as_bytes(), key.as_bytes())?;
                let quic = QuicTransport::over(transport, identity, swim_quic::Mode::Require);
                builder.transport(quic).spawn().await?
            }
        })
    }
}

/// The default of rcgen is P-384, which would take most of the time of a run.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}
