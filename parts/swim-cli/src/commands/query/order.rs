//! Decides which members a batch has.

use std::collections::BTreeSet;

/// The value of `--batch`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Size {
    Members(usize),
    Percent(usize),
}

impl Size {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        match (text.parse(), text.strip_suffix('%').map(str::parse)) {
            (Ok(count @ 1..), _) => Ok(Self::Members(count)),
            (_, Some(Ok(percent @ 1..=100))) => Ok(Self::Percent(percent)),
            _ => Err("expected a number from 1, or a share from 1% to 100%".to_owned()),
        }
    }

    /// A share is rounded down, because it limits the members that are out of service at once.
    pub(super) fn of(self, members: usize) -> usize {
        match self {
            Self::Members(count) => count,
            Self::Percent(percent) => (members * percent / 100).max(1),
        }
    }
}

/// Returns the next batch of the `waiting` members. `healthy` has all members with a healthy
/// instance of the service, also those that are done.
///
/// The other members come first, so that a repair never waits for itself. The last healthy member
/// gets a batch of its own, and then decides whether the service can spare it.
pub(super) fn next_batch(
    waiting: &BTreeSet<String>,
    healthy: &BTreeSet<String>,
    size: usize,
) -> Vec<String> {
    let ordered = waiting.difference(healthy).chain(waiting.intersection(healthy));
    let mut batch = Vec::from_iter(ordered.take(size).cloned());
    let taken = batch.iter().filter(|name| healthy.contains(*name)).count();
    if taken > 0 && taken == healthy.len() && batch.len() > 1 {
        batch.pop();
    }
    batch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_is_rounded_down_to_at_least_one() {
        let sizes = ["4", "1%", "25%", "50%", "100%"].map(|it| Size::parse(it).unwrap().of(7));
        assert_eq!(sizes, [4, 1, 1, 3, 7]);
        for text in ["", "0", "-1", "%", "0%", "101%", "2.5%", "5%%"] {
            assert!(Size::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn batch_never_has_all_healthy_members() {
        let set = |names: &str| BTreeSet::from_iter(names.chars().map(String::from));
        for (waiting, healthy, size, expected) in [
            ("abc", "", 2, "ab"),
            ("abc", "ab", 1, "c"),
            ("abcd", "abd", 2, "ca"),
            ("abc", "abc", 3, "ab"),
            ("abc", "a", 3, "bc"),
            ("bc", "abc", 2, "bc"),
            ("a", "a", 2, "a"),
        ] {
            let batch = next_batch(&set(waiting), &set(healthy), size).concat();
            assert_eq!(batch, expected, "{waiting}, of which {healthy} are healthy");
        }
    }
}
