//! Connects to one of the addresses of a host, with one descriptor at a time.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use swim_cluster::swim_transport::internal::{
    explain_connect_error, refuse_self_connection, without_delay,
};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::failure::Failure;

/// Time after which the next address is tried, as in RFC 8305. It doubles with each silent one,
/// but only once before each address has had its turn.
const FIRST_TRY: Duration = Duration::from_millis(250);

/// Connects to the first address that accepts. A silent one is tried again after the others.
pub(super) async fn connect(addresses: &[SocketAddr]) -> Result<TcpStream, Failure> {
    let open = |to| async move { refuse_self_connection(TcpStream::connect(to).await?) };
    connect_by(addresses, open).await.inspect(without_delay)
}

async fn connect_by<S, F: Future<Output = io::Result<S>>>(
    addresses: &[SocketAddr],
    open: impl Fn(SocketAddr) -> F,
) -> Result<S, Failure> {
    let mut failure = Failure::Failed("the host has no address".to_owned());
    let (mut queue, mut limit) = (VecDeque::from_iter(addresses.iter().copied()), FIRST_TRY);
    let mut untried = addresses.len();
    while let Some(address) = queue.pop_front() {
        untried = untried.saturating_sub(1);
        let opened = match queue.is_empty() {
            true => Ok(open(address).await),
            false => timeout(limit, open(address)).await,
        };
        match opened {
            Ok(Ok(stream)) => return Ok(stream),
            // The service may listen on the address that the agent could not try.
            Ok(Err(_)) if matches!(failure, Failure::NotRun(_)) => {}
            Ok(Err(error)) => failure = Failure::of(&explain_connect_error(error, address)),
            Err(_) => {
                queue.push_back(address);
                limit = 2 * if untried > 0 { FIRST_TRY } else { limit };
            }
        }
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const REFUSES: u16 = 1;
    const LACKS_PORTS: u16 = 2;
    const SILENT: u16 = u16::MAX;

    /// Each other port accepts after so many milliseconds.
    async fn result(ports: &[u16]) -> Result<u16, Failure> {
        let addresses: Vec<_> = ports.iter().map(|port| ([127, 0, 0, 1], *port).into()).collect();
        let open = |address: SocketAddr| async move {
            sleep(Duration::from_millis(address.port().into())).await;
            match address.port() {
                REFUSES => Err(io::ErrorKind::ConnectionRefused.into()),
                LACKS_PORTS => Err(io::ErrorKind::AddrNotAvailable.into()),
                port => Ok(port),
            }
        };
        timeout(Duration::from_secs(5), connect_by(&addresses, open)).await.unwrap()
    }

    #[tokio::test]
    async fn small_writes_await_no_acknowledgement() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = connect(&[listener.local_addr().unwrap()]).await.unwrap();
        assert!(stream.nodelay().unwrap());
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    async fn connection_to_itself_is_refused() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let own = socket.local_addr().unwrap();
        let error = refuse_self_connection(socket.connect(own).await.unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_address_does_not_hide_the_next() {
        assert_eq!(result(&[SILENT, SILENT, 10]).await, Ok(10));
        assert_eq!(result(&[[SILENT; 7].as_slice(), &[10]].concat()).await, Ok(10));
        assert_eq!(result(&[4_000, REFUSES]).await, Ok(4_000));
        assert_eq!(result(&[600, SILENT]).await, Ok(600));
    }

    #[tokio::test(start_paused = true)]
    async fn lack_of_local_ports_is_no_result() {
        assert!(matches!(result(&[LACKS_PORTS, REFUSES]).await, Err(Failure::NotRun(_))));
        assert!(matches!(result(&[REFUSES]).await, Err(Failure::Failed(_))));
    }
}
