//! The names that a certificate proves, and the list of those that may join.

use std::collections::BTreeSet;

/// The proved name that stands for all members.
const ANY: &str = "*";

/// The names in a certificate that are names of members. DNS names are compared without case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum NameRule {
    /// Each DNS name and each URI, as it is in the certificate: `web-1.example.com`, or
    /// `spiffe://example.com/web-1`.
    #[default]
    Full,
    /// The first label of each DNS name, and the last segment of each URI: `web-1` in both cases.
    /// Use it only if the authority gives no two members the same short name.
    Short,
    /// Members share an identity, such as a wildcard certificate or the SPIFFE ID of a service
    /// account. **They can then act as each other.**
    ///
    /// A peer may use any name if its certificate has a name of this node's certificate, or an
    /// [allowed](crate::Identity::allow) one. Other peers prove their full names only. The name
    /// `localhost` of this node counts only if both certificates have the same names.
    Shared,
}

/// Decides which names a peer has, and whether it may join.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Names {
    pub(super) rule: NameRule,
    /// The DNS names and URIs of this node.
    pub(super) own: Vec<String>,
    /// Names and patterns. All names are allowed if there is none.
    pub(super) allowed: BTreeSet<String>,
}

impl Names {
    /// Returns the names of members that a certificate with these DNS names and URIs proves.
    pub(super) fn proved_by(&self, full_names: &[String]) -> Vec<String> {
        // A wildcard stands for several members.
        let exact = full_names.iter().filter(|name| !name.contains('*'));
        match self.rule {
            NameRule::Full => exact.cloned().collect(),
            NameRule::Short => exact.map(|name| short(name).to_owned()).collect(),
            NameRule::Shared => {
                let is_shared = self.is_own(full_names) || self.is_listed(full_names);
                exact.cloned().chain(is_shared.then(|| ANY.to_owned())).collect()
            }
        }
    }

    /// Returns true if a certificate with these names may join.
    pub(super) fn allows(&self, full_names: &[String]) -> bool {
        self.allowed.is_empty() || self.is_listed(full_names) || full_names == self.own
    }

    fn is_own(&self, full_names: &[String]) -> bool {
        // Many unrelated certificates have this name.
        let mut own = self.own.iter().filter(|name| !is_same(name, "localhost"));
        full_names == self.own || own.any(|own| full_names.iter().any(|name| is_same(own, name)))
    }

    pub(super) fn is_listed(&self, full_names: &[String]) -> bool {
        let has_short = self.rule == NameRule::Short;
        full_names.iter().any(|name| {
            let is_entry = |it: &String| covers(it, name) || has_short && is_same(it, short(name));
            self.allowed.iter().any(is_entry)
        })
    }
}

/// Returns true if a peer that has proved `proved` may be the member `name`.
pub(super) fn matches(proved: &str, name: &str) -> bool {
    proved == ANY || !proved.contains('*') && is_same(proved, name)
}

/// Returns true if an entry is a name, `*.DOMAIN` or `URI/*`.
pub(super) fn is_pattern(entry: &str) -> bool {
    let rest = match entry.contains("://") {
        true => entry.strip_suffix("/*"),
        false => entry.strip_prefix("*."),
    };
    let rest = rest.unwrap_or(entry);
    !rest.is_empty() && rest.chars().all(|it| it.is_ascii_graphic() && !"*=".contains(it))
}

pub(super) fn covers(entry: &str, name: &str) -> bool {
    if let Some(domain) = entry.strip_prefix("*.") {
        let parent = name.split_once('.').filter(|_| !name.contains("://"));
        return parent.is_some_and(|(_, parent)| is_same(domain, parent));
    }
    entry.strip_suffix('*').map_or_else(|| is_same(entry, name), |start| name.starts_with(start))
}

fn is_same(one: &str, other: &str) -> bool {
    one == other || !one.contains("://") && one.eq_ignore_ascii_case(other)
}

fn short(name: &str) -> &str {
    match name.contains("://") {
        true => name.trim_end_matches('/').rsplit('/').next().unwrap_or(name),
        false => name.split('.').next().unwrap_or(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_cover_one_label_or_a_path() {
        for (entry, name, is_covered) in [
            ("*.a.b", "X.A.b", true),
            ("*.a.b", "*.a.b", true),
            ("*.a.b", "y.x.a.b", false),
            ("*.a.b", "spiffe://x.a.b", false),
            ("spiffe://a/ns/*", "spiffe://a/ns/x/y", true),
            ("spiffe://a/ns/*", "spiffe://a/nsx", false),
            ("spiffe://a/db", "spiffe://a/DB", false),
        ] {
            assert!(is_pattern(entry));
            assert_eq!(covers(entry, name), is_covered, "{entry} {name}");
        }
        assert!(!["", "*", "web-*", "spiffe://a/*/b", "CN=a"].into_iter().any(is_pattern));
    }
}
