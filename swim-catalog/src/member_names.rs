//! Finds the names of live and dead members as DNS compares them: in any case, and label by label.
//!
//! Most names are in lower case and share a few domains, so this takes little memory.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct MemberNames {
    /// The names with capitals, after their form in lower case.
    spellings: BTreeSet<(String, String)>,
    /// The number of names by all that follows their first label, as [`reversed`] writes it.
    domains: BTreeMap<Vec<u8>, usize>,
}

/// Returns a domain backwards, so that it is a prefix of the domains below it.
fn reversed(domain: &str) -> Vec<u8> {
    domain.bytes().rev().chain(*b".").collect()
}

impl MemberNames {
    /// Notes that a member has become listed, or is no longer.
    pub(crate) fn set_listed(&mut self, name: &str, is_listed: bool) {
        let lower_case = name.to_ascii_lowercase();
        if let Some((_, domain)) = lower_case.split_once('.') {
            let count = self.domains.entry(reversed(domain)).or_default();
            *count = if is_listed { *count + 1 } else { *count - 1 };
            if *count == 0 {
                self.domains.remove(&reversed(domain));
            }
        }
        if lower_case != name {
            let pair = (lower_case, name.to_owned());
            if is_listed {
                self.spellings.insert(pair);
            } else {
                self.spellings.remove(&pair);
            }
        }
    }

    /// Returns the names with capitals, by their form in lower case.
    pub(crate) fn spellings(&self, name: &str) -> impl Iterator<Item = &str> {
        let following = self.spellings.range((name.to_owned(), String::new())..);
        following.take_while(move |(it, _)| it == name).map(|(_, spelling)| spelling.as_str())
    }

    /// Returns true if a name has further labels before these, which are in lower case.
    pub(crate) fn has_name_below(&self, labels: &str) -> bool {
        let prefix = reversed(labels);
        self.domains.range(prefix.clone()..).next().is_some_and(|(it, _)| it.starts_with(&prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_while_they_are_listed() {
        let mut names = MemberNames::default();
        let found = |names: &MemberNames| {
            ["eu.example", "example", "ample", "a.eu.example"].map(|it| names.has_name_below(it))
        };
        names.set_listed("a.EU.example", true);
        names.set_listed("b.eu.example", true);
        assert_eq!(names.spellings("a.eu.example").last(), Some("a.EU.example"));
        names.set_listed("a.EU.example", false);
        assert_eq!(names.spellings("a.eu.example").last(), None);
        assert_eq!(found(&names), [true, true, false, false]);
        names.set_listed("b.eu.example", false);
        assert_eq!(found(&names), [false; 4]);
    }
}
