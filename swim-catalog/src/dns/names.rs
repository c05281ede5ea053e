//! The names of the zone: reads those of questions, and makes the targets of SRV records.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use hickory_proto::rr::Name;

use crate::error::CatalogError;
use crate::service::is_label;
use crate::view::listing::Listing;

/// Size limit of an encoded name, in bytes (RFC 1035, section 2.3.4).
pub(super) const MAX_NAME: usize = 255;
/// Maximum bytes of a domain, and of a member's name in a target. Both fit into one DNS name.
const MAX_DOMAIN: usize = 100;
const MAX_MEMBER: usize = 140;
/// The label of the zone's name server.
pub(super) const NAME_SERVER: &str = "ns";
/// The labels before the domain that have a meaning, even if the cluster has such a name.
const KINDS: [&str; 4] = ["service", "node", "addr", NAME_SERVER];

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
#[derive(Debug, Clone, PartialEq, Eq)]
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

/// How a name is written. Names of different forms can have the same [`Subject`].
#[derive(Debug, Default)]
pub(super) struct Form {
    /// In lower case, and empty if the name has none.
    pub(super) datacenter: String,
    /// Whether it begins with `_NAME._tcp` or `_NAME._TAG` (RFC 2782).
    pub(super) has_underscores: bool,
}

impl Domain {
    /// Returns `None` for a name outside of the domain. The cluster's name is the datacenter.
    pub(super) fn parse(&self, name: &Name, cluster: &str) -> Option<(Subject, Form)> {
        let label = |bytes| String::from_utf8_lossy(bytes).to_ascii_lowercase();
        let mut labels: Vec<String> = name.iter().map(label).collect();
        for expected in self.0.rsplit('.') {
            labels.pop().filter(|label| label == expected)?;
        }
        let mut form = Form::default();
        let Some(last) = labels.last() else { return Some((Subject::Apex, form)) };
        if !KINDS.contains(&last.as_str()) {
            let datacenter = cluster.rsplit('.');
            let pairs = labels.iter().rev().zip(datacenter.clone());
            let matching = pairs.take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
            if matching == labels.len() {
                return Some((Subject::Branch, form));
            } else if matching == datacenter.count() {
                form.datacenter = labels.split_off(labels.len() - matching).join(".");
            }
        }
        // The short form of RFC 2782 lacks this label.
        let is_short = labels.len() <= 2 && labels.iter().all(|label| label.starts_with('_'));
        let kind = if is_short { "service".to_owned() } else { labels.pop()? };
        let subject = match (kind.as_str(), &labels[..]) {
            (NAME_SERVER, []) => Subject::NameServer,
            ("service" | "node" | "addr", []) => Subject::Branch,
            ("service", [_protocol]) if is_short => Subject::Branch,
            ("service", [name, tag]) if name.starts_with('_') && tag.starts_with('_') => {
                form.has_underscores = true;
                let tag = if tag == "_tcp" { "" } else { &tag[1..] };
                Subject::Service { name: name[1..].to_owned(), tag: tag.to_owned() }
            }
            ("service", [tag @ .., name]) => {
                Subject::Service { name: name.clone(), tag: tag.join(".") }
            }
            ("node", _) => Subject::Member(labels.join(".")),
            ("addr", [digits]) => address(digits).map_or(Subject::Nothing, Subject::Address),
            _ => Subject::Nothing,
        };
        Some((subject, form))
    }

    /// Returns the bytes that the domain takes at the end of a name.
    pub(super) fn encoded_len(&self) -> usize {
        self.0.len() + 2
    }

    /// Returns the name that leads to the address of an instance. That is its member's name if DNS
    /// can carry it, and if no other member can have it in another case.
    ///
    /// The name has the datacenter of the question. A resolver that forwards each datacenter to its
    /// own cluster would otherwise ask the local one, which may have a member of the same name.
    pub(super) fn target(&self, instance: &Listing, ip: IpAddr, datacenter: &str) -> Vec<u8> {
        let in_datacenter = |labels: &str, kind: &str| {
            let name = encode(&[labels, kind, datacenter, &self.0]);
            (name.len() <= MAX_NAME).then_some(name)
        };
        let member = &instance.host.name;
        let is_plain = member.len() <= MAX_MEMBER
            && member.split('.').all(is_label)
            && !member.bytes().any(|byte| byte.is_ascii_uppercase());
        if is_plain
            && ip == instance.host.address
            && let Some(name) = in_datacenter(member, "node")
        {
            return name;
        }
        let digits = match ip {
            IpAddr::V4(ip) => format!("{:08x}", ip.to_bits()),
            IpAddr::V6(ip) => format!("{:032x}", ip.to_bits()),
        };
        // Only a custom codec allows a cluster name that is too long for this.
        in_datacenter(&digits, "addr").unwrap_or_else(|| encode(&[&digits, "addr", &self.0]))
    }
}

/// Returns the name with these parts, as a message has it without compression. The labels must be
/// valid.
pub(super) fn encode(parts: &[&str]) -> Vec<u8> {
    let mut name = Vec::with_capacity(parts.iter().map(|part| part.len() + 1).sum::<usize>() + 1);
    for part in parts {
        for label in part.as_bytes().split(|byte| *byte == b'.') {
            // A host name may end with a dot, and the datacenter may be empty.
            if !label.is_empty() {
                name.push(label.len() as u8);
                name.extend_from_slice(label);
            }
        }
    }
    name.push(0);
    name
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
