//! Errors of reading certificates, and explanations of failed connections.

use std::io;
use std::time::{Duration, SystemTime};

use quinn::ConnectionError;
use thiserror::Error;

/// Why the certificate files of a node cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The authorities are not PEM text with at least one valid certificate.
    #[error("the authority has no valid certificate in PEM format")]
    Authority,
    /// The certificate of the node is not PEM text with a valid certificate.
    #[error("no valid certificate in PEM format")]
    Certificate,
    /// The private key is not PEM text with a supported key.
    #[error("no supported private key in PEM format")]
    Key,
    /// The private key does not belong to the certificate.
    #[error("the private key does not belong to the certificate")]
    OtherKey,
    /// The certificate has expired.
    #[error("the certificate expired {} (is the clock of this host right?)", ago(*end))]
    Expired {
        /// The end of its validity.
        end: SystemTime,
    },
    /// The certificate is not valid yet.
    #[error("the certificate is valid only {} (is the clock of this host right?)", ahead(*start))]
    NotYetValid {
        /// The start of its validity.
        start: SystemTime,
    },
    /// The certificate has no name that a member could have.
    #[error("the certificate has no DNS name and no URI")]
    NoName,
    /// Members attach the certificate to statements that others pass on for them.
    #[error("the certificate with its intermediate certificates is longer than {max} bytes")]
    TooLong {
        /// Maximum number of bytes, with a signature.
        max: usize,
    },
    /// No authority issued the certificate for clients and servers.
    #[error("the certificate {}", problem(.0))]
    Unverified(#[source] webpki::Error),
}

/// Describes an error of the library, in words that follow "the certificate".
pub(crate) fn problem(error: &webpki::Error) -> &'static str {
    use webpki::Error as Why;
    match error {
        Why::UnknownIssuer => "is not from the authority, or an intermediate is missing",
        Why::InvalidSignatureForPublicKey
        | Why::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "is not from the authority, but from another one with the same name"
        }
        Why::RequiredEkuNotFoundContext(_) | Why::EmptyEkuExtension => {
            "is not for clients and servers"
        }
        Why::UnsupportedSignatureAlgorithmContext(_) => {
            "is signed with an unsupported algorithm: have it signed with SHA-256 or SHA-384"
        }
        Why::UnsupportedCriticalExtension => "has an unknown critical extension",
        Why::CaUsedAsEndEntity => "is that of an authority (CA:TRUE): get one for a member",
        Why::EndEntityUsedAsCa => {
            "is from an issuer that is no authority (CA:FALSE, or a key usage without keyCertSign)"
        }
        Why::UnsupportedCertVersion => {
            "has version 1 and so no name: get one with a subject alternative name"
        }
        Why::NameConstraintViolation | Why::UnsupportedNameType => {
            "has a name that the name constraints of its authority forbid, or they constrain \
             URIs or directory names, which is not supported"
        }
        Why::PathLenConstraintViolated => "has more intermediates than its authority allows",
        Why::MaximumPathDepthExceeded | Why::MaximumSignatureChecksExceeded => {
            "has too many intermediates"
        }
        _ => "is malformed: get a new one",
    }
}

/// Describes a time in the past, such as `3 days ago`.
fn ago(time: SystemTime) -> String {
    format!("{} ago", length(SystemTime::now().duration_since(time).unwrap_or_default()))
}

/// Describes a time in the future, such as `in 3 days`.
fn ahead(time: SystemTime) -> String {
    format!("in {}", length(time.duration_since(SystemTime::now()).unwrap_or_default()))
}

/// Describes a duration in its largest unit of which it has two.
pub(crate) fn length(time: Duration) -> String {
    let seconds = time.as_secs();
    let (count, unit) = match seconds {
        0..=119 => (seconds, "second"),
        120..=7_199 => (seconds / 60, "minute"),
        7_200..=172_799 => (seconds / 3_600, "hour"),
        _ => (seconds / 86_400, "day"),
    };
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

/// Alerts of TLS that are about a certificate (RFC 8446, section 6.2).
mod alert {
    pub(super) const UNSUPPORTED: u64 = 43;
    pub(super) const REVOKED: u64 = 44;
    pub(super) const EXPIRED: u64 = 45;
    pub(super) const UNKNOWN_AUTHORITY: u64 = 48;
    pub(super) const MISSING: u64 = 116;
}

/// Begins the reason of a rejection that TLS has no alert for.
pub(crate) const REJECTED: &str = "the certificate ";
/// Begins a failure in which the peer has rejected this node.
const REJECTS: &str = "rejects the certificate of this node";

/// Why a connection failed or ended.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) kind: io::ErrorKind,
    /// The reason, in words that follow the address of the peer.
    pub(crate) why: String,
}

impl Failure {
    pub(crate) fn new(kind: io::ErrorKind, why: impl Into<String>) -> Self {
        Self { kind, why: why.into() }
    }

    pub(crate) fn is_rejection_by_peer(&self) -> bool {
        self.why.starts_with(REJECTS)
    }

    /// Returns the failure as the error of an operation. Callers add the address of the peer.
    pub(crate) fn to_io_error(&self) -> io::Error {
        io::Error::new(self.kind, format!("it {}", self.why))
    }
}

impl From<&ConnectionError> for Failure {
    fn from(error: &ConnectionError) -> Self {
        let (is_local, code, reason) = match error {
            ConnectionError::TransportError(error) => (true, error.code, error.reason.clone()),
            ConnectionError::ConnectionClosed(close) => {
                (false, close.error_code, printable(&close.reason))
            }
            ConnectionError::ApplicationClosed(close) => {
                let why = format!("closed the connection: {}", printable(&close.reason));
                return Self::new(io::ErrorKind::ConnectionReset, why);
            }
            ConnectionError::TimedOut => {
                let why = "does not answer: it is not reached, answers from another address, or does \
                           not use QUIC";
                return Self::new(io::ErrorKind::TimedOut, why);
            }
            ConnectionError::Reset => {
                return Self::new(io::ErrorKind::ConnectionReset, "has restarted");
            }
            error => return Self::new(io::ErrorKind::ConnectionAborted, error.to_string()),
        };
        let alert = u64::from(code).checked_sub(0x100).filter(|alert| *alert < 0x100);
        let problem = match (alert, reason.split_once(REJECTED)) {
            (Some(alert::UNKNOWN_AUTHORITY), _) => "is from another authority",
            (Some(alert::EXPIRED), _) => "is not valid at this time, or one of the clocks is wrong",
            (Some(alert::REVOKED), _) => "is revoked",
            (Some(alert::MISSING), _) => "is missing",
            (Some(alert::UNSUPPORTED), _) => "is not for this use",
            (Some(_), Some((_, problem))) => problem,
            _ => {
                let why = match is_local {
                    true => format!("fails in the handshake: {code}: {reason}"),
                    false => format!("closed the connection: {code}: {reason}"),
                };
                return Self::new(io::ErrorKind::ConnectionAborted, why);
            }
        };
        let why = match is_local {
            true => format!("has a certificate that {problem}"),
            false => format!("{REJECTS}, because it {problem}"),
        };
        Self::new(io::ErrorKind::PermissionDenied, why)
    }
}

/// Returns a text from a peer without control characters.
fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text).escape_debug().to_string()
}
