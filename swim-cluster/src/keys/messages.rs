//! Queries that list and change keys, and their answers. They are text, except for keys, which are
//! encrypted.
//!
//! Changes of keys are queries, because a rotation without answers could lock members out.

use std::fmt::Write as _;

use swim_wire::seal::{Algorithm, KeyId, Keyring, Mode, WRAPPED_LEN};

/// Request about keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Lists the keys.
    List,
    /// Adds a key for decryption. The key is sent encrypted.
    Install([u8; WRAPPED_LEN]),
    /// Encrypts with this key from now on.
    Use(KeyId),
    /// Removes this key.
    Remove(KeyId),
}

impl Request {
    /// Encodes the payload of the query.
    pub(crate) fn to_payload(&self) -> Vec<u8> {
        match self {
            Self::List => b"list".to_vec(),
            Self::Install(wrapped) => [b"install ", &wrapped[..]].concat(),
            Self::Use(id) => format!("use {id}").into_bytes(),
            Self::Remove(id) => format!("remove {id}").into_bytes(),
        }
    }

    /// Decodes a payload; `None` if it is invalid.
    pub(super) fn parse(payload: &[u8]) -> Option<Self> {
        let id = |text: &[u8]| std::str::from_utf8(text).ok()?.parse().ok();
        if payload == b"list" {
            Some(Self::List)
        } else if let Some(wrapped) = payload.strip_prefix(b"install ") {
            Some(Self::Install(wrapped.try_into().ok()?))
        } else if let Some(text) = payload.strip_prefix(b"use ") {
            Some(Self::Use(id(text)?))
        } else {
            Some(Self::Remove(id(payload.strip_prefix(b"remove ")?)?))
        }
    }
}

/// Keys of one member, as it reports them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberKeys {
    /// Mode of encryption.
    pub sealing: Mode,
    /// Keys for decryption. The first one also encrypts, if the mode allows it.
    pub keys: Vec<(KeyId, Algorithm)>,
    /// Reason why the member rejected the request, in its own words.
    pub refused: Option<String>,
}

/// Longest reason in characters; the rest is cut off.
const MAX_REASON: usize = 200;

impl MemberKeys {
    pub(super) fn new(sealing: Mode, ring: &Keyring, refused: Option<String>) -> Self {
        let keys = ring.keys().map(|key| (key.id(), key.algorithm())).collect();
        Self { sealing, keys, refused }
    }

    /// Returns whether the member can decrypt with this key.
    pub fn holds(&self, id: KeyId) -> bool {
        self.keys.iter().any(|(key, _)| *key == id)
    }

    /// Returns whether the member encrypts with this key.
    pub fn uses(&self, id: KeyId) -> bool {
        self.keys.first().is_some_and(|(key, _)| *key == id)
    }

    /// Encodes the answer: the mode, a line for each key, and the reason for a rejection.
    pub(super) fn to_payload(&self) -> Vec<u8> {
        let mut text = format!("{}\n", self.sealing.name());
        for (id, algorithm) in &self.keys {
            // Writing to a string never fails.
            let _ = writeln!(text, "{id} {algorithm}");
        }
        if let Some(why) = &self.refused {
            let _ = writeln!(text, "! {why}");
        }
        text.into_bytes()
    }

    /// Decodes an answer; `None` if it is invalid.
    pub(crate) fn parse(payload: &[u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(payload).ok()?.lines();
        let mode = lines.next()?;
        let sealing = Mode::ALL.into_iter().find(|one| one.name() == mode)?;
        let (mut keys, mut refused) = (Vec::new(), None);
        for line in lines {
            if let Some(why) = line.strip_prefix("! ") {
                refused = Some(why.chars().take(MAX_REASON).collect());
                continue;
            }
            let (id, algorithm) = line.split_once(' ')?;
            keys.push((id.parse().ok()?, algorithm.parse().ok()?));
        }
        (1..=Keyring::MAX_KEYS).contains(&keys.len()).then_some(Self { sealing, keys, refused })
    }
}

#[cfg(test)]
mod tests {
    use swim_wire::seal::Key;

    use super::*;

    #[test]
    fn requests_and_answers_round_trip() {
        let key = Key::generate(Algorithm::ChaCha20Poly1305).unwrap();
        let id = key.id();
        for request in [
            Request::List,
            Request::Install([7; WRAPPED_LEN]),
            Request::Use(id),
            Request::Remove(id),
        ] {
            assert_eq!(Request::parse(&request.to_payload()), Some(request));
        }
        for refused in [None, Some("the disk is full".to_owned())] {
            let answer = MemberKeys::new(Mode::Send, &Keyring::new(key.clone()), refused);
            assert_eq!(MemberKeys::parse(&answer.to_payload()), Some(answer));
        }
    }

    #[test]
    fn invalid_payloads_are_rejected() {
        let id = "1f2e3d4c";
        for junk in
            ["", "lists", "install ", "install 123", "use", "use x", "remove ", "drop", "\u{0}"]
        {
            assert_eq!(Request::parse(junk.as_bytes()), None, "{junk:?}");
        }
        let nine = format!("require\n{}", format!("{id} aes-256-gcm\n").repeat(9));
        for junk in ["", "require", "loud\n1f2e3d4c aes-256-gcm", "send\n1f2e3d4c rot13", &nine] {
            assert_eq!(MemberKeys::parse(junk.as_bytes()), None, "{junk:?}");
        }
        assert_eq!(MemberKeys::parse(b"\xff"), None);
        let long = format!("send\n{id} aes-256-gcm\n! {}", "w".repeat(1_000));
        assert_eq!(MemberKeys::parse(long.as_bytes()).unwrap().refused.unwrap().len(), MAX_REASON);
    }
}
