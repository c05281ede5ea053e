//! Binds the shipped transports on loopback.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use swim_quic::{Identity, Mode, QuicTransport};
use swim_transport::{BindError, MemoryTransport, NetTransport, Network};

use super::nodes;

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

pub(crate) fn udp_and_tcp() -> impl AsyncFn(u8) -> Result<NetTransport, BindError> {
    async |_| NetTransport::bind(ANY_PORT)
}

pub(crate) fn memory() -> impl AsyncFn(u8) -> Result<MemoryTransport, BindError> {
    let network = Network::new();
    async move |_| network.bind(ANY_PORT)
}

pub(crate) fn quic() -> impl AsyncFn(u8) -> Result<QuicTransport, BindError> {
    let identities = identities().expect("valid parameters of certificates");
    async move |number| {
        let identity = identities[usize::from(number) - 1].clone();
        QuicTransport::bind(ANY_PORT, identity, Mode::Require).await
    }
}

/// Returns certificates of one authority for the nodes 1 and 2.
fn identities() -> Result<[Identity; 2], Box<dyn Error>> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let issue = |number| -> Result<Identity, Box<dyn Error>> {
        let key = KeyPair::generate()?;
        let params = CertificateParams::new([nodes::name(number)])?;
        let certificate = params.signed_by(&key, &authority)?.pem();
        let (authority, key) = (authority.pem(), key.serialize_pem());
        Ok(Identity::from_pem(authority.as_bytes(), certificate.as_bytes(), key.as_bytes())?)
    };
    Ok([issue(1)?, issue(2)?])
}
