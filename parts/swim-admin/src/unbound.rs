//! Addresses of listeners that the host does not have yet, such as that of a container bridge.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The addresses that are not bound so far, each with its setting and its latest error.
#[derive(Debug, Clone, Default)]
pub struct UnboundAddresses(watch::Sender<BTreeMap<(&'static str, SocketAddr), String>>);

impl UnboundAddresses {
    /// Lists an address of the setting `key` until it is bound.
    pub fn add(&self, key: &'static str, address: SocketAddr) -> UnboundAddress {
        let unbound = UnboundAddress { key, address, all: self.clone() };
        unbound.note(&io::ErrorKind::AddrNotAvailable.into());
        unbound
    }

    /// Describes each address in one line.
    pub(crate) fn problems(&self) -> Vec<String> {
        let all = self.0.borrow();
        all.iter().map(|((key, address), why)| format!("{address} ({key}): {why}")).collect()
    }
}

/// One of the [`UnboundAddresses`].
#[derive(Debug)]
pub struct UnboundAddress {
    key: &'static str,
    address: SocketAddr,
    all: UnboundAddresses,
}

impl UnboundAddress {
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Calls `bind` until it succeeds. Other errors than a missing address can pass too.
    pub async fn bind<S>(self, bind: impl Fn(SocketAddr) -> io::Result<S>) -> S {
        loop {
            match bind(self.address) {
                Ok(socket) => {
                    self.all.0.send_modify(|all| drop(all.remove(&(self.key, self.address))));
                    return socket;
                }
                Err(error) => self.note(&error),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn note(&self, error: &io::Error) {
        let why = match error.kind() {
            io::ErrorKind::AddrNotAvailable => "this host does not have the address".to_owned(),
            _ => error.to_string(),
        };
        self.all.0.send_modify(|all| drop(all.insert((self.key, self.address), why)));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn address_is_a_problem_until_it_is_bound() {
        let (all, start) = (UnboundAddresses::default(), Instant::now());
        let unbound = all.add("dns_listen", ([10, 9, 0, 1], 53).into());
        let binding = tokio::spawn(unbound.bind(move |_| match start.elapsed().as_secs() {
            0..60 => Err(io::ErrorKind::AddrNotAvailable.into()),
            60..120 => Err(io::Error::other("in use")),
            seconds => Ok(seconds),
        }));
        for why in ["this host does not have the address", "in use"] {
            sleep(Duration::from_secs(50)).await;
            assert_eq!(all.problems(), [format!("10.9.0.1:53 (dns_listen): {why}")]);
        }
        assert_eq!(binding.await.unwrap(), 120);
        assert!(all.problems().is_empty());
    }
}
