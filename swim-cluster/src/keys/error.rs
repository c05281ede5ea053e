//! Errors of key operations. None of them contains a secret.

use std::io;
use std::path::PathBuf;

use swim_wire::seal::{KeyError, KeyId, KeyringError, SealError};

use crate::error::{BroadcastError, Stopped};

/// Reason why keys were not read, listed or changed. Nothing has changed on any member.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeysError {
    /// The node was started without keys.
    #[error("this agent has no keyring (NodeBuilder::seal)")]
    NoKeyring,
    /// The node sends plaintext, but keys are managed only in encrypted packets.
    #[error(
        "sealing is \"accept\" here, but keys travel in encrypted packets only: set \"send\" or \
         \"require\" first"
    )]
    Plain,
    /// Members have not confirmed that they are ready for this step, which could lock them out.
    #[error("{}", Self::describe_unconfirmed(.step, *id, .who, "`force`"))]
    Unconfirmed {
        /// `using` or `removing`.
        step: &'static str,
        /// ID of the key.
        id: KeyId,
        /// Names of the members, each with the reason.
        who: Vec<String>,
    },
    /// The keyring rejects the change.
    #[error(transparent)]
    Ring(#[from] KeyringError),
    /// The key is invalid or could not be encrypted.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// Encryption failed.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// A keyring file cannot be read, or other users can read it too.
    #[error("{0}")]
    Read(io::Error),
    /// The file is too long for a keyring.
    #[error("the keyring is larger than {max} bytes")]
    TooLong {
        /// Largest size.
        max: usize,
    },
    /// The keyring file was edited, and this change would undo the edit. Call
    /// [`Node::reload_keys`](crate::Node::reload_keys) first.
    #[error("the keyring was edited: reload the keys first: {}", .path.display())]
    Edited {
        /// The keyring file.
        path: PathBuf,
    },
    /// The change cannot be stored.
    #[error("the keyring cannot be written: {}: {why}", .path.display())]
    Write {
        /// The keyring file.
        path: PathBuf,
        /// Error of the system.
        why: io::Error,
    },
    /// The query to the members failed.
    #[error(transparent)]
    Ask(#[from] BroadcastError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// The node has its keys neither from [`Keys::read`](super::Keys::read) nor from
    /// [`Keys::stored_by`](super::Keys::stored_by).
    #[error(
        "this member cannot store keys, so a restart would undo the change: its program needs \
         `Keys::read` or `Keys::stored_by`"
    )]
    NoStore,
    /// The function of [`Keys::stored_by`](super::Keys::stored_by) has failed.
    #[error("the program cannot store the keyring: {0}")]
    Store(io::Error),
}

impl KeysError {
    /// Returns the text of [`Self::Unconfirmed`] with the caller's name for the option `force`.
    #[doc(hidden)]
    pub fn describe_unconfirmed(step: &str, id: KeyId, who: &[String], force: &str) -> String {
        format!("{step} key {id} could cut off {} ({force} does it anyway)", unconfirmed(who))
    }
}

/// Largest number of names in the message.
const NAMED: usize = 16;

/// Lists the members that have not confirmed a step.
fn unconfirmed(who: &[String]) -> String {
    let names = who[..who.len().min(NAMED)].join(", ");
    match who.len() {
        1 => format!("a member that has not confirmed: {names}"),
        count @ ..=NAMED => format!("{count} members that have not confirmed: {names}"),
        count => format!("{count} members that have not confirmed: {names}, ..."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_member_list_is_truncated() {
        let who = (0..1_000).map(|number| format!("n{number} (dead)")).collect();
        let id = "1f2e3d4c".parse().unwrap();
        let text = KeysError::Unconfirmed { step: "using", id, who }.to_string();
        assert!(text.starts_with("using key 1f2e3d4c could cut off 1000 members that have not"));
        assert!(text.contains("n15 (dead), ... (`force`") && text.len() < 400, "{text}");
    }
}
