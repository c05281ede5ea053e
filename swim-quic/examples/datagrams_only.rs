//! A cluster on a network that carries only datagrams. QUIC adds the streams that nodes need.
//!
//! `cargo run -p swim-quic --example datagrams_only`
//!
//! Each node needs its own IP. On macOS, first add 127.0.0.2 and 127.0.0.3 as aliases of `lo0`.

use std::error::Error;
use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use swim_cluster::conformance::{self, Check, Report};
use swim_quic::{Identity, Mode, QuicTransport};
use swim_transport::{Oversize, Transport};
use tokio::io::Empty;
use tokio::net::UdpSocket;

/// Stands for your network, such as a radio or an overlay.
struct Datagrams(UdpSocket);

impl Datagrams {
    async fn bind(number: u8) -> io::Result<Self> {
        let socket = UdpSocket::bind(SocketAddr::from(([127, 0, 0, number], 0))).await?;
        // Otherwise the first datagram is lost.
        socket.writable().await?;
        Ok(Self(socket))
    }
}

impl Transport for Datagrams {
    type Stream = Empty;

    fn local_addr(&self) -> SocketAddr {
        self.0.local_addr().expect("a bound socket")
    }

    /// The least that `QuicTransport` needs.
    fn max_datagram(&self) -> usize {
        1_232
    }

    fn send_to(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        Oversize::check(datagram.len(), self.max_datagram())?;
        // A lost datagram is no error.
        let _ = self.0.try_send_to(datagram, to);
        Ok(())
    }

    async fn recv_from(&self, buf: &mut BytesMut) -> io::Result<SocketAddr> {
        buf.clear();
        buf.reserve(self.max_datagram());
        let (_, from) = self.0.recv_buf_from(buf).await?;
        Ok(from)
    }

    async fn connect(&self, _: SocketAddr) -> io::Result<Empty> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn accept(&self) -> io::Result<(Empty, SocketAddr)> {
        std::future::pending().await
    }
}

/// Fails at the join, with an error that names the cause.
pub(crate) async fn without_quic() -> Report {
    conformance::run(Datagrams::bind).await
}

pub(crate) async fn with_quic() -> Result<Report, Box<dyn Error>> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;

    let bind = async |number| -> Result<_, Box<dyn Error>> {
        let key = KeyPair::generate()?;
        let own = CertificateParams::new([format!("n{number}")])?.signed_by(&key, &authority)?;
        let [authority, own, key] = [authority.pem(), own.pem(), key.serialize_pem()];
        let identity = Identity::from_pem(authority.as_bytes(), own.as_bytes(), key.as_bytes())?;
        Ok(QuicTransport::over(Datagrams::bind(number).await?, identity, Mode::Require))
    };
    Ok(conformance::run(bind).await)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    println!("Without QUIC:\n{}", without_quic().await);
    let report = with_quic().await?;
    // No kernel closes the streams of a crashed process, so a crash looks like a pause.
    report.assert_passed_without(&[Check::CrashEvidence]);
    print!("With QUIC:\n{report}");
    Ok(())
}
