//! Keys and certificates of the fuzzed nodes.

use std::net::SocketAddr;
use std::sync::Arc;

use swim_node::{Config, TransportInfo};
use swim_wire::seal::{Algorithm, Key, Keyring, Mode, Seal, Zeroizing};

use crate::network::addr;
use crate::source::Source;

/// Number of nodes that have a certificate.
const NODES: usize = 3;

/// Protection of all nodes of a cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Security {
    Plaintext,
    SharedKey,
    Certificates,
}

impl Security {
    pub(crate) fn choose(source: &mut Source<'_>) -> Self {
        [Self::Plaintext, Self::Plaintext, Self::SharedKey, Self::Certificates][source.below(4)]
    }

    /// A cluster that is turning encryption on has members in different modes.
    pub(crate) fn apply(self, config: &mut Config, source: &mut Source<'_>) {
        self.apply_with(config, || source.choose(&Mode::ALL));
    }

    pub(crate) fn require(self, config: &mut Config) {
        self.apply_with(config, || Mode::Require);
    }

    fn apply_with(self, config: &mut Config, mode: impl FnOnce() -> Mode) {
        match self {
            Self::Plaintext => {}
            Self::SharedKey => {
                let secret = Zeroizing::new(std::array::from_fn(|at| at as u8));
                let key = Key::new(Algorithm::default(), secret).expect("different bytes");
                let seal = Seal::new(&config.cluster, Keyring::new(key), mode()).expect("a name");
                config.seal = Some(Arc::new(seal));
            }
            Self::Certificates => {
                config.transport = Arc::new(Certificate { name: config.name.clone() });
            }
        }
    }
}

/// A transport that proves the names of nodes. A signature is the signer's name and a weak
/// checksum, so that the fuzzer can also forge one.
struct Certificate {
    name: String,
}

fn checksum(text: &[u8]) -> u8 {
    text.iter().fold(0, |sum, byte| sum.wrapping_add(*byte))
}

impl TransportInfo for Certificate {
    fn authenticated_names(&self, peer: SocketAddr) -> Option<Arc<[String]>> {
        let node = (0..NODES).find(|&node| addr(node).ip() == peer.ip());
        Some(node.map(|node| format!("n{node}")).into_iter().collect())
    }

    fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        Some([self.name.as_bytes(), &[checksum(text)]].concat())
    }

    fn verify(&self, text: &[u8], signature: &[u8]) -> Option<Arc<[String]>> {
        let (&sum, name) = signature.split_last()?;
        let name = String::from_utf8(name.to_vec()).ok()?;
        (sum == checksum(text)).then(|| [name].into())
    }
}
