//! The names of the zone: reads those of questions, and makes the targets of SRV records.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use hickory_proto::rr::Name;

use crate::error::CatalogError;
use crate::listing::Listing;
use crate::service::is_label;

/// Maximum bytes of a domain, and of a member's name in a target. Both fit into one DNS name.
const MAX_DOMAIN: usize = 100;
const MAX_MEMBER: usize = 140;
/// The label of the zone's name server.
pub(super) const NAME_SERVER: &str = "ns";

/// The domain of all names. Default: `swim`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Domain(String);

impl Default for Domain {
    fn default() -> Self {
        Self("swim".to_owned())
    }
}

impl FromStr for Domain {
    type Err = CatalogError;

    fn from_str(text: &str) -> Result<Self, CatalogError> {
        let text = text.strip_suffix('.').unwrap_or(text);
        if text.len() <= MAX_DOMAIN && text.split('.').all(is_label) {
            return Ok(Self(text.to_ascii_lowercase()));
        }
        let why =
            format!("expected a domain of at most {MAX_DOMAIN} bytes, such as swim or consul");
        Err(CatalogError::Invalid(why))
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// The meaning of a name in the zone. All texts are in lower case.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Apex,
    NameServer,
    /// A name that only has names below it. A resolver that asks label by label must go on.
    Branch,
    /// The tag is empty for all instances.
    Service {
        name: String,
        tag: String,
    },
    Member(String),
    Address(IpAddr),
    Nothing,
}

impl Domain {
    /// Returns `None` for a name outside of the domain.
    pub(super) fn subject(&self, name: &Name) -> Option<Subject> {
        let label = |bytes| String::from_utf8_lossy(bytes).to_ascii_lowercase();
        let mut labels: Vec<String> = name.iter().map(label).collect();
        for expected in self.0.rsplit('.') {
            labels.pop().filter(|label| label == expected)?;
        }
        let Some(kind) = labels.pop() else { return Some(Subject::Apex) };
        Some(match (kind.as_str(), &labels[..]) {
            (NAME_SERVER, []) => Subject::NameServer,
            ("service" | "node" | "addr", []) => Subject::Branch,
            ("service", [protocol]) if protocol.starts_with('_') => Subject::Branch,
            ("service", [name, tag]) if name.starts_with('_') && tag.starts_with('_') => {
                let tag = if tag == "_tcp" { "" } else { &tag[1..] };
                Subject::Service { name: name[1..].to_owned(), tag: tag.to_owned() }
            }
            ("service", [tag @ .., name]) => {
                Subject::Service { name: name.clone(), tag: tag.join(".") }
            }
            ("node", _) => Subject::Member(labels.join(".")),
            ("addr", [digits]) => address(digits).map_or(Subject::Nothing, Subject::Address),
            _ => Subject::Nothing,
        })
    }

    /// Returns a name of the zone, as a message has it without compression. The labels must be
    /// valid.
    pub(super) fn name(&self, labels: &str) -> Vec<u8> {
        let mut name = Vec::with_capacity(labels.len() + 1 + self.encoded_len());
        for label in labels.split('.').chain(self.0.split('.')) {
            name.push(label.len() as u8);
            name.extend_from_slice(label.as_bytes());
        }
        name.push(0);
        name
    }

    /// Returns the bytes that the domain takes at the end of a name.
    pub(super) fn encoded_len(&self) -> usize {
        self.0.len() + 2
    }

    /// Returns the name that leads to the address of an instance. That is its member's name if DNS
    /// can carry it, and if no other member can have it in another case.
    pub(super) fn target(&self, instance: &Listing) -> Vec<u8> {
        let (member, ip) = (&instance.host.name, instance.address().ip());
        let is_plain = member.len() <= MAX_MEMBER
            && member.split('.').all(is_label)
            && !member.bytes().any(|byte| byte.is_ascii_uppercase());
        self.name(&match ip {
            _ if is_plain && ip == instance.host.address => format!("{member}.node"),
            IpAddr::V4(ip) => format!("{:08x}.addr", ip.to_bits()),
            IpAddr::V6(ip) => format!("{:032x}.addr", ip.to_bits()),
        })
    }
}

/// Returns true if the name has further labels before these, in any case.
pub(super) fn is_below(name: &str, labels: &str) -> bool {
    let Some(dot) = name.len().checked_sub(labels.len() + 1) else { return false };
    let name = name.as_bytes();
    name[dot] == b'.' && name[dot + 1..].eq_ignore_ascii_case(labels.as_bytes())
}

fn address(digits: &str) -> Option<IpAddr> {
    let bits = u128::from_str_radix(digits, 16).ok().filter(|_| !digits.starts_with('+'))?;
    match digits.len() {
        8 => Some(Ipv4Addr::from_bits(bits as u32).into()),
        32 => Some(Ipv6Addr::from_bits(bits).into()),
        _ => None,
    }
}
