//! [`IdentityFlaw`]: an error in an operator's words.

use thiserror::Error;

use crate::error::IdentityError;

/// The file or list that has a flaw.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum IdentityPart {
    /// The file of the authorities.
    Authorities,
    /// The file with the certificate of the node.
    Certificate,
    /// The file with the private key.
    Key,
    /// The file with revocation lists.
    RevocationLists,
    /// The names and serial numbers that are revoked.
    Revoked,
    /// The names that may join.
    Allowed,
}

/// Why an [`Identity`](crate::Identity) cannot be made. The text names the certificate and what to
/// do.
#[derive(Debug, Error)]
#[error("{text}")]
pub struct IdentityFlaw {
    part: IdentityPart,
    text: String,
    kind: IdentityError,
}

impl IdentityFlaw {
    pub(super) fn new(part: IdentityPart, text: String) -> Self {
        let kind = match part {
            IdentityPart::Certificate => IdentityError::Certificate,
            IdentityPart::Key => IdentityError::Key,
            _ => IdentityError::Authority,
        };
        Self { part, text, kind }
    }

    pub(super) fn of_kind(self, kind: IdentityError) -> Self {
        Self { kind, ..self }
    }

    /// Returns the file or list that has the flaw.
    pub fn part(&self) -> IdentityPart {
        self.part
    }

    /// Returns true if a certificate has expired, or is not valid yet. The time is checked early,
    /// so the identity may have further flaws.
    pub fn is_untimely(&self) -> bool {
        matches!(self.kind, IdentityError::Expired { .. } | IdentityError::NotYetValid { .. })
    }
}

impl From<IdentityFlaw> for IdentityError {
    fn from(flaw: IdentityFlaw) -> Self {
        flaw.kind
    }
}
