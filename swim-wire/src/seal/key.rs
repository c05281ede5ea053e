//! A secret key of the cluster, and the keys that are derived from it.

use std::fmt;
use std::str::FromStr;

use base64::engine::{Engine as _, general_purpose::STANDARD};
use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::Zeroizing;

use super::carrier::Series;
use super::cipher::{Algorithm, Cipher};
use super::error::KeyError;
use super::header::SessionId;
use super::key_id::KeyId;

/// Bytes of a secret, for both algorithms.
pub(super) const SECRET_LEN: usize = 32;
/// Random bytes that give each wrapped key a cipher of its own.
pub(super) const SALT_LEN: usize = 16;
/// Bytes of a secret in base64.
const TEXT_LEN: usize = SECRET_LEN.div_ceil(3) * 4;

/// A secret of 256 bits, and the algorithm that uses it.
///
/// Its memory is overwritten on drop. Debug output shows only its algorithm and its ID.
/// [`to_text`](Self::to_text) returns the secret, as `algorithm:base64`.
///
/// ```
/// use swim_wire::seal::{Algorithm, Key};
/// let key = Key::generate(Algorithm::Aes256Gcm)?;
/// assert_eq!(key.to_text().parse::<Key>()?.id(), key.id());
/// assert_eq!(format!("{key:?}"), format!("Key(aes-256-gcm {})", key.id()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Key {
    algorithm: Algorithm,
    id: KeyId,
    /// In a box, because each move of a key would leave a copy that nothing overwrites.
    secret: Box<Zeroizing<[u8; SECRET_LEN]>>,
}

impl Key {
    /// Generates a key with the system's random source.
    ///
    /// # Errors
    /// [`KeyError::Random`] if the random source fails.
    pub fn generate(algorithm: Algorithm) -> Result<Self, KeyError> {
        let mut secret = Zeroizing::new([0; SECRET_LEN]);
        getrandom::fill(&mut *secret).map_err(|_| KeyError::Random)?;
        Self::new(algorithm, secret)
    }

    /// Creates a key from a secret. The secret must come from a random source; do not use a
    /// password.
    ///
    /// # Errors
    /// [`KeyError::Weak`] if all bytes are the same, as in a placeholder.
    pub fn new(
        algorithm: Algorithm,
        secret: Zeroizing<[u8; SECRET_LEN]>,
    ) -> Result<Self, KeyError> {
        if secret.iter().all(|byte| *byte == secret[0]) {
            return Err(KeyError::Weak);
        }
        let mut id = [0; 4];
        derive(&secret, &[b"swim seal 1 key id", &[algorithm.label()]], &mut id);
        Ok(Self { algorithm, id: KeyId(id), secret: Box::new(secret) })
    }

    /// Returns the ID.
    pub fn id(&self) -> KeyId {
        self.id
    }

    /// Returns the algorithm.
    pub fn algorithm(&self) -> Algorithm {
        self.algorithm
    }

    /// Returns the secret as `algorithm:base64`, the format of keyring files. Do not log it.
    pub fn to_text(&self) -> Zeroizing<String> {
        let (name, mut digits) = (self.algorithm.name(), Zeroizing::new([0; TEXT_LEN]));
        let written = STANDARD.encode_slice(self.secret.as_slice(), &mut *digits);
        debug_assert_eq!(written, Ok(TEXT_LEN));
        // Allocated with its final capacity, because a growing string leaves copies of the secret
        // in memory.
        let mut text = Zeroizing::new(String::with_capacity(name.len() + 1 + TEXT_LEN));
        text.push_str(name);
        text.push(':');
        text.extend(digits.iter().map(|digit| char::from(*digit)));
        text
    }

    /// Whether both keys have the same secret, and not only the same ID.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        // The caller has both keys, so the timing reveals nothing.
        self.algorithm == other.algorithm && self.secret == other.secret
    }

    /// Derives the cipher of one session, with HKDF-Expand (RFC 5869). The key is uniformly random,
    /// so HKDF-Extract is not needed. Datagrams and streams have different keys, so a packet of one
    /// carrier cannot be decrypted on the other.
    pub(super) fn cipher(&self, session: SessionId, series: Series) -> Cipher {
        let parts = [self.algorithm.label(), series as u8];
        self.derive_cipher(&[b"swim seal 1 session", &parts, &session.0])
    }

    /// Derives the cipher that wraps one other key.
    pub(super) fn wrapping_cipher(&self, salt: &[u8; SALT_LEN]) -> Cipher {
        self.derive_cipher(&[b"swim seal 1 wrap", &[self.algorithm.label()], salt])
    }

    fn derive_cipher(&self, info: &[&[u8]]) -> Cipher {
        let mut secret = Zeroizing::new([0; SECRET_LEN]);
        derive(&self.secret, info, &mut *secret);
        Cipher::new(self.algorithm, &secret)
    }

    /// Returns algorithm and secret, to be wrapped.
    pub(super) fn to_bytes(&self) -> Zeroizing<[u8; 1 + SECRET_LEN]> {
        let mut bytes = Zeroizing::new([0; 1 + SECRET_LEN]);
        bytes[0] = self.algorithm.label();
        bytes[1..].copy_from_slice(self.secret.as_slice());
        bytes
    }

    /// Reads the output of [`to_bytes`](Self::to_bytes).
    pub(super) fn from_bytes(bytes: &[u8; 1 + SECRET_LEN]) -> Result<Self, KeyError> {
        let algorithm = Algorithm::ALL.into_iter().find(|one| one.label() == bytes[0]);
        let mut secret = Zeroizing::new([0; SECRET_LEN]);
        secret.copy_from_slice(&bytes[1..]);
        Self::new(algorithm.ok_or(KeyError::Algorithm)?, secret)
    }
}

fn derive(secret: &[u8; SECRET_LEN], info: &[&[u8]], out: &mut [u8]) {
    Hkdf::<Sha256>::from_prk(secret)
        .expect("a secret is as long as a hash")
        .expand_multi_info(info, out)
        .expect("the output is at most one hash long");
}

impl FromStr for Key {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let (algorithm, digits) = text.split_once(':').ok_or(KeyError::Algorithm)?;
        let algorithm = algorithm.parse()?;
        // The decoder requires room for another group of four digits.
        let mut bytes = Zeroizing::new([0; SECRET_LEN + 3]);
        // The decoder's own error would reveal a digit and its position.
        let len = STANDARD.decode_slice(digits, &mut *bytes).map_err(|_| KeyError::Secret)?;
        let mut secret = Zeroizing::new([0; SECRET_LEN]);
        if len != SECRET_LEN {
            return Err(KeyError::Secret);
        }
        secret.copy_from_slice(&bytes[..SECRET_LEN]);
        Self::new(algorithm, secret)
    }
}

impl FromStr for KeyId {
    type Err = KeyError;

    /// Eight hexadecimal digits.
    fn from_str(text: &str) -> Result<Self, KeyError> {
        if text.len() != 8 || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(KeyError::Id);
        }
        u32::from_str_radix(text, 16).map(|id| Self(id.to_be_bytes())).map_err(|_| KeyError::Id)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({} {})", self.algorithm, self.id)
    }
}
