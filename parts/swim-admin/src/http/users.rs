//! Finds the user of a client on this host: the owner of the socket at the other end.

use std::net::SocketAddr;
use std::path::Path;
use std::{fs, io};

use rustix::process::geteuid;
use swim_util::right::{Obstacle, User};
use tokio::net::TcpStream;

use super::sock_diag::{Ownership, SockDiag};
use super::tcp_table;

/// `TCP_ESTABLISHED`, and the two states after a client has ended only its own direction. A socket
/// in another state listens or connects at the address that the client has given up.
const CONNECTED: [u8; 3] = [1, 4, 5];

/// The user `nobody`, and the default of `kernel.overflowuid`.
const NOBODY: u32 = 65_534;

/// Asks the kernel for the clients of one listener.
pub(super) struct Users {
    /// It stays open, so that root keeps its rights while the agent is short of descriptors.
    kernel: Option<SockDiag>,
    own: u32,
    /// The ID that the kernel gives for each user outside of the agent's user namespace.
    unmapped: Option<u32>,
    /// With tokens, only the log needs the user. That is not worth a search in `/proc`.
    has_tokens: bool,
}

impl Users {
    pub(super) fn new(has_tokens: bool) -> Self {
        Self {
            has_tokens,
            kernel: SockDiag::open().ok(),
            own: geteuid().as_raw(),
            unmapped: unmapped_id(Path::new("/proc")),
        }
    }

    /// Returns the user and its ID. Call it at the accept, because a client that has hung up has no
    /// user.
    pub(super) fn of(&mut self, stream: &TcpStream) -> (User, Option<u32>) {
        self.kernel = self.kernel.take().or_else(|| SockDiag::open().ok());
        let owner = self.owner(stream);
        let user = match owner {
            Err(obstacle) => User::Unknown(obstacle),
            Ok(id) if Some(id) == self.unmapped => {
                User::Unknown(if id == self.own { Obstacle::Unmapped } else { Obstacle::Outside })
            }
            Ok(id) if id == self.own || id == 0 => User::Trusted,
            Ok(id) => User::Other(id),
        };
        (user, owner.ok().filter(|id| Some(*id) != self.unmapped))
    }

    fn owner(&self, stream: &TcpStream) -> Result<u32, Obstacle> {
        let client = stream.peer_addr().or(Err(Obstacle::HungUp))?;
        let server = stream.local_addr().or(Err(Obstacle::HungUp))?;
        let found = self.find(client, server);
        // After a reset, the request is still readable, and another user can get the client's port.
        // So the connection must outlast the question.
        stream.peer_addr().or(Err(Obstacle::HungUp))?;
        match found? {
            Ownership { state, uid, is_open: true } if CONNECTED.contains(&state) => Ok(uid),
            _ => Err(Obstacle::HungUp),
        }
    }

    /// Finds the client's socket. A way to ask the kernel works if it shows the server's socket.
    ///
    /// NAT usually keeps the client's port, but sockets of several users can have that port. So the
    /// port alone identifies nobody.
    fn find(&self, client: SocketAddr, server: SocketAddr) -> Result<Ownership, Obstacle> {
        let by_netlink =
            |local, peer| Some(self.kernel.as_ref()?.find(local, peer).ok()?.ownership);
        let by_table =
            |local, peer| if self.has_tokens { None } else { tcp_table::find(local, peer) };
        for find in [&by_netlink as &dyn Fn(_, _) -> _, &by_table] {
            if let Some(socket) = find(client, server) {
                return Ok(socket);
            }
            if find(server, client).is_some() {
                return Err(Obstacle::Translated);
            }
        }
        Err(Obstacle::NoLookup)
    }
}

/// Returns `None` only if the user namespace is known to have all users.
fn unmapped_id(proc: &Path) -> Option<u32> {
    let has_all_users = match fs::read_to_string(proc.join("self/uid_map")) {
        Ok(map) => map.split_whitespace().eq(["0", "0", "4294967295"]),
        // A kernel without user namespaces lacks only this file.
        Err(error) => error.kind() == io::ErrorKind::NotFound && proc.join("self/stat").exists(),
    };
    if has_all_users {
        return None;
    }
    let id = fs::read_to_string(proc.join("sys/kernel/overflowuid")).unwrap_or_default();
    Some(id.trim().parse().unwrap_or(NOBODY))
}

#[cfg(test)]
mod tests {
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
            assert_eq!(Users::new(false).of(&stream).0, User::Trusted, "{client} to {server}");
            let without_netlink = Users { kernel: None, ..Users::new(false) };
            assert_eq!(without_netlink.owner(&stream), Ok(geteuid().as_raw()), "{client}");
        }
    }

    #[tokio::test]
    async fn client_has_a_user_until_it_closes() {
        if !is_available() {
            return;
        }
        let (listener, mut users) =
            (TcpListener::bind("127.0.0.1:0").await.unwrap(), Users::new(false));
        let (mut client, mut stream) = connect(&listener, "127.0.0.1").await;
        client.shutdown().await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(users.of(&stream).0, User::Trusted);
        drop(client);
        assert_eq!(users.of(&stream).0, User::Unknown(Obstacle::HungUp));
        assert_eq!(Users { kernel: None, ..users }.owner(&stream), Err(Obstacle::HungUp));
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
        assert_eq!(Users::new(false).of(&stream).0, User::Unknown(Obstacle::HungUp));
    }

    #[tokio::test]
    async fn id_of_unmapped_users_is_not_trusted() {
        if !is_available() {
            return;
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (_client, stream) = connect(&listener, "127.0.0.1").await;
        let mut users = Users { unmapped: Some(geteuid().as_raw()), ..Users::new(false) };
        assert_eq!(users.of(&stream), (User::Unknown(Obstacle::Unmapped), None));
        users.own += 1;
        assert_eq!(users.of(&stream), (User::Unknown(Obstacle::Outside), None));
    }

    #[tokio::test]
    async fn client_without_a_socket_counts_as_translated() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (server, translated) = (listener.local_addr().unwrap(), ([127, 0, 0, 2], 1).into());
        if is_available() {
            assert_eq!(
                Users::new(false).find(translated, server).err(),
                Some(Obstacle::Translated)
            );
        }
    }

    #[test]
    fn nobody_is_unmapped_unless_proc_denies_it() {
        let proc = tempfile::tempdir().unwrap();
        let proc = proc.path();
        assert_eq!(unmapped_id(proc), Some(NOBODY));
        fs::create_dir(proc.join("self")).unwrap();
        for (file, text, expected) in [
            ("self/stat", "", None),
            ("self/uid_map", "65534 4242 1\n", Some(NOBODY)),
            ("self/uid_map", "  0  0 4294967295\n", None),
        ] {
            fs::write(proc.join(file), text).unwrap();
            assert_eq!(unmapped_id(proc), expected, "{file}: {text}");
        }
    }
}
