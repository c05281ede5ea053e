//! Finds the user of a client on this host: the owner of the socket at the other end.

use std::fs;

use rustix::process::geteuid;
use swim_util::right::User;
use tokio::net::TcpStream;

use super::sock_diag::SockDiag;

/// `TCP_ESTABLISHED`, and the two states after a client has ended only its own direction. A socket
/// in another state listens or connects at the address that the client has given up.
const CONNECTED: [u8; 3] = [1, 4, 5];

/// Asks the kernel for the clients of one listener.
pub(super) struct Users {
    /// It stays open, so that root keeps its rights while the agent is short of descriptors.
    kernel: Option<SockDiag>,
    own: u32,
    /// The ID that the kernel gives for each user outside of the agent's user namespace.
    unmapped: Option<u32>,
}

impl Users {
    pub(super) fn new() -> Self {
        Self { kernel: SockDiag::open().ok(), own: geteuid().as_raw(), unmapped: unmapped_id() }
    }

    /// Call it at the accept, because a client that has hung up has no user.
    pub(super) fn of(&mut self, stream: &TcpStream) -> User {
        match self.owner(stream) {
            None => User::Unknown,
            Some(id) if id == self.own && Some(id) == self.unmapped => User::Unknown,
            Some(id) if id == self.own || id == 0 => User::Trusted,
            Some(_) => User::Other,
        }
    }

    fn owner(&mut self, stream: &TcpStream) -> Option<u32> {
        self.kernel = self.kernel.take().or_else(|| SockDiag::open().ok());
        let (client, server) = (stream.peer_addr().ok()?, stream.local_addr().ok()?);
        let socket = self.kernel.as_ref()?.find(client, server).ok()?;
        // After a reset, the request is still readable, and another user can get the client's port.
        // So the connection must outlast the question.
        stream.peer_addr().ok()?;
        // The kernel shows a closed socket as root's.
        (socket.inode != 0 && CONNECTED.contains(&socket.state)).then_some(socket.uid)
    }
}

/// Returns `None` if the user namespace has all users.
fn unmapped_id() -> Option<u32> {
    let map = fs::read_to_string("/proc/self/uid_map").ok()?;
    if map.split_whitespace().eq(["0", "0", "4294967295"]) {
        return None;
    }
    let id = fs::read_to_string("/proc/sys/kernel/overflowuid").unwrap_or_default();
    Some(id.trim().parse().unwrap_or(65_534))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::Duration;

    use rustix::net::sockopt::set_socket_linger;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;
    use crate::http::sock_diag::{is_available, skipped};

    /// Returns the client's end and the server's.
    async fn connect(listener: &TcpListener, ip: &str) -> (TcpStream, TcpStream) {
        let client = TcpStream::connect((ip, listener.local_addr().unwrap().port())).await;
        (client.unwrap(), listener.accept().await.unwrap().0)
    }

    fn reusing(address: SocketAddr) -> TcpSocket {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(address).unwrap();
        socket
    }

    #[tokio::test]
    async fn own_user_is_found_in_each_family() {
        if !is_available() {
            return;
        }
        let (v4, mapped) = ("127.0.0.1", "::ffff:127.0.0.1");
        for (server, client) in [(v4, v4), ("::1", "::1"), (v4, mapped), (mapped, v4)] {
            let Ok(listener) = TcpListener::bind((server, 0)).await else {
                return skipped("there is no IPv6");
            };
            let (_client, stream) = connect(&listener, client).await;
            assert_eq!(Users::new().of(&stream), User::Trusted, "{client} to {server}");
        }
    }

    #[tokio::test]
    async fn client_has_a_user_until_it_closes() {
        if !is_available() {
            return;
        }
        let (listener, mut users) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Users::new());
        let (mut client, mut stream) = connect(&listener, "127.0.0.1").await;
        client.shutdown().await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(users.of(&stream), User::Trusted);
        drop(client);
        assert_eq!(users.of(&stream), User::Unknown);
    }

    #[tokio::test]
    async fn next_owner_of_the_port_lends_no_rights() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = listener.local_addr().unwrap();
        let client = reusing(([127, 0, 0, 1], 0).into()).connect(server).await.unwrap();
        let (mut stream, port) = listener.accept().await.unwrap();
        set_socket_linger(&client, Some(Duration::ZERO)).unwrap();
        drop(client);
        stream.read(&mut [0]).await.unwrap_err();
        let _next = reusing(port).connect(server).await.unwrap();
        assert_eq!(Users::new().of(&stream), User::Unknown);
    }

    #[tokio::test]
    async fn id_of_unmapped_users_is_not_trusted() {
        if !is_available() {
            return;
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (_client, stream) = connect(&listener, "127.0.0.1").await;
        let mut users = Users { unmapped: Some(geteuid().as_raw()), ..Users::new() };
        assert_eq!(users.of(&stream), User::Unknown);
    }
}
