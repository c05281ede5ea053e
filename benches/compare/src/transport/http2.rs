//! The peer of requests: HTTP/2 of the crate `h2`, over rustls with `ring` and AES-256-GCM.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::workload::{Outcome, Workload, repeat};

/// The window of a stream and of the connection. No request waits for it.
const WINDOW: u32 = 4 << 20;

/// Posts a payload on an open connection. The server answers with the same bytes.
pub(super) struct Post {
    client: SendRequest<Bytes>,
    payload: Vec<u8>,
}

impl Post {
    pub(super) async fn new(len: usize) -> Outcome<Self> {
        let [near, far] = connect().await?;
        let mut client = h2::client::Builder::new();
        client.initial_window_size(WINDOW).initial_connection_window_size(WINDOW);
        // If the server fails, the request does too.
        tokio::spawn(serve(far));
        let (client, connection) = client.handshake(near).await?;
        tokio::spawn(connection);
        Ok(Self { client, payload: vec![7; len] })
    }
}

impl Workload for Post {
    async fn run(&mut self, times: u64) -> Outcome<Duration> {
        let uri = http::Uri::from_static("https://localhost/echo");
        let post = async || {
            let mut client = self.client.clone().ready().await?;
            let (response, mut body) =
                client.send_request(http::Request::post(&uri).body(())?, false)?;
            body.send_data(self.payload.clone().into(), true)?;
            let answer = read(response.await?.into_body()).await?;
            assert_eq!(answer.len(), self.payload.len());
            Ok(())
        };
        repeat(times, post).await
    }
}

/// Answers each request in a task of its own, as hyper does.
async fn serve(stream: TlsStream<TcpStream>) -> Result<(), h2::Error> {
    let mut server = h2::server::Builder::new();
    server.initial_window_size(WINDOW).initial_connection_window_size(WINDOW);
    let mut connection = server.handshake::<_, Bytes>(stream).await?;
    while let Some((request, mut respond)) = connection.accept().await.transpose()? {
        tokio::spawn(async move {
            let payload = read(request.into_body()).await?;
            respond.send_response(http::Response::new(()), false)?.send_data(payload.into(), true)
        });
    }
    Ok(())
}

/// Returns a whole body in one piece, as a handler of swim gets it.
async fn read(mut body: RecvStream) -> Result<Vec<u8>, h2::Error> {
    let mut chunks = Vec::new();
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        chunks.push(chunk);
    }
    Ok(chunks.concat())
}

/// Returns the client's and the server's end of a connection on loopback.
async fn connect() -> Outcome<[TlsStream<TcpStream>; 2]> {
    let cipher_suites = vec![ring::cipher_suite::TLS13_AES_256_GCM_SHA384];
    #[expect(deprecated, reason = "only for its lack of post-quantum algorithms")]
    let provider = Arc::new(CryptoProvider { cipher_suites, ..ring::default_provider() });
    let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key.into())?;
    let mut roots = RootCertStore::empty();
    roots.add(identity.cert.der().clone())?;
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (near, (far, _)) =
        tokio::try_join!(TcpStream::connect(listener.local_addr()?), listener.accept())?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let (near, far) = tokio::try_join!(
        TlsConnector::from(Arc::new(client)).connect("localhost".try_into()?, near),
        TlsAcceptor::from(Arc::new(server)).accept(far),
    )?;
    Ok([near.into(), far.into()])
}
