//! Names that a certificate can contain.

use std::str::FromStr;

use rcgen::SanType;
use rustls_pki_types::DnsName;

/// Beginning of a SPIFFE ID.
const SPIFFE: &str = "spiffe://";

/// Maximum size of the name of a member in bytes.
const MAX_NAME: usize = 255;

/// Name of a member that is a DNS name or a SPIFFE ID.
#[derive(Debug, Clone)]
pub(super) struct MemberName(String);

impl FromStr for MemberName {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, &'static str> {
        // Certificates have no absolute names, which end with a dot.
        let is_dns_name = DnsName::try_from(name).is_ok() && !name.ends_with('.');
        if is_dns_name || is_spiffe_id(name) {
            return Ok(Self(name.to_owned()));
        }
        Err("certificates need a DNS name like node-1 or a SPIFFE ID like spiffe://example.org/db")
    }
}

impl MemberName {
    /// Returns the name without modification.
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the subject alternative name.
    pub(super) fn to_san(&self) -> Result<SanType, rcgen::Error> {
        let name = self.as_str().try_into()?;
        Ok(if self.0.starts_with(SPIFFE) { SanType::URI(name) } else { SanType::DnsName(name) })
    }

    /// Returns the name for files. Neither kind of name contains a `+`, so two members never have
    /// the same files.
    pub(super) fn to_file_name(&self) -> String {
        self.0.trim_start_matches(SPIFFE).replace('/', "+")
    }
}

/// Returns whether this is the SPIFFE ID of a workload: a trust domain and a path.
fn is_spiffe_id(name: &str) -> bool {
    let Some((domain, path)) = name.strip_prefix(SPIFFE).and_then(|id| id.split_once('/')) else {
        return false;
    };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    let is_segment = |text: &str| !["", ".", ".."].contains(&text) && text.bytes().all(is_plain);
    name.len() <= MAX_NAME
        && is_segment(domain)
        && !domain.contains(|char: char| char.is_ascii_uppercase())
        && path.split('/').all(is_segment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_safe_and_distinct() {
        for (name, file_name) in [
            ("node-1", "node-1"),
            ("Node_1.example.org", "Node_1.example.org"),
            ("spiffe://example.org/db", "example.org+db"),
            ("spiffe://example.org/ns/web/..a", "example.org+ns+web+..a"),
        ] {
            let name: MemberName = name.parse().unwrap();
            assert_eq!(name.to_file_name(), file_name);
        }
    }

    #[test]
    fn other_names_are_rejected() {
        let long = [format!("{}.a", "n".repeat(64)), format!("spiffe://a/{}", "n".repeat(245))];
        let short = [
            "",
            "..",
            "../ca",
            "/etc/node",
            "node-1.",
            "-node",
            "*.example.org",
            "10.0.0.1",
            "n\u{f6}de",
            "two words",
            "https://example.org/db",
            "spiffe://example.org",
            "spiffe://example.org/",
            "spiffe://Example.org/db",
            "spiffe://example.org/../db",
            "spiffe://example.org//db",
            "spiffe:///db",
            "spiffe://example.org/a+b",
        ];
        for name in short.into_iter().chain(long.iter().map(String::as_str)) {
            assert!(name.parse::<MemberName>().is_err(), "{name:?}");
        }
    }
}
